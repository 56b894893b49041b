# Settings and functions that the scripts in this directory share.

: "${RELEASE_FLAGS:?run this script through make, which also applies the Badger patches}"

# Compiling takes longer than most checks, so everything except the race detector uses the flags of the released binary.
export CGO_ENABLED=0
# Compilers, analyzers and tests run faster if they collect garbage less often.
export GOGC=400

# These tools are separate modules, so that the main module does not require the clients of other stores, or apidiff. They do not
# use Badger, so their commands run with an empty GOFLAGS.
compare_module=internal/devtools/compare
apicompat_module=internal/devtools/apicompat

# The tests below this directory start the binary, Node.js or Python, and depend on real time.
e2e=internal/testkit/e2e

# "make test" leaves these directories to "make check". Some of the tools start, pause and kill child processes in real
# time. The others test only development tools, or take long to compile or to run.
only_in_check='internal/tools/(chaos|check|devcluster|recordfile)|internal/cli/([a-z]+cmd|connect)$'
only_in_check+='|devtools/|testkit/(formattest|memnet|nodebench|sizebench|scale|slowlinks|sim/regressions)'
only_in_check+='|(rebalance|coverage|feed|ageing|batch)/clustertest'

# The packages that take longest start first, so that the others can use the cores meanwhile.
slowest_first='./storage ./node ./internal/data/keyops/clustertest ./internal/testkit/sim ./internal/data/claims/clustertest ./quorum/clustertest'

# This flag adds the tests that drive Chromium.
with_browser=-tags=nethttpomithttp2,browser

step=$PWD/.ci/step

# go_test NAME ARG...: runs go test in the directory $module, prints a summary, and writes the details to test-results/NAME.log.
# If EXPECTED_SKIPS names a file, each skip that the file does not list is a failure.
# Many tests wait for other processes or for the disk, so more of them run at once than a small machine has cores.
go_test() {
	go test -C "${module:-.}" $RELEASE_FLAGS -json -vet=off -count=1 -p 4 -parallel 4 -timeout "$TEST_TIMEOUT" "${@:2}" |
		CGO_ENABLED=0 go run $RELEASE_FLAGS ./internal/devtools/testreport -log "test-results/$1.log" -expected-skips "${EXPECTED_SKIPS:-}"
}

# race_test NAME ARG...: is go_test with the race detector, which needs a C compiler.
# One processor needs less CPU time, and the detector still finds unsynchronized accesses.
race_test() { CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 go_test "$1" -race -trimpath=false -tags=browser -cpu 1 "${@:2}"; }

# packages_except PATTERN: prints the packages whose paths do not match the regular expression.
packages_except() { go list ./... | grep -vE "$1"; }

# run_checks ALL [NAME...]: calls the function check_NAME for each name, or for each word of ALL, and
# prints its duration. The first failure ends the script.
run_checks() {
	local all=$1 name start
	shift

	for name in "$@"; do
		[[ " $all " == *" $name "* ]] || { echo "there is no check $name; the checks are: $all" >&2; exit 2; }
	done

	for name in ${@:-$all}; do
		echo "== check $name"
		start=$SECONDS
		"check_$name"
		echo "   check $name: $((SECONDS - start)) s"
	done
}
