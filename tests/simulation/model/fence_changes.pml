/*
 * A change of `self_fence` while a program runs; see core/reconciler/fence_changes.py.
 * Run it with `make model`.
 *
 * `permits.pml` checks when a permit begins, and this model checks its length: neither the committed
 * wait nor the one in the master's memory is ever shorter than the time that the host uses. The
 * times are 1 to 3, and the longest stands for no self-fencing.
 *
 * The rules can change at any moment. Every command and report that was ever sent can arrive at any
 * later time and any number of times, even after a change of the master. A new master has only the
 * committed record, which `replication.pml` checks.
 *
 * `check.sh` sets the number of CHANGES. Each -DMUTANT_... removes one rule, and must violate the
 * assertion.
 */

#define BIT(n) (1 << (n))
#define LONGER(a, b) ((a) > (b) -> (a) : (b))

/* The master's record, and its committed copy. `next` is 0 while no change is pending. */
byte wait = 2, next, number;
byte stored_wait = 2, stored_next, stored_number;
/* The host's run. */
byte host_time = 2, host_number;
/* By number: the set of times that commands have carried, and the time that the host reported. */
byte commands[CHANGES + 1], reports[CHANGES + 1];

#ifdef MUTANT_SENDS_BEFORE_COMMIT
#define MAY_SEND true
#else
#define MAY_SEND (stored_wait == wait && stored_next == next && stored_number == number)
#endif

#ifdef MUTANT_ACCEPTS_OLD_COMMAND
#define ACCEPTS(n) true
#else
#define ACCEPTS(n) ((n) > host_number)
#endif

#ifdef MUTANT_CONFIRMS_BY_VALUE
#define CONFIRMS(n) (reports[n] == next)
#else
#define CONFIRMS(n) ((n) == number)
#endif

active proctype cluster() {
    byte n, t;
    reports[0] = host_time;
    do
    :: atomic {
        select(n : 0 .. CHANGES);
        select(t : 1 .. 3);
        if
        /* Step 1: the rules have the time t. */
        :: number < CHANGES && t != (next -> next : wait) ->
#if defined(MUTANT_SHORTENS_AT_ONCE)
            wait = t;
#elif !defined(MUTANT_LENGTHENS_LAST)
            wait = LONGER(wait, t);
#endif
            next = t;
            number++
        /* The record is committed, or a new master takes over. */
        :: stored_wait = wait; stored_next = next; stored_number = number
        :: wait = stored_wait; next = stored_next; number = stored_number
        /* Step 2. */
        :: next && MAY_SEND -> commands[number] = commands[number] | BIT(next)
        :: commands[n] & BIT(t) && ACCEPTS(n) -> host_time = t; host_number = n; reports[n] = t
        /* Step 3. */
        :: next && reports[n] && CONFIRMS(n) -> wait = reports[n]; next = 0
        fi;
        assert(host_time <= wait && host_time <= stored_wait);
        n = 0;
        t = 0
    }
    od
}
