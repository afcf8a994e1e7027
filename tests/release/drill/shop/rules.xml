<root>
  <!-- The programs reach each other on 127.0.0.1, so they run on one host. -->
  <application name="shop">
    <failover>together</failover>
    <program name="ip">
      <self_fence>auto</self_fence>
    </program>
    <program name="redis">
      <readiness tcp="6379"/>
    </program>
    <program name="celery">
      <start_sequence>2</start_sequence>
      <readiness log=" ready."/>
    </program>
    <!-- Not required, so that the health must also reflect the failure of an ordinary program. -->
    <program name="gunicorn">
      <required>false</required>
      <start_sequence>2</start_sequence>
      <readiness http="http://127.0.0.1:8000/"/>
      <liveness http="http://127.0.0.1:8000/" period="2"/>
    </program>
    <program name="nginx">
      <start_sequence>3</start_sequence>
      <readiness tcp="80"/>
    </program>
  </application>
  <application name="auditor">
    <failover>together</failover>
    <self_fence>auto</self_fence>
  </application>
</root>
