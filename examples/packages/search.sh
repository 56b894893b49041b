#!/usr/bin/env bash
# Stores some fields of each package as JSON in the bucket "package-fields", declares three secondary
# indexes, and queries them. Run load.sh first. Both scripts read CARTWHEEL_ENDPOINT and CARTWHEEL.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
program=${CARTWHEEL:-$here/../../bin/cartwheel}
[[ -n ${CARTWHEEL:-} || -x $program ]] || program=cartwheel
if [[ ! -s $here/packages.ndjson ]]; then
	echo 'search.sh: packages.ndjson does not exist; run load.sh first' >&2
	exit 1
fi

python3 -B "$here/to_json_values.py" <"$here/packages.ndjson" | "$program" load --replace package-fields -
"$program" index add package-fields section_bin /section
"$program" index add package-fields depends_bin /depends
"$program" index add package-fields kib_int /kib

# show LABEL ARGUMENTS...: prints the number of hits of a query, and the first ten keys.
show() {
	"$program" query package-fields "${@:2}" |
		awk -v label="$1" 'NR <= 10 { keys = keys " " $0 } END { print label " (" NR "):" keys (NR > 10 ? " ..." : "") }'
}
show 'Shells' section_bin shells
show 'Packages that depend on libc6' depends_bin libc6
show 'Packages of 1 GiB or more' kib_int 1048576 999999999
