<?xml version="1.0" encoding="UTF-8"?>
<!-- The rules for the cluster in managed.py. Tests depend on where these loadings place programs. -->
<root>

  <alias name="disks">alpha, beta</alias>

  <model name="server">
    <required>true</required>
    <expected_loading>20</expected_loading>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
  </model>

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
    <program name="loader">
      <addresses>disks</addresses>
      <required>true</required>
      <start_sequence>2</start_sequence>
      <wait_exit>true</wait_exit>
    </program>
    <program name="cache">
      <start_sequence>3</start_sequence>
      <loading>10</loading>
    </program>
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
    <program pattern="decoder_">
      <addresses>#</addresses>
      <start_sequence>2</start_sequence>
      <expected_loading>25</expected_loading>
    </program>
    <program name="validator">
      <required>true</required>
      <start_sequence>3</start_sequence>
      <expected_loading>15</expected_loading>
    </program>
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
    <program pattern="web_">
      <start_sequence>2</start_sequence>
      <expected_loading>10</expected_loading>
    </program>
    <program name="web_admin">
      <addresses>alpha</addresses>
    </program>
    <program name="mailer">
      <start_sequence>2</start_sequence>
      <running_failure_strategy>CONTINUE</running_failure_strategy>
    </program>
  </application>

  <application name="watch">
    <start_sequence>4</start_sequence>
    <stop_sequence>0</stop_sequence>
    <program name="collector">
      <instances>each</instances>
      <start_sequence>1</start_sequence>
    </program>
    <program name="alarm">
      <reference>server</reference>
      <start_sequence>2</start_sequence>
      <expected_loading>5</expected_loading>
    </program>
    <program name="console">
      <addresses>gamma, alpha</addresses>
      <start_sequence>2</start_sequence>
    </program>
  </application>

</root>
