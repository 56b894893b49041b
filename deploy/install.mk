# The targets that bring Cartwheel to other machines. The Makefile includes them.

PREFIX ?= /usr/local
IMAGE ?= cartwheel:local
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || echo 1)

INSTALLED := bin/cartwheel
# Never all of deploy: people keep keys there.
MANUAL := README.md CHANGELOG.md LICENSE docs $(wildcard deploy/compose.yaml deploy/kubernetes/*.yaml deploy/prometheus/*.y*ml deploy/grafana/*.json)
TO = $(DESTDIR)$(PREFIX)
# A module of its own, whose tool runs on this machine whatever the packages are for.
PACKAGING := cd packaging && export GOFLAGS=-trimpath GOOS= GOARCH= CGO_ENABLED=0 &&

.PHONY: install uninstall package image vuln test-install

bin/cartwheel: $(wildcard go.mod go.sum *.go */*.go */*/*.go */*/*/*.go httpapi/*.yaml internal/ui/* internal/ui/*/*)
	$(MAKE) build

install: $(INSTALLED) ## install program, unit and manual (PREFIX=/usr/local, DESTDIR=)
	umask 022; mkdir -p "$(TO)"/{bin,lib/systemd/system,lib/sysusers.d,share/cartwheel,share/doc/cartwheel}
	install -m 755 $(INSTALLED) "$(TO)/bin/cartwheel"
	umask 022; sed 's|/usr/|$(PREFIX)/|' deploy/cartwheel.service >"$(TO)/lib/systemd/system/cartwheel.service"
	install -m 644 deploy/sysusers.conf "$(TO)/lib/sysusers.d/cartwheel.conf"
	install -m 644 deploy/cartwheel.yaml "$(TO)/share/cartwheel"
	tar -cf - $(MANUAL) | tar -xof - -C "$(TO)/share/doc/cartwheel"
	chmod -R u=rwX,go=rX "$(TO)/share/doc/cartwheel"

uninstall: ## remove what install has put there; data and configuration stay
	rm -f "$(TO)"/{bin/cartwheel,lib/systemd/system/cartwheel.service,lib/sysusers.d/cartwheel.conf}
	rm -rf "$(TO)/share/doc/cartwheel"
	@# Below PREFIX=~/.local this is also where people keep a program's data.
	rm -f "$(TO)/share/cartwheel/cartwheel.yaml"; rmdir "$(TO)/share/cartwheel" 2>/dev/null || true

package: ## archive, .deb, .rpm and checksums for Linux in dist/ (GOARCH=arm64)
	rm -rf dist/stage dist/cartwheel[-_]* dist/SHA256SUMS
	GOOS=linux $(GOBUILD) -o dist/stage/cartwheel ./cmd/cartwheel
	$(MAKE) -s install INSTALLED=dist/stage/cartwheel DESTDIR=dist/stage/archive PREFIX=/usr/local
	$(MAKE) -s install INSTALLED=dist/stage/cartwheel DESTDIR=dist/stage/package PREFIX=/usr
	arch=$$(go env GOARCH); $(PACKAGING) \
		go run $(RELEASED) . -version '$(VERSION)' -time $(SOURCE_DATE_EPOCH) -arch "$$arch" -stage ../dist/stage -out ../dist
	rm -rf dist/stage
	@cat dist/SHA256SUMS

image: ## an image with nothing but the program (IMAGE=cartwheel:local); needs Docker
	mkdir -p dist/image/empty
	GOOS=linux $(GOBUILD) -o dist/image/cartwheel ./cmd/cartwheel
	chmod 755 dist/image/cartwheel
	docker build --platform "linux/$$(go env GOARCH)" -f deploy/Dockerfile -t '$(IMAGE)' dist/image
	rm -rf dist/image

# This binary keeps its symbols. Without them govulncheck also blames code that is not linked.
vuln: ## look for known vulnerabilities in the program (VULNDB=URL of another database)
	CGO_ENABLED=0 go build $(RELEASED) -buildvcs=false -ldflags -w -o bin/cartwheel-symbols ./cmd/cartwheel
	@.ci/vuln bin/cartwheel-symbols

# Apart from "make test", since nfpm and the types of Kubernetes take minutes to compile.
test-install: ## make the packages twice; install, run and remove each in a private root; decode the manifests
	@.ci/packages rpm:rpm systemctl:systemd ip:iproute2 curl:curl
	$(PACKAGING) go mod tidy -diff && go test $(RELEASED) -vet=off -count=1 .
	CARTWHEEL_E2E_PACKAGES=1 CGO_ENABLED=0 go test $(RELEASED) -vet=off -count=1 -timeout $(TEST_TIMEOUT) -v -run '^TestInstall' ./internal/e2e/install
