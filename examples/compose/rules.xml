<?xml version="1.0" encoding="UTF-8"?>
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <!-- If the host of a program is lost, start the application again on another host. -->
    <running_failure_strategy>RESTART_APPLICATION</running_failure_strategy>
    <program name="web">
      <required>true</required>
      <start_sequence>1</start_sequence>
    </program>
  </application>
</root>
