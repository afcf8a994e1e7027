"""The pure function that decides every start and stop; see docs/internals/reconciler.md.

`model.py` defines the input and the result, and `reconcile.py` calls the steps:

    1, 2  observe.py           Apply the hosts' reports to the assignments.
          move_after.py        Measure for how long each program has worked, or has kept failing.
          returns.py           Find the programs that a failed drain has brought back.
          colocation.py        Restrict the programs of a colocated application to its home.
          status.py            Give each slot its own status.
    3     halts.py, rounds.py  Stop, restart or move the application as a whole.
    4     gate.py              Hold back the starts that wait for other programs.
    5     conflicts.py         Stop extra copies.
          stops.py             Stop the programs whose turn has come.
    6     starts.py            Assign new runs.
    7     move_history.py      Record the home, and forget old moves.
          commands.py          Derive the messages for the hosts.

`draft.py` holds the outcomes between the steps, and `rolling_restarts.py` takes part in steps 3
and 4. `requires.py` and `move_order.py` are not steps: the caller uses them to prepare the input.
These modules answer questions that several steps ask:

    runs.py        Is this run superseded? Has it crashed, or did an operator stop it?
    failures.py    Has this program failed, and does the master try it again?
    attempts.py    Why, where and when would this program start next?
    placement.py   Which host fits this program? `apart.py` keeps partners on different machines.
    homes.py       Which host or node fits this colocated application?
    moves.py       Must this program, or this application, leave its host?
    bystanders.py  Would that move stop a service that works?

`loaded_rules.py` applies the `requires` and `schedule` of a host that has another release.

The cluster:

    agent        The Supvisors process of a host, which reports what its supervisord runs.
    master       The agent that acts on the result. It stores the assignments in the *table*.
    director     A host that can become master. It calls `reconcile()` too, but only to explain the
                 state. Any other host is a *member*.
    incarnation  One lifetime of a supervisord.
    cold start   The supervisords of all directors were down together, as after a power cut.
    permit       The master's permission, limited in time, to run programs that have `self_fence`.
    timestamp    The order of commands and of the ends of runs, which is never compared with a
                 clock. Causes compare by it first; those of events have 0. Names that end in `_s`
                 are real times and durations.

Programs and runs:

    slot         What is started and stopped: a single-instance program, or one replica of a program
                 that runs on each host. Comments often just say "program".
    run          One execution of a slot on one host. Supervisor's `autorestart` and its retries
                 continue the same run.
    live run     A run whose process may exist, even if it is stopping. It is *active* if it is
                 pending, starting or running, and the master has not requested its stop.
    presumed     A run whose end the master has concluded from the loss of its host.
    generation   The timestamp of the latest start, restart or move command. A run has the
                 generation of the last command that it satisfies.
    late         A host whose report is overdue by seconds. A run `was_late`, and its slot is
                 NOT_READY, if it has missed the deadline of its readiness check.
    probation    The time for which a rolling restart watches a new run before it goes on.
    init job     A program with `wait_exit`. Later programs start only when it has completed.
    one-shot     Another program whose expected exit is a completion, and not a failure.
    final exit   With `autorestart = false`, any exit is the end, and a failure moves nothing.
    restarted    A rule `is_restarted` if it has RESTART_PROCESS or RESTART_APPLICATION.
    service      A restarted program that is not an init job. After three failures in a row on one
                 host, and after `move_after`, it tries another if it may. Ten minutes of uptime
                 clear its failures.

Applications:

    round        The master's own decision to replace all runs of an application, for a restart, a
                 move or a halt. The rounds are numbered, and each supersedes the earlier runs.
    halt         The state of an application that the failure of one program keeps stopped.
    colocated    All its programs must run on one host or node, its *home*.
    `failover`   The rule that makes all its programs restarted ones (`has_failover`). Its value is
                 `together`, which is colocated, or `spread`, whose programs move independently.
"""
