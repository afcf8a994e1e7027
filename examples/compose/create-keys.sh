#!/bin/sh
# Usage: create-keys.sh HOST...
# Give each host a key if it has none, and store the public keys of all hosts in each state_dir.
set -eu

public_keys=$(mktemp)
for host in "$@"; do
    [ -e "/var/lib/supvisors/$host/keys/self" ] || HOST_NAME=$host supvisors keys init
    key=$(HOST_NAME=$host supvisors keys export)
    printf 'from=%s %s\n' "$host" "$key" >> "$public_keys"
done
for host in "$@"; do
    HOST_NAME=$host supvisors keys import "$public_keys"
done
