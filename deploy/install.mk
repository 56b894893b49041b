# Targets for installing and packaging Cartwheel. The Makefile includes this file.

PREFIX ?= /usr/local
IMAGE ?= cartwheel:local
# Podman builds the image if it is installed and no Docker engine responds.
ENGINE ?= $(shell if command -v podman >/dev/null && ! docker info >/dev/null 2>&1; then echo podman; else echo docker; fi)
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || echo 1)

INSTALLED := bin/cartwheel
# Each build writes this file next to the binary, so that "make install" does not need Go.
LICENSES := THIRD-PARTY-LICENSES.txt
LIST_LICENSES = CGO_ENABLED=0 packaging/licenses.sh
CHECK_GO = packaging/check-go.sh "$$(go env GOVERSION)"
# The manual and every file that it links to. Files in deploy and examples are selected by pattern, because users keep
# private keys and downloaded data in those directories.
MANUAL := README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md LICENSE docs httpapi/openapi.yaml httpapi/openapi-v1.yaml \
	.ci/RELEASES.md internal/devtools/mutate/README.md internal/testkit/README.md internal/testkit/sim/README.md \
	$(sort internal/testkit/sim/doc.go internal/testkit/testdisk/doc.go \
		$(patsubst ../../%,%,$(shell grep -rhoE '\.\./\.\./[a-z/]+/doc\.go' docs))) \
	clients/python/README.md clients/js/README.md clients/js/src/api.d.ts \
	$(wildcard deploy/compose.yaml deploy/kubernetes/*.yaml deploy/kubernetes/cert-manager/*.yaml \
		deploy/prometheus/*.y*ml deploy/grafana/*.json) \
	$(wildcard $(foreach type,md sh go py js mjs,examples/*.$(type) examples/*/*.$(type)))
TO = $(DESTDIR)$(PREFIX)
# The packaging tool is a separate module. It is built for this machine, regardless of the packages' target platform.
PACKAGING := cd packaging && export GOFLAGS=-trimpath GOOS= GOARCH= CGO_ENABLED=0 &&

.PHONY: docs install uninstall package image vuln test-install

bin/cartwheel: $(wildcard go.mod go.sum cmd/cartwheel/version.txt *.go */*.go */*/*.go */*/*/*.go */*/*/*/*.go httpapi/*.yaml internal/server/ui/* internal/server/ui/*/*)
	$(MAKE) build

bin/$(LICENSES): | bin/cartwheel
	[[ -f $@ ]] || $(MAKE) build

docs: ## build the manual as a site with navigation and search, which works offline, in dist/site
	@rm -rf dist/site && .ci/docs dist/site $(MANUAL)

install: $(INSTALLED) $(dir $(INSTALLED))$(LICENSES) ## install the binary, the systemd unit and the manual (PREFIX=/usr/local, DESTDIR=)
	@# Remove the previous manual, whose pages may since have been renamed.
	rm -rf "$(TO)/share/doc/cartwheel"
	umask 022; mkdir -p "$(TO)"/{bin,lib/systemd/system,lib/sysusers.d,share/cartwheel,share/doc/cartwheel}
	install -m 755 $(INSTALLED) "$(TO)/bin/cartwheel"
	umask 022; sed 's|/usr/|$(PREFIX)/|' deploy/cartwheel.service >"$(TO)/lib/systemd/system/cartwheel.service"
	install -m 644 deploy/sysusers.conf "$(TO)/lib/sysusers.d/cartwheel.conf"
	install -m 644 deploy/cartwheel.yaml "$(TO)/share/cartwheel"
	tar -cf - $(MANUAL) | tar -xof - -C "$(TO)/share/doc/cartwheel"
	install -m 644 $(dir $(INSTALLED))$(LICENSES) "$(TO)/share/doc/cartwheel"
	chmod -R u=rwX,go=rX "$(TO)/share/doc/cartwheel"

uninstall: ## remove the installed files, but keep the data and the configuration
	rm -f "$(TO)"/{bin/cartwheel,lib/systemd/system/cartwheel.service,lib/sysusers.d/cartwheel.conf}
	rm -rf "$(TO)/share/doc/cartwheel"
	@# With PREFIX=~/.local, this directory may also hold the user's data, so remove it only if it is empty.
	rm -f "$(TO)/share/cartwheel/cartwheel.yaml"; rmdir "$(TO)/share/cartwheel" 2>/dev/null || true

package: ## build a Linux archive, a .deb, an .rpm, the client packages and checksums in dist/ (GOARCH=arm64)
	rm -rf dist/stage dist/cartwheel[-_]* dist/SHA256SUMS
	GOOS=linux $(GOBUILD) -o dist/stage/cartwheel ./cmd/cartwheel
	GOOS=linux $(LIST_LICENSES) dist/stage/$(LICENSES)
	$(MAKE) -s install INSTALLED=dist/stage/cartwheel DESTDIR=dist/stage/archive PREFIX=/usr/local
	$(MAKE) -s install INSTALLED=dist/stage/cartwheel DESTDIR=dist/stage/package PREFIX=/usr
	arch=$$(go env GOARCH); $(PACKAGING) \
		go run $(RELEASE_FLAGS) . -version '$(VERSION)' -time $(SOURCE_DATE_EPOCH) -arch "$$arch" -stage ../dist/stage -out ../dist
	GOOS= GOARCH= CGO_ENABLED=0 go run $(RELEASE_FLAGS) ./internal/devtools/clientpack -out dist >>dist/SHA256SUMS
	rm -rf dist/stage
	@cat dist/SHA256SUMS
	@$(CHECK_GO)

image: ## build a container image with Docker or Podman (IMAGE=cartwheel:local, ENGINE=podman)
	mkdir -p dist/image/{empty,licenses}
	GOOS=linux $(GOBUILD) -o dist/image/cartwheel ./cmd/cartwheel
	GOOS=linux $(LIST_LICENSES) dist/image/licenses/$(LICENSES)
	cp LICENSE dist/image/licenses
	chmod -R u=rwX,go=rX dist/image
	@# Podman's default image format has no health checks.
	BUILDAH_FORMAT=docker $(ENGINE) build --platform "linux/$$(go env GOARCH)" -f deploy/Dockerfile -t '$(IMAGE)' dist/image
	rm -rf dist/image
	@$(CHECK_GO)

# These binaries keep their symbols. Without them, govulncheck also reports code that is not linked in. It cannot match the
# patched copy of Badger to a release, so it also scans a plain build.
WITH_SYMBOLS = CGO_ENABLED=0 go build $(RELEASE_FLAGS) -buildvcs=false -ldflags -w
vuln: ## check the binary for known vulnerabilities (VULNDB=URL selects another database)
	$(WITH_SYMBOLS) -o bin/cartwheel-symbols ./cmd/cartwheel
	GOFLAGS= $(WITH_SYMBOLS) -o bin/cartwheel-unpatched ./cmd/cartwheel
	@trap 'rm -f bin/cartwheel-{symbols,unpatched}' EXIT; .ci/vuln bin/cartwheel-{symbols,unpatched}

# These tests are not part of "make test", because nfpm and the Kubernetes API types take minutes to compile.
test-install: ## test the packages, the systemd service and the container manifests (needs root)
	@.ci/packages rpm:rpm systemctl:systemd ip:iproute2 curl:curl
	$(PACKAGING) go mod tidy -diff && go test $(RELEASE_FLAGS) -vet=off -count=1 .
	CARTWHEEL_E2E_PACKAGES=1 CGO_ENABLED=0 \
		go test $(RELEASE_FLAGS) -vet=off -count=1 -timeout $(TEST_TIMEOUT) -v -run '^TestInstall' ./internal/testkit/e2e/install
