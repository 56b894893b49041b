#!/usr/bin/env bash
# With local quorums, each of two data centres keeps working on its own, and reads its own writes.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/common.sh" --zones

step '1. Store a cart with each_quorum, which waits for two replicas in each zone.' \
	'n1, n3 and n5 are in the zone z1, and n2, n4 and n6 are in z2. A local read in z2 sees this write.'
call 204 -X PUT "$(url n1)$path?w=each_quorum" -H 'Content-Type: text/plain' -d milk
call 200 "$(url n2)$path?r=local_quorum&format=json"
expect '.value == "milk"'
seen=$(jq -r .context "$work/body")

step '2. Cut the zones apart. A request with each_quorum now fails, because it needs both zones.'
cut_links z1 z2
call 503 "$(url n1)$path?r=each_quorum&timeout=300"

step '3. Add bread in z1 with local_quorum. Another node of z1 reads the new value.'
call 204 -X PUT "$(url n1)$path?w=local_quorum&consistency=quorum" -H 'Content-Type: text/plain' -H "X-Cartwheel-Context: ${seen:?}" -d milk,bread
call 200 "$(url n3)$path?r=local_quorum&consistency=quorum&format=json"
expect '.value == "milk,bread"'

step '4. The zone z2 also serves requests, but its value is stale. A client there adds tea.'
call 200 "$(url n2)$path?r=local_quorum&consistency=quorum&format=json"
expect '.value == "milk"'
call 204 -X PUT "$(url n2)$path?w=local_quorum&consistency=quorum" -H 'Content-Type: text/plain' -H "X-Cartwheel-Context: ${seen:?}" -d milk,tea

step '5. Heal the partition. A read with each_quorum sees the local writes of both zones, as siblings.'
note '$ cartwheel chaos heal'
heal
await 'the owners respond' owners_respond
call 409 "$(url "$a")$path?r=each_quorum&format=json"
expect '([.siblings[].value] | sort) == ["milk,bread", "milk,tea"]'

step 'Result: both zones served local quorums during the partition, and neither write was lost.'
