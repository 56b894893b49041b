# Building and testing need only Go and bash. "make help" lists the targets, and .ci/ has the scripts behind them.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := build
.PHONY: help build run demo deps quick lint unit e2e test check test-long test-plain test-patches mutate sim bench bench-peers figures

# The version number, followed by the commit if this is a git checkout: 0.9.0+86371f3. Git's own abbreviation
# depends on the other objects in the clone, even with --abbrev=7, so the full hash is cut instead.
COMMIT = $(shell git describe --always --dirty --abbrev=40 --exclude '*' 2>/dev/null | sed -E 's/^(.{7})[0-9a-f]*/\1/')
VERSION ?= $(shell cat cmd/cartwheel/version.txt)$(addprefix +,$(COMMIT))
# HTTP/2 is left out because it would let requests bypass the connection limit. Debug symbols would be a quarter of the binary.
export RELEASE_FLAGS := -trimpath -tags=nethttpomithttp2 -gcflags=all=-dwarf=false
GOBUILD = CGO_ENABLED=0 go build $(RELEASE_FLAGS) -buildvcs=false -ldflags '-s -w -X main.version=$(VERSION)'
# The time after which the tests of a package are considered to hang.
export TEST_TIMEOUT ?= 40m

ifeq ($(MAKECMDGOALS),test)
$(info Compiling and running the tests. This takes a few minutes.)
endif

# Build everything with the Badger patches, whose flags do not work in a Go workspace. "sudo make install" must work without Go.
export GOWORK := off
ifneq ($(filter-out deps docs install uninstall,$(or $(MAKECMDGOALS),build)),)
export GOFLAGS := $(or $(shell .ci/goflags),$(error The Badger patches could not be applied; see the message above))
endif

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
build: ## build the static binary bin/cartwheel
	$(GOBUILD) -o bin/cartwheel ./cmd/cartwheel
	@$(LIST_LICENSES) bin/$(LICENSES)
run: build ## run a cluster of three nodes on this machine (ARGS='--data DIR')
	bin/cartwheel dev $(ARGS)
demo: build ## show quorums, gossip, hinted handoff, read repair and more on four temporary nodes; needs curl and jq
	@examples/quorum/demo.sh '$(or $(DEMO_BINARY),bin/cartwheel)'

deps: ## install the programs that some tests need (only as root, with apt-get)
	@.ci/packages
quick: ## run the short tests that your change can affect, in about a minute
	@.ci/test quick
lint: ## check formatting and modules, and run vet and staticcheck
	@.ci/lint
test: ## run the tests that cannot depend on real time; this needs only Go, and installs nothing
	@.ci/test all
unit: test
e2e: ## run all end-to-end tests, in their short form
	@.ci/test e2e
check: ## run lint, the race detector, all cases of the tests, and the main end-to-end tests (ONLY='lint race')
	@.ci/check $(ONLY)
test-long: TEST_TIMEOUT = 90m
test-long: $(if $(ONLY),,check) ## run every check that a release must pass, for hours (ONLY='fuzz histories' FUZZ_FOR=60s HISTORIES=4000)
	@.ci/long $(ONLY)
test-plain: ## run a plain "go test ./..." without the Badger patches (PLAIN_TIMEOUT=5m for each package)
	@.ci/long plain
mutate: ## list the small bugs in FILES='vclock/*.go' that no test notices; internal/devtools/mutate/README.md has the options
	@CGO_ENABLED=0 GOGC=400 go run $(RELEASE_FLAGS) ./internal/devtools/mutate -tests '$(TESTS)' -run '$(or $(value RUN),.)' \
		$(if $(BUDGET),-budget $(BUDGET)) $(if $(LONG),-long) $(if $(AGAIN),-again) $(FILES)
test-patches: ## check that the test of each Badger patch fails without that patch
	@.ci/long patches
sim: ## replay one simulated history (SEED=n), or run new ones (HISTORIES=n); WORKLOAD=linearizable runs only those keys
	@.ci/test sim

bench: build ## measure every R and W on three local nodes, in about 4 minutes (ARGS='--latency regions')
	@.ci/bench quorums $(ARGS)
bench-peers: build ## compare with etcd and Redis under the same load and failures (ARGS=--failures)
	@.ci/bench peers $(ARGS)
figures: build ## measure every figure of the manual, as root and in about 90 minutes (ONLY='peers jobs')
	@.ci/figures $(ONLY)

include deploy/install.mk
