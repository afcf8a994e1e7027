/*
 * The replication of the assignment table; see docs/internals/storage.md. Run it with `make model`.
 *
 * There are three hosts and four disks: disk 3 replaces disk 2 when host 2 loses its table.
 * A set of voters is a bit mask of disks.
 *
 * Elections are arbitrary: each epoch has its own master, which may act at any time, so several
 * masters run at once. A master that crashes is one that takes no further step. A voter reports only
 * what it has synced, so its crash changes nothing here. A message that was sent stays available
 * for ever and need never be received, which covers loss, delay, duplication and reordering.
 *
 * Each -DMUTANT_... removes one rule, and must violate the assertion.
 */

/*
 * The bounds, which `check.sh` sets: EPOCHS, BATCHES in all epochs together, the first VOTERS, and
 * USED, the disks that take part. If disk 3 does, host 2 may lose its table at any time.
 */
#define PER_EPOCH 3
#define DISKS 4

/* Version 0 is the initial table. The batches of an epoch follow those of the previous epoch. */
#define VERSIONS (1 + EPOCHS * PER_EPOCH)
#define FIRST(e) (1 + ((e) - 1) * PER_EPOCH)
#define BIT(n) (1 << (n))
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1))
#define IS_UP(d) (USED & BIT(d) && ((d) < 2 || (d) == 2 + is_replaced))

#ifdef MUTANT_LOST_DISK_COUNTS
#define AS_VOTERS(m) ((m) | ((m) >> 1 & 4))
#else
#define AS_VOTERS(m) (m)
#endif

#ifdef MUTANT_HALF_IS_A_QUORUM
#define IS_QUORUM(m, v) (2 * COUNT(AS_VOTERS(m) & voters[v]) >= COUNT(voters[v]))
#else
#define IS_QUORUM(m, v) (2 * COUNT(AS_VOTERS(m) & voters[v]) > COUNT(voters[v]))
#endif

#ifdef MUTANT_ACCEPTS_OLD_EPOCH
#define MAY_ACCEPT(d, e) true
#else
#define MAY_ACCEPT(d, e) (promise[d] <= (e))
#endif

/* The disks. */
byte promise[DISKS];
byte version[DISKS];
bit is_replaced;

/* The tables that have been proposed: their voters, and the versions whose records they contain. */
byte voters[VERSIONS];
short contains[VERSIONS];
short committed = 1;
byte batches;

/* The masters. `answer` is 1 + the version that a disk reported with its promise. */
typedef Master { byte answer[DISKS]; byte latest; byte acks }
Master master[EPOCHS + 1];

hidden byte i, previous;

inline propose(e, base, new, new_voters) {
    voters[new] = new_voters;
    contains[new] = contains[base] | BIT(new);
    master[e].latest = new;
    master[e].acks = 0;
    batches++
}

/* Of two committed tables, the later one contains the earlier one. */
inline commit(v) {
    committed = committed | BIT(v);
    master[e].acks = 0;
    for (i : 0 .. VERSIONS - 1) {
        assert(!(committed & BIT(i)) || (i <= v -> contains[v] & BIT(i) : contains[i] & BIT(v)))
    }
}

inline send_promise(d) {
    d_step {
        IS_UP(d) && !master[e].latest && promise[d] <= e && !master[e].answer[d];
#ifndef MUTANT_FORGETS_PROMISE
        promise[d] = e;
#endif
        master[e].answer[d] = 1 + version[d]
    }
}

/* A disk takes any batch of the epoch that is newer than its table, however late it arrives. */
inline accept(d, v) {
    d_step {
        IS_UP(d) && voters[v] && MAY_ACCEPT(d, e) && (version[d] < v || promise[d] > e);
        promise[d] = (promise[d] > e -> promise[d] : e);
#ifndef MUTANT_ACKNOWLEDGES_BEFORE_SYNC
        version[d] = (version[d] > v -> version[d] : v);
#endif
        if
        :: v == master[e].latest && !(committed & BIT(v)) ->
            master[e].acks = master[e].acks | BIT(d);
            if
            :: IS_QUORUM(master[e].acks, v) -> commit(v)
            :: else
            fi
        :: else
        fi
    }
}

#ifdef MUTANT_IGNORES_NEWER_TABLE
#define SUPPORTS(d, v) (master[e].answer[d] -> BIT(d) : 0)
#else
#define SUPPORTS(d, v) (master[e].answer[d] && master[e].answer[d] <= 1 + (v) -> BIT(d) : 0)
#endif
#define SUPPORTERS(v) (SUPPORTS(0, v) | SUPPORTS(1, v) | SUPPORTS(2, v) | SUPPORTS(3, v))

/* A master may begin with any table, if a quorum of that table's voters has none that is newer. */
inline begin(v) {
    d_step {
        v < FIRST(e) && voters[v] && !master[e].latest && batches < BATCHES &&
            IS_QUORUM(SUPPORTERS(v), v);
        propose(e, v, FIRST(e), voters[v]);
        for (i : 0 .. DISKS - 1) { master[e].answer[i] = 0 }
    }
}

#ifdef MUTANT_CHANGES_VOTERS_BEFORE_COMMIT
#define IS_IDLE master[e].latest
#else
#define IS_IDLE (master[e].latest && committed & BIT(master[e].latest))
#endif

/* The next batch adds or removes the voters in `change`. A host never has two votes. */
inline next_batch(change) {
    d_step {
        IS_IDLE && master[e].latest < FIRST(e) + PER_EPOCH - 1 && batches < BATCHES &&
            voters[master[e].latest] != change && (voters[master[e].latest] ^ change) < 12 &&
            (is_replaced || change < 8) && !(change & ~USED);
        previous = master[e].latest;
        propose(e, previous, previous + 1, voters[previous] ^ change)
    }
}

inline disk_steps(d) {
    if
    :: send_promise(d)
    :: accept(d, FIRST(e))
    :: accept(d, FIRST(e) + 1)
    :: accept(d, FIRST(e) + 2)
    fi
}

proctype Epoch(byte e) {
end:
    do
    :: disk_steps(0)
    :: disk_steps(1)
    :: disk_steps(2)
    :: disk_steps(3)
    :: begin(0) :: begin(1) :: begin(2) :: begin(3) :: begin(4) :: begin(5) :: begin(6)
    :: next_batch(0) :: next_batch(1) :: next_batch(2) :: next_batch(4) :: next_batch(8)
#ifdef MUTANT_CHANGES_TWO_VOTERS
    :: next_batch(6)
#endif
    od
}

init {
    atomic {
        voters[0] = VOTERS;
        contains[0] = 1;
        for (i : 1 .. EPOCHS) { run Epoch(i) }
    }
    end:
    d_step { USED & 8; is_replaced = 1; promise[2] = 0; version[2] = 0 }
}
