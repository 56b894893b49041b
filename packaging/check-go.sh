#!/usr/bin/env bash
# check-go.sh VERSION: warns if the standard library of a Go release, such as go1.27.2, has known vulnerabilities. The check needs no
# network and never fails a build. Raise the numbers below when "make vuln" reports the standard library.
set -euo pipefail

if [[ ! $1 =~ ^go(1\.[0-9]+)(\.([0-9]+))? ]]; then
	echo "warning: $1 is not a release of Go; run \"make vuln\" to check its standard library" >&2
	exit
fi
series=${BASH_REMATCH[1]} patch=${BASH_REMATCH[3]:-0}
case $series in
1.27) fixed=3 ;;
*) fixed=0 ;;
esac
if ((patch < fixed)); then
	echo "warning: the standard library of $1 has known vulnerabilities, which \"make vuln\" lists; build with Go $series.$fixed or later" >&2
fi
