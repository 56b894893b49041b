#!/usr/bin/env bash
# A shopping cart as a set, with curl. A phone and a laptop change one cart without knowing of each
# other, and the cluster merges their changes. The script prints each step, and exits with status 1
# at the first unexpected response.
#
#   ./set.sh
#
#   CARTWHEEL_ENDPOINT     a node of the cluster (http://127.0.0.1:8098); the first one of a list
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../http.sh"

bucket=$endpoint/v1/types/sets/buckets/carts
key=anna-$$-$RANDOM

# update OPERATION applies an operation to the cart.
update() { request 204 --header 'Content-Type: application/json' --data "$1" "$bucket/datatypes/$key"; }

# expect ITEMS reads and prints the cart, which must be this JSON array. It stores the context of
# the read in the variable seen.
expect() {
	local items
	request 200 "$bucket/datatypes/$key"
	items=$(sed 's/.*"value":\(\[[^]]*\]\).*/\1/' "$work/body")
	seen=$(sed 's/.*"context":"\([^"]*\)".*/\1/' "$work/body")
	echo "   the cart contains $items"
	[[ $items == "$1" ]] || fail "the cart should contain $1"
}

echo '1. The phone adds milk, and the laptop adds bread. Neither device reads the cart first.'
update '{"add":"milk"}'
update '{"add":"bread"}'
expect '["bread","milk"]'

echo '2. The laptop adds tea, while the phone removes the milk with the context of its last read.'
update '{"add":"tea"}'
update '{"remove":"milk","context":"'"$seen"'"}'
expect '["bread","tea"]'

echo '3. The laptop adds bread again, while the phone removes the bread and the tea. The phone has'
echo '   not seen the new addition, so the bread stays.'
update '{"add":"bread"}'
update '{"remove_all":["bread","tea"],"context":"'"$seen"'"}'
expect '["bread"]'

request 204 --request DELETE "$bucket/keys/$key"
request 404 "$bucket/datatypes/$key"
echo 'The cart was deleted.'
