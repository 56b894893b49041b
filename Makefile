# Everything needs Go and bash only; "make help" lists the targets.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := build

# The version number, followed by the commit if this is a git checkout: 0.3.0+68e274e.
COMMIT = $(shell git describe --always --dirty --exclude '*' 2>/dev/null)
VERSION ?= $(shell cat cmd/cartwheel/version.txt)$(addprefix +,$(COMMIT))
PLATFORMS := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
HOST = $(shell go env GOOS)/$(shell go env GOARCH)

# The binary carries its own version, so the build works in a plain source tree too. It has no tables for debuggers, which
# would be a quarter of it; panics and profiles name functions all the same. Nor has it HTTP/2, which would carry requests past
# the limit on connections.
RELEASED := -trimpath -tags nethttpomithttp2
GOBUILD = CGO_ENABLED=0 go build $(RELEASED) -buildvcs=false -ldflags '-s -w -X main.version=$(VERSION)'

# How long the simulated cluster runs new histories, and how long each fuzz target.
CARTWHEEL_SIM_FOR ?= 30s
FUZZ_FOR ?= 60s
# Not empty: end-to-end tests in their long form, with the sizes that the goals name.
CARTWHEEL_E2E_LONG ?=
# A package that takes longer hangs, also on a slow machine that is busy with other things.
TEST_TIMEOUT ?= 40m
# Half of the default timeout of go test, so that a plain "go test ./..." also passes on a machine that is half as fast.
PLAIN_TIMEOUT ?= 5m

# The race detector needs a C compiler.
GOCC = $(shell go env CC)
RACE = $(if $(shell command -v $(firstword $(GOCC))),-race)

# Everything is compiled in two ways and no third, since compiling takes longer than the checks: what
# is checked and tested with the race detector, and what only runs as the released binary does.
CHECKED = CGO_ENABLED=$(if $(RACE),1,0)
RUN := CGO_ENABLED=0 go run $(RELEASED)
REPORT = $(RUN) ./internal/devtools/testreport

# Each test runs once, in one of the two ways. The race detector has nothing to watch in packages that start no goroutine
# or only drive other processes. It watches the clusters of ./node in the place of the simulated ones.
UNWATCHED := ./internal/testkit/e2e/faults ./internal/testkit/e2e/tools ./internal/testkit/e2e/... ./internal/testkit/sim ./ring ./paxos ./internal/cluster/plan \
	./internal/tools/recordfile ./internal/data/resolve ./internal/devtools/repocheck ./internal/tools/bench/pbs ./internal/tools/bench/report
# The packages that take longest come first, so that the others fill the other cores meanwhile.
WATCHED = ./node ./storage $$(go list ./... | grep -vxF "$$(go list $(UNWATCHED))")
HEAVY_TESTS := $(shell grep -rhA1 --include='*_test.go' '^//test:heavy' . | sed -n 's/^func \(Test[^(]*\).*/\1/p' | paste -sd '|' -)
HEAVY = ^($(HEAVY_TESTS))$$
WITH_HEAVY = $$(go list $(WATCHED) | sed 's/^cartwheel/./' | while read -r dir; do \
	grep -qsE '^func (Benchmark|($(HEAVY_TESTS))\()' "$$dir"/*_test.go && echo "$$dir"; done)

# Many tests wait for processes most of the time, hence more of them at once than there are cores.
TESTING = -vet=off -shuffle=on -count=1 -parallel 4 -timeout $(TEST_TIMEOUT) -json
PLAIN_TEST = CGO_ENABLED=0 go test $(RELEASED) $(TESTING)
RACE_TEST = $(CHECKED) GOGC=400 GORACE=atexit_sleep_ms=0 go test $(RACE) $(TESTING)
# Each benchmark has one round after the tests, so that none rots; its figures mean nothing. Said
# with -bench, go test would run one package after the other.
ONE_ROUND := -args -test.bench=. -test.benchtime=1x

# The long forms of the end-to-end tests measure throughput, so their packages must not run at the same time.
ONE_BY_ONE = $(if $(CARTWHEEL_E2E_LONG),-p 1)

# One package of each call of go test: if a call cannot even begin, the report misses it. Two calls have ./node.
WANTED := cartwheel/internal/testkit/e2e,cartwheel/node,cartwheel/node,cartwheel/internal/devtools/compare,cartwheel/internal/devtools/apicompat

# Compilers and checkers collect garbage less often if they may take more memory.
ROOMY := GOGC=400 GOMEMLIMIT=2GiB
STEP := .ci/step

# The comparison with other stores is a module of its own, so that this one does not need their clients. Nor does it
# need Badger, so nothing is mended there.
PEERS := cd internal/devtools/compare && GOFLAGS=
# The check of the Go API is also a module of its own, so that this module does not require apidiff.
APICOMPAT := cd internal/devtools/apicompat && GOFLAGS=

# Everything here is built and tested with the Badger patches: see internal/devtools/badgerpatch. Its flags do not work in a Go workspace.
export GOWORK := off
# Installing a finished build needs no Go, which sudo does not find.
ifneq ($(filter-out install uninstall,$(or $(MAKECMDGOALS),build)),)
# mend runs even if GOFLAGS already has its flags, because those may be outdated or belong to another source tree.
PATCH_FLAGS := $(shell GOWORK=off GOFLAGS= GOOS= GOARCH= go run ./internal/devtools/badgerpatch)
$(if $(PATCH_FLAGS),,$(error The Badger patches could not be applied; see the message above))
export GOFLAGS := $(strip $(filter-out -modfile=%,$(subst $(PATCH_FLAGS),,$(GOFLAGS))) $(PATCH_FLAGS))
endif

.PHONY: help build run test test-long test-plain test-patches bench bench-peers sim check fmt-check unit

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/cartwheel, static, with its version
	@mkdir -p bin
	$(GOBUILD) -o bin/cartwheel ./cmd/cartwheel
	@$(LIST_LICENSES) bin/$(LICENSES)

run: build ## build, then run a cluster of three nodes on this machine (ARGS='--data DIR' and so on)
	bin/cartwheel dev $(ARGS)

test: ## every check and test; ends with go test's summary
	@.ci/clean-tree $(MAKE) --no-print-directory check

test-long: ## test-plain, fuzzing for FUZZ_FOR each, the race detector on all unit tests, a million keys, 4,000 simulated histories
	@$(MAKE) --no-print-directory test-plain
	@$(STEP) fuzz .ci/fuzz $(FUZZ_FOR)
	@$(MAKE) --no-print-directory unit CARTWHEEL_SIM_FOR=10m CARTWHEEL_E2E_LONG=1 TEST_TIMEOUT=90m UNWATCHED=./internal/testkit/e2e/... HEAVY_TESTS=NoTest
	@$(MAKE) --no-print-directory sim HISTORIES=4000
	@$(MAKE) --no-print-directory test-patches
	@$(MAKE) --no-print-directory test-install

test-plain: ## a plain "go test ./...", without the Badger patches, with at most PLAIN_TIMEOUT for each package
	@.ci/packages
	@$(STEP) 'plain go test' env -u CARTWHEEL_E2E_LONG -u CARTWHEEL_SIM_FOR GOFLAGS= go test -count=1 -timeout $(PLAIN_TIMEOUT) ./...

test-patches: ## check that the test of each Badger patch fails without that patch
	CARTWHEEL_TEST_PATCHES=1 CGO_ENABLED=0 go test -count=1 -timeout $(TEST_TIMEOUT) -v -run '^TestEachPatchIsNeeded$$' ./internal/devtools/badgerpatch

bench: build ## every R and W on three nodes of this machine, about 4 minutes (ARGS='--latency regions')
	@mkdir -p bench-results
	@bin/cartwheel bench --local 3 --matrix all --clients 64 --warm-up 2s --for 15s --staleness-for 5s \
		--json bench-results/bench.json --report bench-results/bench.html --png bench-results/charts $(ARGS) | tee bench-results/bench.txt

bench-peers: build ## the same load on etcd and Redis, about 45 minutes (ARGS='--rounds 1')
	@.ci/packages etcd:etcd-server redis-server:redis-server
	@mkdir -p bench-results
	$(PEERS) CGO_ENABLED=0 go build $(RELEASED) -o ../../../bin/peers .
	bin/peers --cartwheel bin/cartwheel --json bench-results/peers.json --markdown bench-results/peers.md $(ARGS) | tee bench-results/peers.txt

sim: ## replay one simulated history (SEED=n), or run so many new ones (HISTORIES=n)
	@[[ -n '$(SEED)$(HISTORIES)' ]] || { echo 'make sim SEED=n: which seed?' >&2; exit 2; }
	CARTWHEEL_SIM_SEED='$(SEED)' CARTWHEEL_SIM_HISTORIES='$(HISTORIES)' \
		CGO_ENABLED=0 go test $(RELEASED) ./internal/testkit/sim -run TestHistories -count=1 -timeout 0 -v

# Cheap checks first. The tests come last, so that their summary ends the output.
check:
	@$(STEP) format $(MAKE) --no-print-directory fmt-check
	@$(STEP) tidy env GOFLAGS= go mod tidy -diff
	@$(PEERS) ../../../$(STEP) 'tidy, peers' go mod tidy -diff
	@$(APICOMPAT) ../../../$(STEP) 'tidy, apicompat' go mod tidy -diff
	@$(STEP) platforms env $(ROOMY) $(RUN) ./internal/devtools/platforms $(filter-out $(HOST),$(PLATFORMS))
	@$(STEP) vet env $(ROOMY) $(CHECKED) go vet $(RACE) ./...
	@$(PEERS) ../../../$(STEP) 'vet, peers' env $(ROOMY) $(CHECKED) go vet $(RACE) ./...
	@$(APICOMPAT) ../../../$(STEP) 'vet, apicompat' env $(ROOMY) $(CHECKED) go vet $(RACE) ./...
	@export $(ROOMY); staticcheck=$$(CGO_ENABLED=0 GOFLAGS=-trimpath go tool -n staticcheck); \
	$(STEP) staticcheck env $(CHECKED) PATH="$$PWD/.ci/mended:$$PATH" GOFLAGS="$$GOFLAGS $(RACE)" "$$staticcheck" ./...; \
	($(PEERS) ../../../$(STEP) 'staticcheck, peers' env $(CHECKED) GOFLAGS='$(RACE)' "$$staticcheck" ./...); \
	$(APICOMPAT) ../../../$(STEP) 'staticcheck, apicompat' env $(CHECKED) GOFLAGS='$(RACE)' "$$staticcheck" ./...
	@$(MAKE) --no-print-directory unit

fmt-check:
	@unformatted=$$(gofmt -l $(filter-out vendor/,$(wildcard */))) && \
	[[ -z $$unformatted ]] || { printf 'not formatted (gofmt -w FILE):\n%s\n' "$$unformatted" >&2; exit 1; }

# The report decides what a failure is: see its package document about the second round. Two calls of go test at once would
# both compile what they share, so that is built first. Tests that mostly wait run in the background, at the same time as the others.
unit:
	@.ci/packages
	@$(ROOMY) CGO_ENABLED=0 go build $(RELEASED) ./node
	@echo '== tests (unit, simulation for $(CARTWHEEL_SIM_FOR), end to end), each benchmark once'
	@$(if $(RACE),,echo 'the race detector is off: no C compiler, "$(GOCC)" is not in the PATH';) \
	export CARTWHEEL_SIM_FOR=$(CARTWHEEL_SIM_FOR) CARTWHEEL_E2E_LONG=$(CARTWHEEL_E2E_LONG) CARTWHEEL_MANY_KEYS=2000; \
	crashed=$$(mktemp) beside=$$(mktemp); trap 'rm -f "$$crashed" "$$beside"' EXIT; \
	{ { $(PLAIN_TEST) $(ONE_BY_ONE) $(UNWATCHED) $(ONE_ROUND) || true; \
		($(PEERS) $(RACE_TEST) ./...) || true; \
		($(APICOMPAT) $(PLAIN_TEST) ./...) || true; } >"$$beside" & \
	GOGC=400 $(PLAIN_TEST) -run '$(HEAVY)' $(WITH_HEAVY) $(ONE_ROUND) || true; \
	$(RACE_TEST) -skip '$(HEAVY)' $(WATCHED) || true; \
	wait; cat "$$beside"; } | $(REPORT) -crashed "$$crashed" -want '$(WANTED)'; \
	if [[ -s $$crashed ]]; then \
		$(RACE_TEST) -skip '$(HEAVY)' $$(cat "$$crashed") | $(REPORT); \
	fi

include deploy/install.mk
