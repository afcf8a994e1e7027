"""The findings about processes. A warning gives the problem, its duration, its cause and a hint.

A start or stop in progress causes no warning about a process that is down. Neither does a process
that an operator has stopped, unless a running application requires it. Some findings are no
warnings, such as a failover in progress; they only inform the health status and the problems.
"""
