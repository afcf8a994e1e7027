#!/bin/sh
# Explores every state of each model within several sets of bounds, then checks that each mutant
# violates the assertion.
set -eu

for tool in spin cc; do
    command -v $tool >/dev/null || { echo "$tool is missing. Hint: apt-get install spin gcc"; exit 1; }
done
models=$(cd "$(dirname "$0")" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

DISK_LOSS="-DVOTERS=7 -DUSED=15 -DEPOCHS=2 -DBATCHES=4"
THREE_MASTERS="-DVOTERS=7 -DUSED=7 -DEPOCHS=3 -DBATCHES=3"
TWO_HOSTS="-DVOTERS=3 -DUSED=3 -DEPOCHS=3 -DBATCHES=5"

# check EXPECTED_OUTPUT OPTION...
check() {
    expected=$1
    shift
    spin "$@" -a "$model"
    cc -O1 -w -DSAFETY -DNOREDUCE -o pan pan.c
    ./pan -w24 -m1000000 >result
    if ! grep -q "$expected" result || grep -q "too small\|out of memory" result; then
        cat result
        echo "FAILED: $*"
        exit 1
    fi
    echo "ok: $* ($(awk '/states, stored/ { print $1 }' result) states)"
}

model=$models/replication.pml
for bounds in "$DISK_LOSS" "$THREE_MASTERS" "$TWO_HOSTS"; do
    check "errors: 0" $bounds
done
for mutant in LOST_DISK_COUNTS CHANGES_TWO_VOTERS; do
    check "assertion violated" $DISK_LOSS -DMUTANT_$mutant
done
for mutant in ACCEPTS_OLD_EPOCH FORGETS_PROMISE ACKNOWLEDGES_BEFORE_SYNC IGNORES_NEWER_TABLE; do
    check "assertion violated" $THREE_MASTERS -DMUTANT_$mutant
done
for mutant in HALF_IS_A_QUORUM CHANGES_VOTERS_BEFORE_COMMIT; do
    check "assertion violated" $TWO_HOSTS -DMUTANT_$mutant
done

model=$models/permits.pml
FIXED_VOTERS="-DHOSTS=3 -DEPOCHS=3 -DCHANGES=0"
NEW_VOTERS="-DHOSTS=4 -DEPOCHS=2 -DCHANGES=2"
SLOW_DISKS="-DHOSTS=3 -DEPOCHS=2 -DCHANGES=0 -DSLOW_DISKS"
check "errors: 0" $SLOW_DISKS
check "errors: 0" $FIXED_VOTERS
check "errors: 0" $NEW_VOTERS
for mutant in CONFIRMS_OLD_MASTER CONFIRMS_BEFORE_SYNC FORGETS_AT_RESTART USES_ONLY_OWN_TIME \
    COUNTS_FROM_RENEWAL; do
    check "assertion violated" $SLOW_DISKS -DMUTANT_$mutant
done
check "assertion violated" $NEW_VOTERS -DMUTANT_IGNORES_NEW_VOTERS

model=$models/fence_changes.pml
check "errors: 0" -DCHANGES=5
for mutant in SENDS_BEFORE_COMMIT ACCEPTS_OLD_COMMAND CONFIRMS_BY_VALUE SHORTENS_AT_ONCE \
    LENGTHENS_LAST; do
    check "assertion violated" -DCHANGES=5 -DMUTANT_$mutant
done

model=$models/revocations.pml
for bounds in -DVOTERS=2 -DVOTERS=3 -DVOTERS=4 "-DVOTERS=3 -DMEMBER"; do
    check "errors: 0" $bounds
done
for mutant in NEEDS_ONE_LESS DOES_NOT_WAIT FORGETS_REVOCATION RESTORES_BEFORE_KILL KEEPS_OLD_PROMISES \
    FORGETS_STANDING_PERMIT CLEARS_STANDING_PERMIT_AT_CONTACT; do
    check "assertion violated" -DVOTERS=3 -DMUTANT_$mutant
done
