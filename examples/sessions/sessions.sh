#!/usr/bin/env bash
# Keeps a visitor's preferences in a session, and changes them from two tabs at once. The script
# announces each step, and exits with status 1 at the first unexpected response. Logins need
# linearizable keys instead (docs/develop/data-modelling.md#login-sessions).
#
#   ./sessions.sh
#
#   CARTWHEEL_ENDPOINT     a node of the cluster (http://127.0.0.1:8098); of a list the first two
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../http.sh"
there=${nodes#*,} # another node, if there is one: a session is everywhere
there=${there%%,*}
there=${there%/}

# expect JSON: the last body must be this.
expect() {
	printf '   %s\n' "$(cat "$work/body")"
	[[ $(cat "$work/body") == "$1" ]] || fail "expected $1"
}

json='Content-Type: application/json'

echo '1. Configure the bucket, so that reads merge the fields of concurrent writes, and so that'
echo '   a session expires 30 minutes after its last write.'
request 204 --request PUT --header "$json" --data '{"resolve":"json_merge","ttl":"30m"}' "$endpoint/v1/buckets/sessions/props"

echo '2. Start a session. If the response is lost, a retry with the same Idempotency-Key does not'
echo '   create a second session. The server derives the session id from that key, so the key'
echo '   is a secret of 128 random bits.'
secret=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
create=(--request POST --header "$json" --header "Idempotency-Key: ${secret:?}" --data '{"user":"anna"}')
request 201 "${create[@]}" "$endpoint/v1/buckets/sessions/keys"
path=$(header Location)
request 201 "${create[@]}" "$there/v1/buckets/sessions/keys"
[[ -n $path && $(header Location) == "$path" ]] || fail "the retry created $(header Location), but the first attempt created $path"
printf '   %s\n' "$path"

echo '3. Every page reads the session, through any node. With consistency=eventual, one replica is'
echo '   enough, so the session may be slightly stale. A read with the current ETag returns 304.'
request 200 "$there$path?consistency=eventual&notfound_ok=false"
expect '{"user":"anna"}'
[[ -n $(header X-Cartwheel-Expires) ]] || fail 'the session has no expiry time'
printf '   it expires at %s\n' "$(header X-Cartwheel-Expires)"
request 304 --header "If-None-Match: $(header ETag)" "$endpoint$path"

echo '4. Two tabs change the session at the same time, starting from the same read.'
request 200 "$endpoint$path"
seen=$context
write "$endpoint$path" application/json '{"user":"anna","theme":"dark"}' "$seen"
write "$there$path" application/json '{"user":"anna","page":7}' "$seen"

echo '5. Neither change is lost. The server merges the fields of both, as the receipt shows.'
request 200 "$endpoint$path"
expect '{"page":7,"theme":"dark","user":"anna"}'
printf '   %s\n' "$(header X-Cartwheel-Receipt)"
[[ $(header X-Cartwheel-Receipt) == *resolved=json_merge* ]] || fail 'the receipt does not say that siblings were resolved'

echo '6. The next write sends the context of that read, and replaces both siblings.'
write "$there$path" application/json '{"page":8,"theme":"dark","user":"anna"}' "$context"
request 200 "$endpoint$path?resolve=siblings"
expect '{"page":8,"theme":"dark","user":"anna"}'

echo '7. End the session. The delete sends the context of the last read, so it removes all earlier writes.'
request 204 --request DELETE --header "X-Cartwheel-Context: ${context:?}" "$endpoint$path"
request 404 "$there$path"

echo 'Deleted the session.'
