#!/usr/bin/env bash
# A read notices that a replica is stale, and repairs it.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

# repairs: prints how many read repairs b has sent.
repairs() { fetch "$(url "$b")/stats" | jq .read_repairs_total; }

step '1. Pause anti-entropy, which would otherwise repair the replica in the background.'
pause_anti_entropy

step '2. Store "old" on all three replicas.'
store_everywhere old
seen=$context

# b is an owner, so it never has a hint for this key. A hint on any other node cannot reach c.
step "3. Cut all links of $c except the one to $b. Neither $a nor a node with a hint can reach $c now."
cut_links "$c" "$a" $others

step "4. Write \"new\" through $a with W=2. $c misses the write."
call 204 -X PUT "$(url "$a")$path?w=2&pw=2" -H 'Content-Type: text/plain' -H "X-Cartwheel-Context: $seen" -d new
show_replicas "$b"
expect '[.owners[].digest] | .[0] == .[1] and .[1] != .[2] and .[2] != null'
before=$(repairs)

step "5. Read through $b with R=3. $b compares the vector clocks, returns the newest value, and sends it to $c." \
	'A read repairs only the replicas that it has asked. R=3 makes sure that the stale one is among them.'
call 200 "$(url "$b")$path?r=3&pr=3&format=json"
expect '.value == "new"'

step '6. The repair runs after the response. Soon all replicas are equal.'
await_equal_replicas "$b"
show_replicas "$b"
await "$b has counted the read repair" holds "$(url "$b")/stats" ".read_repairs_total > $before"
note "read_repairs_total of $b went from $before to $(repairs)."

step "Result: read repair updated $c, while hinted handoff and anti-entropy could not."
