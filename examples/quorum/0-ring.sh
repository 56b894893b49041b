#!/usr/bin/env bash
# Consistent hashing gives a key its place on the ring, and every node computes the same place.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

place='{partition, preference, owners: [.owners[].name]}'

step "1. Ask $a where the key belongs. The hash of the bucket and the key selects a partition of the ring." \
	"The first N nodes of the partition's preference list are the owners, and any others are fallback nodes."
show "$(explain_url "$a")" "$place"
expect '[.owners[].name] == .preference[:3]'
partition=$(jq .partition "$work/body")
first_place=$(jq -c "$place" "$work/body")

step "2. Ask $c. Every node knows the ring, so every node can coordinate a request for the key."
show "$(explain_url "$c")" "$place"
expect "$place == $first_place"

step "Result: the ring places the key in partition $partition, on $owners."
