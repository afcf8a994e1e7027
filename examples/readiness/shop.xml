<?xml version="1.0" encoding="UTF-8"?>
<!--
  Rules for three hosts (alpha, beta and gamma): a Redis server, and a web server that starts only
  while Redis is ready, wherever Redis runs. shop.conf defines the programs and the check command.
  docs/classic-supvisors.md explains the elements.
-->
<root>

  <application name="store">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="redis">
      <addresses>alpha, beta</addresses>
      <start_sequence>1</start_sequence>
      <!-- Redis opens its port before it has loaded its data, so a tcp check would pass too early. -->
      <readiness exec="redis_ping" timeout="2" within="300"/>
    </program>
  </application>

  <application name="shop">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="web">
      <addresses>gamma, beta</addresses>
      <start_sequence>1</start_sequence>
      <!-- Unlike a start sequence, this also delays the restart after a crash or a failover. -->
      <requires>store:redis</requires>
      <readiness http="http://127.0.0.1:80/"/>
    </program>
  </application>

</root>
