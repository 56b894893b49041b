#!/usr/bin/env bash
# A shopping cart that several devices can fill at once, even while a node is down. The cart is a
# JSON array of strings in a bucket that keeps siblings. The script needs only curl and jq.
#
#   ./cart.sh add CART ITEM
#   ./cart.sh show CART
#   ./cart.sh delete CART
#
# CARTWHEEL_ENDPOINT lists the nodes with commas. The default is the three nodes of "make run".
# A secure cluster also needs CARTWHEEL_CA, and CARTWHEEL_TOKEN_FILE or CARTWHEEL_TOKEN.
set -euo pipefail

endpoints=${CARTWHEEL_ENDPOINT:-http://127.0.0.1:8098,http://127.0.0.1:8108,http://127.0.0.1:8118}
IFS=', ' read -ra nodes <<<"$endpoints"
current_node=0
max_attempts=6

fail() {
	printf 'cart.sh: %s\n' "$*" >&2
	exit 1
}

# response_has FILTER succeeds if the last response is JSON for which the jq filter is true.
# Without "input", jq 1.6 would also succeed for an empty response.
response_has() {
	jq -en "input | $1" "$work/response" >/dev/null 2>&1
}

# request METHOD PATH CURL-ARGUMENT... sends a request, and saves the body of the response
# in $work/response. After a timeout, a broken connection or a 5xx status, it tries the next node.
request() {
	local method=$1 path=$2 id attempt url status
	shift 2

	# All attempts have the same id, so the cluster counts them as one write. This is a timed id,
	# which consists of the time in milliseconds, a fixed tag and a random part.
	id=$(printf '%012x8ca79e%s' "$(date +%s)000" "$(od -An -N7 -tx1 /dev/urandom | tr -d ' \n')")

	for ((attempt = 1; attempt <= max_attempts; attempt++)); do
		# The pause grows, and its random part keeps clients from retrying at the same moment.
		((attempt == 1)) || sleep "$((attempt / 2)).$((RANDOM % 10))"

		url=${nodes[current_node]%/}$path
		status=$(curl --silent --show-error --max-time 5 --path-as-is \
			${CARTWHEEL_CA:+--cacert "$CARTWHEEL_CA"} --header "@$work/authorization" \
			--output "$work/response" --write-out '%{http_code}' \
			--header "X-Cartwheel-Request-Id: ${id:?}" --header "X-Cartwheel-Attempt: $attempt" \
			--request "$method" "$@" "$url") || status=none

		# A 404 from a gateway does not mean that the cart is missing.
		if [[ $status == 404 && $method != PUT ]] && response_has '.code == "not_found"'; then
			return
		fi

		# A read of concurrent writes returns 409 with all of their values.
		if [[ $status == 409 && $method == GET ]] && response_has '.code == "conflict"'; then
			return
		fi

		case $status in
		2??) return ;;
		5??) printf '%s returned %s: %s\n' "$url" "$status" "$(<"$work/response")" >&2 ;;
		none) ;; # curl has printed the reason.
		*) fail "$url returned $status: $(<"$work/response")" ;;
		esac

		if [[ $status == 503 && $path == *'?format=json' ]] && may_read_one_replica; then
			path+='&r=1'
		fi
		current_node=$(((current_node + 1) % ${#nodes[@]}))
	done

	[[ $method == GET ]] || fail "the write with the id $id may or may not have been stored"
	fail "cannot read the cart from $endpoints; check the nodes with \"cartwheel status\""
}

# may_read_one_replica succeeds if a read has missed the default quorum, and a stale read would do
# no harm. That holds for an addition if the items that its read misses survive as siblings.
# The nodes that have replied must also be enough for W, or the write's outcome would be unknown.
may_read_one_replica() {
	[[ $action == add ]] || return 1
	response_has '.code == "quorum_not_reached"' || return 1
	[[ $(jq -r .receipt "$work/response") =~ replicas=([0-9]+).*\ n=([0-9]+) ]] || return 1
	local replies=${BASH_REMATCH[1]} n=${BASH_REMATCH[2]}

	request GET "$bucket/props"
	response_has ".props.w | (numbers // {quorum: $((n / 2 + 1)), all: $n}[.] // 1) <= $replies" || return 1
	response_has '.props | .r == "quorum" and .allow_mult and (.last_write_wins | not) and .resolve == "siblings"'
}

# read_cart sets items to the union of all siblings, and context to the context of the read. A write
# with that context replaces only these siblings, so it keeps what others have added meanwhile.
read_cart() {
	request GET "$cart?format=json"
	response_has .context || fail "the response has no context: $(<"$work/response")"

	context=$(jq -r .context "$work/response")
	items=$(jq -c '
		if .status == 404 then [] else .siblings // [.] end
		| map(.json | arrays // error("a value is not a JSON array"))
		| add // []
		| unique' "$work/response") || fail "$cart does not hold a cart"
}

# Without arguments, run the demonstration of a set, if it is next to this script.
demo=$(dirname "$0")/set.sh
if [[ $# == 0 && -f $demo ]]; then
	exec bash "$demo"
fi

usage='usage: cart.sh add CART ITEM | show CART | delete CART'
[[ -n ${2:-} ]] || fail "$usage"
action=$1
bucket=/v1/buckets/carts
cart=$bucket/keys/$(jq -rn --arg name "$2" '$name | @uri')
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# curl reads the token from a private file, because other users can see a command's arguments.
token=${CARTWHEEL_TOKEN:-}
if [[ -z $token && -n ${CARTWHEEL_TOKEN_FILE:-} ]]; then
	token=$(tr -d '[:space:]' <"$CARTWHEEL_TOKEN_FILE")
fi
printf '%s\n' "${token:+Authorization: Bearer $token}" >"$work/authorization"

case $action:$# in
add:3)
	read_cart
	jq -c --arg item "$3" '. + [$item] | unique' <<<"$items" >"$work/cart"
	request PUT "$cart" --header "X-Cartwheel-Context: ${context:?}" --json "@$work/cart"
	;;
show:2)
	read_cart
	printf '%s\n' "$items"
	;;
delete:2)
	read_cart
	request DELETE "$cart" --header "X-Cartwheel-Context: ${context:?}"
	;;
*) fail "$usage" ;;
esac
