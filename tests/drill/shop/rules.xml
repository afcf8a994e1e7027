<root>
  <!-- The programs reach each other on 127.0.0.1, so they run on one host. -->
  <application name="shop">
    <start_sequence>1</start_sequence>
    <distribution>SINGLE_INSTANCE</distribution>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="redis">
      <required>true</required>
      <start_sequence>1</start_sequence>
      <readiness tcp="6379"/>
    </program>
    <program name="celery">
      <required>true</required>
      <start_sequence>2</start_sequence>
      <readiness log=" ready."/>
    </program>
    <!-- Not required, so that the health must also reflect the failure of an ordinary program. -->
    <program name="gunicorn">
      <start_sequence>2</start_sequence>
      <readiness http="http://127.0.0.1:8000/"/>
      <liveness http="http://127.0.0.1:8000/" period="2"/>
    </program>
    <program name="nginx">
      <required>true</required>
      <start_sequence>3</start_sequence>
      <readiness tcp="80"/>
    </program>
  </application>
</root>
