<root><application name="shop"><failover>together</failover>
<program name="web"><expected_loading>5</expected_loading></program></application></root>
