#!/usr/bin/env bash
# Writes on both sides of a network partition become siblings, which the client merges.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

step '1. Store a shopping cart. Two clients read it, and get the same context.'
store_everywhere milk
seen=$context

step "2. Partition $c from all other nodes."
cut_links "$c" "$a" "$b" $others

step "3. One client adds bread through $a with W=2. The other adds tea through $c, which can only offer W=1."
call 204 -X PUT "$(url "$a")$path?w=2" -H 'Content-Type: text/plain' -H "X-Cartwheel-Context: ${seen:?}" -d milk,bread
call 204 -X PUT "$(url "$c")$path?w=1" -H 'Content-Type: text/plain' -H "X-Cartwheel-Context: ${seen:?}" -d milk,tea

step '4. Heal the partition and read all replicas.' \
	'Neither vector clock descends from the other, so the cluster keeps both values as siblings.'
note '$ cartwheel chaos heal'
heal
await 'the owners respond' owners_respond
call 409 "$(url "$b")$path?r=3&pr=3&format=json"
expect '([.siblings[].value] | sort) == ["milk,bread", "milk,tea"]'

# The context of this read covers both siblings, so a write with it replaces both.
context=$(jq -r .context "$work/body")
merged=$(jq -r '[.siblings[].value | split(",")[]] | unique | join(",")' "$work/body")

step '5. Merge the siblings, and write the result with the context of that read.'
call 204 -X PUT "$(url "$b")$path?w=2&pw=2" -H 'Content-Type: text/plain' -H "X-Cartwheel-Context: ${context:?}" -d "$merged"
call 200 "$(url "$c")$path?r=2&pr=2&format=json"
expect '.value == "bread,milk,tea"'

step 'Result: the vector clocks kept two concurrent writes as siblings.'
echo 'Result: both sides accepted writes during the partition, and neither write was lost.'
