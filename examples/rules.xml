<?xml version="1.0" encoding="UTF-8"?>
<!--
  Rules for a cluster of three hosts (alpha, beta and gamma) with four applications and twenty
  programs. docs/classic-supvisors.md explains every element.

  If a host is lost or shut down, its programs start on another host, except for those marked
  "No failover" below. These show the other possible settings.

  Supvisors reserves no capacity for a failover. The loadings here are small enough for the
  database to fit on its second host, whatever else runs there.
-->
<root>

  <!-- The two hosts that have access to the disks. -->
  <alias name="disks">alpha, beta</alias>

  <!-- A server that its application depends on. It moves to another host if its own is lost. -->
  <model name="server">
    <required>true</required>
    <expected_loading>10</expected_loading>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
  </model>

  <!-- Starts first, because all other applications use it. -->
  <application name="storage">
    <start_sequence>1</start_sequence>
    <starting_failure_strategy>STOP</starting_failure_strategy>
    <program name="database">
      <reference>server</reference>
      <addresses>disks</addresses>
      <start_sequence>1</start_sequence>
      <expected_loading>40</expected_loading>
      <running_failure_strategy>RESTART_APPLICATION</running_failure_strategy>
    </program>
    <!-- Updates the tables and exits. The cache starts only after that. -->
    <program name="loader">
      <addresses>disks</addresses>
      <required>true</required>
      <start_sequence>2</start_sequence>
      <wait_exit>true</wait_exit>
    </program>
    <!-- No failover of its own, but it restarts whenever the database restarts the application. -->
    <program name="cache">
      <start_sequence>3</start_sequence>
      <loading>5</loading>
    </program>
    <!-- No failover. It has no start_sequence, so it runs only when an operator starts it. -->
    <program name="backup">
      <addresses>disks</addresses>
    </program>
  </application>

  <application name="ingest">
    <start_sequence>2</start_sequence>
    <starting_strategy>LESS_LOADED</starting_strategy>
    <program name="receiver">
      <reference>server</reference>
      <start_sequence>1</start_sequence>
      <stop_sequence>3</stop_sequence>
    </program>
    <!-- No failover: decoder_0 runs only on alpha, decoder_1 on beta, and decoder_2 on gamma. -->
    <program pattern="decoder_">
      <addresses>#</addresses>
      <start_sequence>2</start_sequence>
      <expected_loading>10</expected_loading>
    </program>
    <program name="validator">
      <reference>server</reference>
      <start_sequence>3</start_sequence>
      <expected_loading>5</expected_loading>
    </program>
    <!-- No failover. It runs only when an operator starts it. -->
    <program name="replay"/>
  </application>

  <application name="shop">
    <start_sequence>3</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="pricing">
      <reference>server</reference>
      <start_sequence>1</start_sequence>
    </program>
    <program name="basket">
      <start_sequence>1</start_sequence>
      <starting_failure_strategy>CONTINUE</starting_failure_strategy>
    </program>
    <!-- web_0, web_1 and so on run on any host that has spare capacity. -->
    <program pattern="web_">
      <start_sequence>2</start_sequence>
      <expected_loading>5</expected_loading>
    </program>
    <!-- No failover: it may run only on alpha. A name overrides the pattern above. -->
    <program name="web_admin">
      <addresses>alpha</addresses>
    </program>
    <!-- No failover, because a second copy could send the same mail twice. -->
    <program name="mailer">
      <start_sequence>2</start_sequence>
      <running_failure_strategy>CONTINUE</running_failure_strategy>
    </program>
  </application>

  <!-- Starts last. It also stops last, so that it can monitor the shutdown of the others. -->
  <application name="watch">
    <start_sequence>4</start_sequence>
    <stop_sequence>0</stop_sequence>
    <!-- No failover: every host runs its own copy. -->
    <program name="collector">
      <instances>each</instances>
      <start_sequence>1</start_sequence>
    </program>
    <program name="alarm">
      <reference>server</reference>
      <start_sequence>2</start_sequence>
      <expected_loading>5</expected_loading>
    </program>
    <!-- No failover, as running_failure_strategy is CONTINUE by default. It prefers gamma. -->
    <program name="console">
      <addresses>gamma, alpha</addresses>
      <start_sequence>2</start_sequence>
    </program>
  </application>

</root>
