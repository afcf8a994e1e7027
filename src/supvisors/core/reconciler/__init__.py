"""The pure function that decides every start and stop; see docs/internals/reconciler.md.

`model.py` defines the input and the result. `reconcile.py` lists the steps, and names the module
of each. These modules answer questions that several steps ask:

    runs.py        Is this run superseded? Has it crashed, or did an operator stop it?
    failures.py    Has this program failed, and does the master try it again?
    attempts.py    Why, where and when would this program start next?
    placement.py   Which host fits this program?
    homes.py       Which host or node fits this colocated application?
    moves.py       Must this program, or this application, leave its host?

`requires.py` is not a step. The caller uses it to prepare the input.

Terms:

    slot         What is started and stopped: a single-instance program, or one replica of a program
                 that runs on each host.
    run          One execution of a slot on one host. Supervisor's `autorestart` and its retries
                 continue the same run.
    live run     A run whose process may exist. It is *active* if it is also pending, starting or
                 running, and the master has not requested its stop.
    presumed     A run whose end the master has concluded from the loss of its host.
    incarnation  One lifetime of a supervisord.
    generation   The timestamp of the latest start, restart or move command. A run has the
                 generation of the last command that it satisfies.
    round        A restart of a whole application that the master begins by itself. The rounds are
                 numbered, and each replaces the runs of the earlier ones.
    halt         The state of an application that the failure of one program keeps stopped.
    init job     A program with `wait_exit`. Later programs start only when it has completed.
    service      Any other program with RESTART_PROCESS or RESTART_APPLICATION. The master starts
                 both again after a failure, which the rule shows as `is_restarted`.
    colocated    An application whose programs must all run on one host or node, its *home*.
"""
