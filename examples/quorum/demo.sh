#!/usr/bin/env bash
# demo.sh [BINARY]: starts four nodes on free ports, runs the scripts of this directory against them, and removes the nodes
# and their data. BINARY defaults to the cartwheel in the PATH.
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
source "$here/../http.sh"

binary=${1:-cartwheel}
command -v jq >/dev/null || fail 'jq is not in the PATH; install it with your package manager'
command -v "$binary" >/dev/null || fail "cannot find $binary; run \"make demo\", or pass the path of the binary"

export TMPDIR=$work # The nodes and the scripts keep their files here too.
export no_proxy=127.0.0.1
export DISPOSABLE_CLUSTER=1

clean_up() {
	local code=$? job deadline
	trap '' INT TERM HUP PIPE # A second interrupt must not leave nodes behind.
	for job in $(jobs -p); do
		kill "$job" 2>/dev/null || true # Ctrl-C may have ended the job already.
	done
	wait

	# If a signal has ended "cartwheel dev" abruptly, its directory disappears when the last node has exited.
	deadline=$((SECONDS + 30))
	while compgen -G "$work/cartwheel-dev-*" >/dev/null && ((SECONDS < deadline)); do sleep 0.1; done
	rm -rf "$work"
	exit "$code"
}

fail_with_log() {
	printf '\nThese are the last messages of the cluster:\n%s\n' "$(tail -n 20 "$work/cluster.log")" >&2
	fail "$1"
}

# start_cluster: waits until the nodes are ready. "cartwheel dev" exits if that takes more than a minute.
start_cluster() {
	echo '$ cartwheel dev --chaos --nodes 4 --port 0'
	touch "$work/cluster.log"
	"$binary" dev --chaos --nodes 4 --port 0 >>"$work/cluster.log" 2>&1 &
	until grep -q '^ready' "$work/cluster.log"; do
		kill -0 $! 2>/dev/null || fail_with_log 'the cluster did not start'
		sleep 0.1
	done

	grep '^n[0-9]  http' "$work/cluster.log"
	CARTWHEEL_CHAOS=$(awk '$1 == "chaos" { print $2 }' "$work/cluster.log")
	export CARTWHEEL_CHAOS
}

# run SCRIPT TITLE: runs the script in the background, because bash would handle a signal only after a foreground command.
run() {
	printf '\n\n=== %s (%s) ===\n\n' "$2" "$here/$1"
	"$here/$1" | tee -a "$work/transcript" &
	wait $! || {
		(($? != 141)) || exit 141 # A pager has closed the output.
		fail_with_log "$1 has failed"
	}
}

trap clean_up EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 141' PIPE
trap 'exit 143' TERM

start_cluster
run 0-ring.sh 'The ring'
run 1-write.sh 'Quorums'
run 2-node-failure.sh 'Gossip and failed nodes'
run 3-hinted-handoff.sh 'Hinted handoff'
run 4-stale-read.sh 'A stale read'
run 5-read-repair.sh 'Read repair'
run 6-siblings.sh 'Vector clocks and siblings'
run 8-anti-entropy.sh 'Anti-entropy'

printf '\n\n=== What the demo has shown, in %d seconds ===\n\n' "$SECONDS"
awk 'sub(/^Result: /, "") { print "- " toupper(substr($0, 1, 1)) substr($0, 2) }' "$work/transcript"
printf '\nThe demo now removes its nodes and their data. For a cluster that keeps running, and the Lab in its web console, run:\n'
echo "make run ARGS='--chaos --nodes 4'"
