# Functions that the scripts in this directory share. The scripts load this file with "source".
# A script that needs two zones of three nodes, instead of N=3, passes the argument --zones.
#
# Loading it finds the nodes, heals the cluster, chooses a new key, and sets these variables:
#
#   all          the names of all nodes
#   a, b, c      the names of the key's first three owners
#   others       the names of the remaining nodes, which can serve as fallback nodes
#   path         the path of the key
#
# When the script exits, for whatever reason, the cluster is healed and the key is deleted. demo.sh turns that off with
# DISPOSABLE_CLUSTER=1, because its cluster may already be shutting down.

source "$(dirname "${BASH_SOURCE[0]}")/../http.sh"
command -v jq >/dev/null || fail 'jq is not in the PATH; install it with your package manager'

chaos_url=${CARTWHEEL_CHAOS:-http://127.0.0.1:8107}
chaos_url=${chaos_url%/}
bucket=quorum-example
key=cart-$$-$RANDOM
path=/buckets/$bucket/keys/$key
patience=120 # seconds after which a wait gives up
if [[ ${1:-} == --zones ]]; then
	replicas=6 dev_flags='--zones 2 --latency 60ms' layout='[.nodes[].zone] == ["z1", "z2", "z1", "z2", "z1", "z2"]'
else
	replicas=3 dev_flags='--nodes 4' layout=true
fi
advice="start one with \"cartwheel dev --chaos $dev_flags\""

note() { printf '   %s\n' "$1"; }

# step TITLE [EXPLANATION]
step() {
	printf '\n%s\n' "$1"
	[[ $# == 1 ]] || note "$2"
}

# fetch CURL-ARGUMENTS...: prints the response body, and fails if the status is an error.
fetch() { curl --silent --fail --max-time 30 "$@"; }

# is_true FILTER: succeeds if the jq filter is true for the JSON on standard input. Without "input",
# jq 1.6 would also succeed if there is no JSON at all.
is_true() { jq --exit-status --null-input "input | ($1)" >/dev/null; }

# holds URL FILTER: succeeds if the jq filter is true for the JSON at the URL.
holds() {
	local json
	json=$(fetch "$1") && is_true "$2" <<<"$json"
}

# ask_nodes PATH NODE...: prints the response of each node, and fails at the first error.
ask_nodes() {
	local target=$1 node urls=()
	shift
	for node in "$@"; do urls+=("$(url "$node")$target"); done
	fetch --fail-early "${urls[@]}"
}

# holds_everywhere PATH FILTER: succeeds if the jq filter is true for the JSON of every node.
holds_everywhere() {
	local json
	json=$(ask_nodes "$1" $all) && jq --exit-status --slurp "all($2)" <<<"$json" >/dev/null
}

# await DESCRIPTION COMMAND...: repeats the command until it succeeds.
await() {
	local description=$1 deadline=$((SECONDS + patience))
	shift
	until "$@" >/dev/null; do
		((SECONDS < deadline)) || fail "gave up after $patience seconds of waiting until $description"
		sleep 0.1
	done
}

# url NODE: prints the base URL of a node's API.
url() {
	local entry
	for entry in $addresses; do
		[[ ${entry%%=*} != "$1" ]] || echo "http://${entry#*=}/v1"
	done
}

# chaos OPERATION [JSON]: injects or ends a fault, like "cartwheel chaos". The new state is in $work/body.
chaos() { request 200 -H 'Content-Type: application/json' -d "${2:-}" "$chaos_url/chaos/$1"; }

kill_node() {
	note "\$ cartwheel chaos kill $1"
	chaos kill "{\"node\":\"$1\"}"
}

start_node() {
	note "\$ cartwheel chaos start $1"
	chaos start "{\"node\":\"$1\"}"
}

# cut_links NODE PEER...: cuts the network links between a node or zone and each of the peers.
cut_links() {
	local node=$1 peer
	shift
	for peer in "$@"; do
		note "\$ cartwheel chaos cut $node $peer"
		chaos cut "{\"from\":\"$node\",\"to\":\"$peer\"}"
	done
}

# pause_anti_entropy: stops the background repair on all nodes. heal resumes it.
pause_anti_entropy() {
	call 204 -X POST "$(url "$a")/cluster/change/pause"
	await 'all nodes have paused anti-entropy' holds_everywhere /cluster/change .paused
}

# heal: ends all faults, and waits until every node considers every other node up.
heal() {
	local remedy
	chaos heal
	for remedy in $(jq -r '.nodes[] | select(.state != "running") | {paused: "resume", dead: "start"}[.state] + "=" + .name' "$work/body"); do
		chaos "${remedy%%=*}" "{\"node\":\"${remedy#*=}\"}"
	done
	await 'all nodes are up' holds_everywhere /cluster '.ready and all(.members[]; .alive and .calls != "open")'
	request 204 -X POST "$(url "$first")/cluster/change/resume"
}

# call STATUS CURL-ARGUMENTS...: prints a curl command, runs it, and prints the result. It fails unless the
# response has this HTTP status. The response body is in $work/body.
call() {
	local expected=$1 argument line='$ curl' receipt
	shift
	for argument in "$@"; do
		[[ $argument =~ ^[-A-Za-z0-9]+$ ]] || argument="'$argument'"
		line="$line $argument"
	done
	note "$line"
	request "$expected" "$@"
	receipt=$(header X-Cartwheel-Receipt)
	note "  HTTP $status${receipt:+, $receipt}"
	if [[ $* == *format=json* ]]; then
		printf '     '
		jq -c '{status, value, siblings: [.siblings[]?.value]} | del(.[] | select(. == null or . == []))' "$work/body"
	elif [[ -s $work/body ]]; then
		note "  $(jq -r '.error | sub(" Because: .*"; "")' "$work/body")"
	fi
}

# expect FILTER: fails unless the jq filter is true for the last response.
expect() {
	is_true "$1" <"$work/body" || fail "expected $1, but the response is $(cat "$work/body")"
}

# show URL FILTER: prints a curl command with a jq filter, runs it, and prints the result. The whole response is in $work/body.
show() {
	note "\$ curl -s '$1' | jq -c '$2'"
	request 200 "$1"
	jq -c "$2" "$work/body" | sed 's/^/     /'
}

# counter METRIC NODE...: prints the sum of a metric over the nodes.
counter() {
	local metric=$1
	shift
	ask_nodes /metrics "$@" | awk -v metric="$metric" '$1 == metric { sum += $2 } END { printf "%d\n", sum }'
}

# counter_exceeds NUMBER METRIC NODE...: succeeds if the sum of a metric over the nodes is greater than the number.
counter_exceeds() { (($(counter "${@:2}") > $1)); }

# show_increase BEFORE METRIC NODE...: waits until the sum of a metric exceeds its earlier value, and prints the metric.
show_increase() {
	local before=$1 metric=$2 node
	await "$metric has risen" counter_exceeds "$@"
	for node in "${@:3}"; do
		note "\$ curl -s '$(url "$node")/metrics' | grep ^$metric"
		note "  $(ask_nodes /metrics "$node" | grep "^$metric")"
	done
	note "Before the repair, the total was $before."
}

# /v1/cluster/explain shows each owner's replica without repairing it, which a read could do.
explain_url() { echo "$(url "$1")/cluster/explain?bucket=$bucket&key=$key"; }

# remember_write NODE VALUE: records that the versions which have appeared since the last call have this value.
# show_replicas needs that record, because /v1/cluster/explain identifies a version only by its tag.
values_by_tag='{}'
remember_write() {
	local json
	json=$(fetch "$(explain_url "$1")") || fail "$1 cannot inspect the replicas of $key"
	values_by_tag=$(jq --arg value "$2" --argjson known "$values_by_tag" \
		'([.owners[].siblings[]? | {(.vtag): $value}] | add) + $known' <<<"$json")
}

# show_replicas NODE: prints the counters of the vector clock of each owner that this node can reach, and then each owner's value.
show_replicas() {
	show "$(explain_url "$1")" '.owners[] | select(.error | not) | {name, clock: [.clock[]?.counter]}'
	note "$(jq -r --argjson values "$values_by_tag" '
		def contents: [.siblings[] | $values[.vtag] // .vtag | tojson] | join(" and ");
		def state: if .error then "is unreachable" elif .siblings then "has " + contents else "has nothing" end;
		"Replicas: " + ([.owners[] | .name + " " + state] | join(", ")) + "."' "$work/body")"
}

# await_equal_replicas NODE [DESCRIPTION]: waits until all three owners store the same version.
await_equal_replicas() {
	await "${2:-all replicas are equal}" holds "$(explain_url "$1")" '[.owners[].digest] | unique | length == 1 and .[0] != null'
}

# store_everywhere VALUE: writes the key's first value to all three owners, and sets context to its context.
store_everywhere() {
	call 204 -X PUT "$(url "$a")$path?w=3&pw=3" -H 'Content-Type: text/plain' -d "$1"
	call 200 "$(url "$a")$path?r=2&format=json"
	context=$(jq -r .context "$work/body")
}

# owners_respond: succeeds if a, b and c each get a response from all owners.
owners_respond() {
	local node code
	for node in "$a" "$b" "$c"; do
		code=$(fetch --output /dev/null --write-out '%{http_code}' "$(url "$node")$path?r=all&pr=all&timeout=2000&format=json") ||
			[[ $code == 404 || $code == 409 ]] || return 1
	done
}

clean_up() {
	local code=$?
	trap '' INT TERM HUP PIPE # A second interrupt must not leave the cluster broken.
	# The subshell lets this function continue if a step calls fail.
	if ! (
		heal
		await 'the owners respond' owners_respond
		request '204|404' -X DELETE "$(url "$a")$path?r=all&w=all&pw=all"
	); then
		echo "${0##*/}: could not clean up; check the cluster with \"cartwheel chaos status\"" >&2
		code=1
	fi
	rm -rf "$work"
	exit "$code"
}

state=$(fetch "$chaos_url/chaos") ||
	fail "no cluster with fault injection responds at $chaos_url; $advice, or set CARTWHEEL_CHAOS"
is_true "$layout" <<<"$state" || fail "this example needs a cluster with two zones of three nodes; $advice"
addresses=$(jq -r '.nodes[] | "\(.name)=\(.http)"' <<<"$state")
all=
for entry in $addresses; do all="$all ${entry%%=*}"; done
first=${addresses%%=*}

heal
# A key's owners are not final while a node joins or leaves, for example after "cartwheel dev add".
await 'no membership change is in progress' holds_everywhere /cluster ".settled and (.members | length) == $(jq '.nodes | length' <<<"$state")"
request 200 "$(explain_url "$first")"
read -r n a b c others <<<"$(jq -r '"\(.n) " + (.preference | join(" "))' "$work/body")"
[[ $n == "$replicas" ]] || fail "this example needs a cluster that keeps $replicas replicas of a key, not $n; $advice"
owners=$(jq -r '.preference[:.n] | (.[:-1] | join(", ")) + " and " + .[-1]' "$work/body")
await 'the owners respond' owners_respond

[[ -n ${DISPOSABLE_CLUSTER:-} ]] || trap clean_up EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 141' PIPE
trap 'exit 143' TERM

echo "The key $key has N=$n replicas, on its owners $owners."
