/*
 * The permits of self-fenced programs; see core/orchestration/permits.py. Run it with `make model`.
 *
 * A host's guard kills a program 9/8 of `self_fence` after its permit began, and a master waits 4/3
 * from the time at which it believes that the permit began. So two copies never overlap if that
 * belief is never too early, which is the assertion. The rule only copies and compares times, so a
 * clock with two values finds every violation of their order.
 *
 * Host e - 1 is the master of epoch e, and an old master keeps acting. Requests and renewals can be
 * delayed or lost. A delayed response only reports a later time. `replication.pml` checks that a new
 * master has the committed voters, which this model assumes.
 *
 * `check.sh` sets HOSTS, EPOCHS and the number of CHANGES of the voters, who are first hosts 0 to 2.
 * With SLOW_DISKS, a host can restart before it has saved its promise.
 * Each -DMUTANT_... removes one rule, and must violate the assertion.
 */

#define BIT(n) (1 << (n))
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1))
#define IS_MAJORITY(m, of) (2 * COUNT((m) & (of)) > COUNT(of))
#define HAS(v, e) ((saved[v] == (e) && promise[v] == (e)) << (v))
#define FOLLOWERS(e) (HAS(0, e) | HAS(1, e) | HAS(2, e) | HAS(3, e))
#define IS_SAFE(old, new) (!voters[new] || permit[old] <= inherited[new])

#if defined(MUTANT_CONFIRMS_OLD_MASTER)
#define MAY_CONFIRM(v, e) (saved[v] >= e)
#elif defined(MUTANT_CONFIRMS_BEFORE_SYNC)
#define MAY_CONFIRM(v, e) (promise[v] == e)
#else
#define MAY_CONFIRM(v, e) HAS(v, e)
#endif

bit now;
byte committed = 7, changes;
/* By host. With two values, the later of two times is their `|`, and the earlier is their `&`. */
byte promise[4], saved[4], earlier[4];
/* The epoch that a host has confirmed at time 1. It is 0 if `earlier` makes that irrelevant. */
byte confirmed[4];
/* By epoch. `voters` is 0 until the election, and `permit` is when the latest permit began. */
byte voters[4], began[4], acknowledged[4], reported[4], inherited[4], permit[4];
bit changed_at;

/* The worst case is that a master learned of the last change at once. */
inline load_voters(e) {
    voters[e] = committed;
#ifndef MUTANT_IGNORES_NEW_VOTERS
    earlier[e - 1] = earlier[e - 1] | changed_at
#endif
}

inline restart(v) {
    promise[v] = saved[v];
    confirmed[v] = 0;
#ifdef MUTANT_FORGETS_AT_RESTART
    earlier[v] = 0
#else
    earlier[v] = now
#endif
}

inline confirm(v, e) {
    earlier[v] = earlier[v] | (confirmed[v] && confirmed[v] != e);
    confirmed[v] = (now && !earlier[v] -> e : 0);
    acknowledged[e] = acknowledged[e] | BIT(v);
#ifndef MUTANT_USES_ONLY_OWN_TIME
    reported[e] = reported[e] | earlier[v] & inherited[e]
#endif
}

/* The worst case is a heartbeat that was sent just before the round began. */
inline renew(e) {
    inherited[e] = inherited[e] & (reported[e] | earlier[e - 1]);
#ifdef MUTANT_COUNTS_FROM_RENEWAL
    permit[e] = now
#else
    permit[e] = began[e]
#endif
}

active proctype cluster() {
    byte v, e;
    do
    :: atomic {
        select(v : 0 .. HOSTS - 1);
        select(e : 1 .. EPOCHS);
        if
        :: v == 0 && e == 1 -> now = 1
        :: promise[v] < e ->
            promise[v] = e;
#ifndef SLOW_DISKS
            saved[v] = e
#endif
        :: saved[v] < e && promise[v] == e -> saved[v] = e
        :: e == 1 -> restart(v)
        :: !voters[e] && IS_MAJORITY(FOLLOWERS(e), committed) ->
            load_voters(e);
            inherited[e] = now;
            began[e] = now
        :: voters[e] && changes < CHANGES && IS_MAJORITY(FOLLOWERS(e), voters[e] ^ BIT(v)) ->
            committed = voters[e] ^ BIT(v);
            changes++;
            changed_at = now;
            load_voters(e)
        :: v == 0 && voters[e] ->
            began[e] = now;
            acknowledged[e] = 0;
            reported[e] = 0
        :: voters[e] & BIT(v) && MAY_CONFIRM(v, e) -> confirm(v, e)
        :: v == 0 && IS_MAJORITY(acknowledged[e], voters[e]) -> renew(e)
        :: else
        fi;
        assert(IS_SAFE(1, 2) && IS_SAFE(1, 3) && IS_SAFE(2, 3));
        v = 0;
        e = 0
    }
    od
}
