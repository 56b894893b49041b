#!/usr/bin/env bash
# A walk with curl around one package of the data set: read it, update it with the
# context, make siblings, look at them, resolve them. Says each step before it does
# it and stops with status 1 at the first answer that is not the expected one. At
# its end the package is as it was.
#
#   ./tour.sh [PACKAGE]    default: bash
#
#   CARTWHEEL_ENDPOINT     a node of the cluster (http://127.0.0.1:8098); of a list the first
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../http.sh"
command -v jq >/dev/null || fail 'jq is not in the PATH'
package=${1:-bash}

# Key and bucket are parts of a path: what is special there is percent-encoded.
encode() {
	local text=$1 i c
	for ((i = 0; i < ${#text}; i++)); do
		c=${text:i:1}
		case $c in
		[A-Za-z0-9._~-]) printf '%s' "$c" ;;
		*) printf '%%%02X' "'$c" ;;
		esac
	done
}
url=$endpoint/v1/buckets/packages/keys/$(encode "$package")

# ask EXPECTED CURL-ARGUMENTS...: sends one request and shows what came of it.
ask() {
	request "$@"
	printf '   %s   %s\n' "$status" "$(header X-Cartwheel-Receipt)"
}

# put FILE CONTEXT: writes a file as the package's value, which replaces the values that were read with the context.
put() {
	write "$url" text/plain "@$1" "$2"
	printf '   %s   %s\n' "$status" "$(header X-Cartwheel-Receipt)"
}

# expect FILE: the last body must be this file.
expect() {
	cmp -s "$work/body" "$1" || fail "the response's body differs from the written value: $(head -c 300 "$work/body")"
}

echo "1. Read $package. The response includes a context, which identifies the version that was read."
ask 200 "$url"
cp "$work/body" "$work/original"
[[ -n $context ]] || fail 'the response has no X-Cartwheel-Context'
head -n 2 "$work/original" | sed 's/^/   | /'
printf '   context %s\n' "$context"

echo '2. Add a line and write the package with that context. The new value replaces the old value.'
{ cat "$work/original"; echo 'Note: seen on the tour'; } >"$work/noted"
put "$work/noted" "$context"
ask 200 "$url"
expect "$work/noted"

echo '3. Two clients write different values with the same context.'
seen=$context
{ cat "$work/original"; echo 'Note: from Anna'; } >"$work/anna"
{ cat "$work/original"; echo 'Note: from Bert'; } >"$work/bert"
put "$work/anna" "$seen"
put "$work/bert" "$seen"

echo '4. The writes are concurrent, so both are kept. A read returns 409 with both siblings.'
ask 409 "$url"
notes=$(jq -r '.siblings[].value' "$work/body" | sed -n '/^Note: /p' | sort)
[[ $notes == $'Note: from Anna\nNote: from Bert' ]] || fail "expected the notes of Anna and Bert, got: $notes"
sed 's/^/   | /' <<<"$notes"

echo '5. Resolve the conflict: write the original value with the context of that read, which covers both siblings.'
put "$work/original" "$context"
ask 200 "$url"
expect "$work/original"

echo "$package has one value again."
