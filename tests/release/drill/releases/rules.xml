<root>
  <application name="shop">
    <failover>together</failover>
    <program name="ip"><self_fence>auto</self_fence></program>
    <program name="redis"><readiness tcp="6379"/></program>
    <program name="celery">
      <start_sequence>2</start_sequence>
      <readiness log=" ready."/>
    </program>
    <program name="gunicorn">
      <start_sequence>3</start_sequence>
      <readiness http="http://127.0.0.1:8000/"/>
    </program>
  </application>
  <application name="web">
    <failover>spread</failover>
    <program name="web">
      <instances>each</instances>
      <readiness http="http://127.0.0.1:8001/"/>
    </program>
  </application>
</root>
