/*
 * The directors' permits of one host H (supervision/permits/, core/orchestration/revocations.py).
 * H must never work with a copy that a master has replaced.
 *
 * H is voter 0 of VOTERS, unless it is a MEMBER. Time is abstract: an acknowledgement is valid until
 * it expires, which can happen at any step, and a master that has waited knows that it has. Messages
 * are lost by never taking a step. A record reaches each voter separately, and in any order.
 */
#ifdef MEMBER
#define FIRST 0
#define OWN 0
#else
#define FIRST 1
#define OWN 1
#endif
#define MAJORITY (VOTERS / 2 + 1)
#ifdef MUTANT_NEEDS_ONE_LESS
#define NEEDED (VOTERS - VOTERS / 2 - 1)
#else
#define NEEDED (VOTERS - VOTERS / 2)
#endif
#define COUNT(set) (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1) + ((set) >> 3 & 1) + ((set) >> 4 & 1))
#define HAS(set) ((set) >> v & 1)
#define ADD(set) set = set | 1 << v
#define DROP(set) set = set & ~(1 << v)

/* Sets of voters. */
byte valid;    /* H has an acknowledgement from it that has not expired. */
byte held;     /* H has a standing permit from it. */
byte stored;   /* It has a standing permit on its disk. */
byte refusing; /* Its table has the revocation. */
byte leaving, off;
byte promised; /* The master has its promise, and has waited for its last acknowledgement. */

bool is_revoked; /* The committed record. */
bool has_copy = true, is_replaced;

#define HAS_PERMIT (OWN + COUNT(valid | held) >= NEEDED)

inline voter_step() {
    if
    :: !HAS(off) && !HAS(refusing) -> ADD(valid)
    :: HAS(valid) -> DROP(valid)
    :: !HAS(off) && is_revoked -> ADD(refusing)
    :: !HAS(off) && !is_revoked -> DROP(refusing)

    /* An orderly shutdown. The answer with the standing permit can be lost. */
    :: !HAS(off) -> ADD(leaving)
    :: HAS(leaving) && !HAS(refusing) ->
#ifndef MUTANT_FORGETS_STANDING_PERMIT
        ADD(stored);
#endif
        if :: ADD(held) :: skip fi
    :: HAS(held) -> DROP(held)
#ifdef MUTANT_CLEARS_STANDING_PERMIT_AT_CONTACT
    :: !HAS(off) -> DROP(stored)
#else
    :: !HAS(off) && !HAS(held) -> DROP(stored)
#endif

    /* The end of the shutdown, or a power cut, and the next boot. */
    :: ADD(off); DROP(leaving)
#ifdef MUTANT_FORGETS_REVOCATION
    :: HAS(off) -> DROP(off); DROP(refusing)
#else
    :: HAS(off) -> DROP(off)
#endif

#ifdef MUTANT_DOES_NOT_WAIT
    :: is_revoked && !HAS(off) && HAS(refusing) && !HAS(stored) -> ADD(promised)
#else
    :: is_revoked && !HAS(off) && HAS(refusing) && !HAS(stored) && !HAS(valid) -> ADD(promised)
#endif
    fi
}

inline master_step() {
    if
    :: is_revoked = true
    :: promised = 0 /* an election */
    :: COUNT(promised) >= MAJORITY && has_copy -> is_replaced = true

    /* H is back. Its replaced copy is killed, and later it may get a new one. */
    :: is_replaced -> has_copy = false; is_replaced = false
    :: !has_copy && HAS_PERMIT -> has_copy = true
#ifdef MUTANT_RESTORES_BEFORE_KILL
    :: is_revoked -> is_revoked = false; promised = 0
#else
#ifdef MUTANT_KEEPS_OLD_PROMISES
    :: is_revoked && !is_replaced -> is_revoked = false
#else
    :: is_revoked && !is_replaced -> is_revoked = false; promised = 0
#endif
#endif
    fi
}

init {
    byte v;
    do
    :: atomic {
        if
        :: select(v : FIRST .. VOTERS - 1); voter_step(); v = 0
        :: master_step()
        fi;
        assert(!(has_copy && is_replaced && HAS_PERMIT))
    }
    od
}
