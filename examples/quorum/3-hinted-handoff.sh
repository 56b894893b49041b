#!/usr/bin/env bash
# A fallback node stores a write for an owner that is down, and delivers it when the owner is back.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[[ -n $others ]] ||
	fail 'hinted handoff needs a fourth node as the fallback; run "cartwheel dev add", or start "cartwheel dev --chaos --nodes 4"'
fallback=${others%% *} # the first node after the owners in the key's preference list
cluster=$(url "$fallback")/cluster

# Hints from an earlier script must not be mistaken for the hint of this one.
await "$fallback has no hints" holds "$cluster" '.repair.hints_pending == 0'

step "1. Kill the owner $c."
kill_node "$c"

step "2. Write with W=2. The coordinator cannot reach $c, so it sends that replica to the fallback node $fallback."
call 204 -X PUT "$(url "$a")$path?w=2" -H 'Content-Type: text/plain' -d milk
remember_write "$a" milk

step "3. $fallback stores the write as a hint, which names the owner that it is meant for."
await "$fallback has a hint for $c" holds "$cluster" "any(.repair.hints[]?; .owner == \"$c\")"
show "$cluster" '.repair.hints[] | {owner, count}'
show_replicas "$fallback"
before=$(counter cartwheel_hints_delivered_total "$fallback")

step "4. Cut $c off from the other owners, so that anti-entropy cannot bring it the write."
cut_links "$c" "$a" "$b"

step "5. Start $c. $fallback delivers the hint, and deletes it only after $c has stored it."
start_node "$c"
await "hinted handoff has delivered the hint of $fallback" holds "$cluster" '.repair.hints_pending == 0'
await_equal_replicas "$fallback" "hinted handoff has updated $c"
show_replicas "$fallback"
show_increase "$before" cartwheel_hints_delivered_total "$fallback"

step "Result: hinted handoff delivered the write that $c had missed, without any read."
