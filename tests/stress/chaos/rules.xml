<!-- The rules of chaos runs. workload.py defines how each program behaves. -->
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="migrate">
      <start_sequence>1</start_sequence>
      <required>true</required>
      <wait_exit>true</wait_exit>
    </program>
    <program name="database">
      <start_sequence>2</start_sequence>
      <required>true</required>
      <expected_loading>10</expected_loading>
      <running_failure_strategy>RESTART_APPLICATION</running_failure_strategy>
    </program>
    <program name="api">
      <start_sequence>3</start_sequence>
      <expected_loading>5</expected_loading>
    </program>
  </application>

  <application name="web">
    <start_sequence>2</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <starting_failure_strategy>CONTINUE</starting_failure_strategy>
    <program pattern="front">
      <start_sequence>1</start_sequence>
      <required>true</required>
      <expected_loading>5</expected_loading>
    </program>
    <program name="proxy">
      <start_sequence>2</start_sequence>
      <instances>each</instances>
    </program>
  </application>

  <application name="billing">
    <start_sequence>1</start_sequence>
    <starting_failure_strategy>STOP</starting_failure_strategy>
    <program name="mailer">
      <start_sequence>1</start_sequence>
      <expected_loading>5</expected_loading>
      <running_failure_strategy>CONTINUE</running_failure_strategy>
    </program>
    <program name="ledger">
      <start_sequence>2</start_sequence>
      <required>true</required>
      <expected_loading>5</expected_loading>
      <running_failure_strategy>STOP_APPLICATION</running_failure_strategy>
    </program>
  </application>

  <application name="batch">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="report">
      <start_sequence>1</start_sequence>
    </program>
    <program name="idle">
      <start_sequence>1</start_sequence>
    </program>
    <program name="export">
      <start_sequence>0</start_sequence>
    </program>
    <program name="console">
      <start_sequence>0</start_sequence>
      <expected_loading>5</expected_loading>
    </program>
  </application>
</root>
