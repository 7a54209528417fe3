# Building and testing minikv needs only Go. `make help` lists the main targets.
# CI runs `make check` first.
SHELL    := /bin/sh
GO       ?= go
VERSION  ?= $(shell sh internal/buildinfo/version.sh)
COMMIT   ?= $(shell git rev-parse --short=12 HEAD 2>/dev/null || echo unknown)
LDFLAGS  := -s -w -X minikv/internal/buildinfo.Version=$(VERSION) -X minikv/internal/buildinfo.Commit=$(COMMIT)
# gRPC's tracing uses templates, which keep the linker from dropping unused methods.
TAGS     := -tags grpcnotrace
DATA     ?= ./data
FUZZTIME ?= 5s
BENCH    ?= .
PKGS     := ./...
# Builds, tests and scripts use the same flags, so that they share the build cache, and with
# -trimpath all clones do. To be faster, the compiler leaves out debug data that the linker would
# strip, and collects its garbage less often. -toolexec keeps that GOGC away from the servers.
export GOFLAGS ?= $(shell cat .ci/goflags)
# The binary is static. Checks and tests also disable cgo, so that they reuse its compiled packages.
export CGO_ENABLED := 0
# The tiers of tests are selected by build tags; see docs/testing.md. The first tier is every package
# with tests that need no tag, except the tools, which `make check` tests. The slowest start first.
LONGEST   = ./coordinator/meta ./volume/store ./e2e/s3 ./e2e/iam ./e2e/cluster ./e2e/simulator ./e2e/simulator/races ./e2e/storage ./e2e/replication ./e2e/migration
PACKAGES  = $(LONGEST) $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(PKGS) | \
	sed 's,^minikv,.,' | grep -v /internal/tools/ | grep -vxF $(addprefix -e ,$(LONGEST)))
E2E_FILES    = grep -rlx --include='*_test.go' --exclude-dir=node_modules '//go:build e2e' .
E2E_PACKAGES = $$($(E2E_FILES) | sed 's,/[^/]*$$,,' | sort -u)
# These packages have first-tier tests that the tag e2e hides, so the checks read them twice.
MIXED_PACKAGES = $$(grep -rlx --include='*_test.go' --exclude-dir=node_modules '//go:build !e2e' ./e2e | sed 's,/[^/]*$$,,' | sort -u)
TESTENV   = GO=$(GO) MINIKV_BIN=$(CURDIR)/bin/minikv
# Tests get the same random input in every run, unless MINIKV_TEST_SEED selects other input. Go's
# test cache does not see the seed of rapid's property tests, so it is not used then.
export RAPID_SEED ?= $(or $(MINIKV_TEST_SEED),1)
TESTFLAGS ?= $(if $(MINIKV_TEST_SEED),-count=1)

PREFIX   ?= /usr/local
# EPOCH is the time of the commit. Using it as the build time makes the output reproducible.
EPOCH    ?= $(or $(shell git log -1 --format=%ct 2>/dev/null),0)
TARGETS  ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
# The project's home page and the download URL of a release, for packages and the Homebrew formula.
HOMEPAGE ?= $(shell git config remote.origin.url | sed -En -e 's,^git@([^:]+):,https://\1/,' -e 's,^https://([^/@]*@)?(.*[^/])$$,https://\2,' -e 's,\.git$$,,' -e '/^https:/p')
RELEASE  ?= $(or $(and $(HOMEPAGE),$(HOMEPAGE)/releases/download/$(VERSION)),file://$(CURDIR)/bin/packages)

.PHONY: help run build binary image image-minio install uninstall manual packages shared test stress race check fmt vet staticcheck lint vulncheck flow arch generated bench microbench enginebench fuzz e2e proto docs console console-pictures clean

build: binary bin/share/man/man1/minikv.1 ## build the static binary bin/minikv, and its man pages in bin/share

binary:
	$(GO) build -trimpath $(TAGS) -ldflags '$(LDFLAGS)' -o bin/minikv ./cmd/minikv

# The images are files for `docker load`, and are built without Docker. PUSH=REPOSITORY also pushes
# the image to a registry.
ARCHS ?= amd64 arm64
IMAGE ?= minikv
image: ## build the container images, bin/minikv-image-ARCH.tar
	@for arch in $(ARCHS); do \
		GOARCH=$$arch GOOS=linux $(GO) build -trimpath $(TAGS) -ldflags '$(LDFLAGS)' -o bin/linux-$$arch/minikv ./cmd/minikv || exit 1; \
	done
	@$(GO) run ./deploy/image -image $(IMAGE) -out bin -push '$(PUSH)' -version '$(VERSION)' -commit '$(COMMIT)' -time $(EPOCH) \
		$(foreach a,$(ARCHS),$(a)=bin/linux-$(a)/minikv)

# This image includes Debian's busybox, bash and grep, which apt-get downloads.
image-minio: ## build the drop-in replacement for MinIO's image, bin/minikv-minio-image-ARCH.tar
	@deploy/image/shells bin/shells $(ARCHS)
	@$(MAKE) --no-print-directory image IMAGE=minikv-minio

run: binary ## run one process with all roles, and its data in ./data
	./bin/minikv serve --data $(DATA)

# `make install` rebuilds only if one of SOURCES has changed, so `make build && sudo make install`
# compiles nothing as root, who may not have Go.
SOURCES = $(shell find cmd coordinator gateway internal proto sigv4 volume -name '*.go' ! -name '*_test.go') go.mod $(wildcard $(shell git rev-parse --git-path logs/HEAD 2>/dev/null))
SHARE   = $(DESTDIR)$(PREFIX)/share
MANUAL  = $(SHARE)/man/man1 $(SHARE)/bash-completion/completions $(SHARE)/zsh/site-functions $(SHARE)/fish/vendor_completions.d
LIB     = $(DESTDIR)$(PREFIX)/lib
# The systemd unit is installed only on Linux, and only for the prefixes that systemd searches.
SERVICE = $(and $(filter /usr /usr/local,$(PREFIX)),$(filter Linux,$(shell uname)))
# The configuration file may contain secrets, so only root and the service can read it.
SETTINGS = $(DESTDIR)/etc/minikv/minikv.yaml

install: ours = [ -O . ] || { echo "$@ is missing, or older than the sources: its owner runs 'make build' first"; exit 1; }
install: bin/minikv bin/share/man/man1/minikv.1 ## install into PREFIX (default /usr/local), below DESTDIR
	install -d $(DESTDIR)$(PREFIX)/bin $(MANUAL)
	install -m 755 bin/minikv $(DESTDIR)$(PREFIX)/bin/minikv
	@for d in $(MANUAL); do install -m 644 bin/share$${d#$(SHARE)}/* $$d/ || exit 1; done
ifneq ($(SERVICE),)
	install -d $(LIB)/systemd/system $(LIB)/sysusers.d $(DESTDIR)/etc/minikv
	sed 's,/usr/bin/minikv,$(PREFIX)/bin/minikv,' deploy/minikv.service >$(LIB)/systemd/system/minikv.service
	chmod 644 $(LIB)/systemd/system/minikv.service
	install -m 644 deploy/sysusers.conf $(LIB)/sysusers.d/minikv.conf
	$(if $(DESTDIR),,-systemd-sysusers $(LIB)/sysusers.d/minikv.conf)
	[ -e $(SETTINGS) ] || install -m 640 $(if $(DESTDIR),,$$(getent group minikv >/dev/null && echo -g minikv)) deploy/minikv.yaml $(SETTINGS)
	$(if $(DESTDIR),,@echo "As a service: systemctl enable --now minikv")
endif

uninstall: ## remove the installed files, but keep the settings and the data
	rm -f $(DESTDIR)$(PREFIX)/bin/minikv $(LIB)/systemd/system/minikv.service $(LIB)/sysusers.d/minikv.conf
	rm -f $(SHARE)/man/man1/minikv.1 $(SHARE)/man/man1/minikv-*.1 $(SHARE)/bash-completion/completions/minikv
	rm -f $(SHARE)/zsh/site-functions/_minikv $(SHARE)/fish/vendor_completions.d/minikv.fish

manual: ## generate the man pages and shell completions in bin/share
	@rm -rf bin/share
	GOOS= GOARCH= SOURCE_DATE_EPOCH=$(EPOCH) $(GO) run $(TAGS) ./cmd/manual bin/share '$(VERSION)'

packages: manual ## build deb, rpm and tar.gz packages for TARGETS, the Homebrew formula and checksums in bin/packages
	SOURCE_DATE_EPOCH=$(EPOCH) $(GO) run ./internal/tools/release -version '$(VERSION)' -ldflags '$(LDFLAGS)' \
		-targets '$(TARGETS)' -home '$(HOMEPAGE)' -from '$(RELEASE)'

# The target shared compiles the common packages first, because two concurrent go commands would
# each compile them.
shared:
	@$(GO) build $(TAGS) ./cmd/minikv/command ./e2e/harness

# These tests allocate much short-lived memory, so a higher GOGC saves processor time.
test: shared binary bin/testreport ## run the unit tests, the simulation, and the tests of whole nodes in one process; needs only Go
	@$(TESTENV) GOGC=400 bin/testreport $(TAGS) -vet=off -timeout 20m $(TESTFLAGS) $(PACKAGES)

# Two packages run at a time, the slowest first. Those of E2E_ALONE depend on real time, so they run
# afterwards, without other servers beside them.
E2E_FIRST = $(addprefix ./e2e/,backup migration docs cli storage/damage storage/rebalance iam/ldap)
E2E_ALONE = ./e2e/storage/space ./e2e/cluster ./e2e/s3 ./e2e/faults ./internal/cluster/rpc ./internal/cluster/rpc/raftnet
E2E_OTHER = $$(printf '%s\n' $(E2E_PACKAGES) | grep -vxF $(addprefix -e ,$(E2E_FIRST) $(E2E_ALONE)))
# Tests without a tag are left to `make test`.
E2E_NAMES = $$($(E2E_FILES) | xargs sed -En 's/^func ((Test|Fuzz|Example)[A-Za-z0-9_]*).*/\1/p' | sort -u | paste -sd '|' -)
E2E_TEST  = $(TESTENV) bin/testreport $(TAGS),e2e -vet=off -count=1 -timeout 20m -run "^($(E2E_NAMES))\$$"
e2e: binary bin/testreport ## test the real binary, as one process and as clusters, with real clients
	@$(E2E_TEST) -p 2 -parallel 3 $(E2E_FIRST) $(E2E_OTHER); paired=$$?; \
	$(E2E_TEST) -p 1 -parallel 4 $(E2E_ALONE) && exit $$paired

bin/testreport: $(wildcard internal/tools/testreport/*.go)
	@$(GO) build -o $@ ./internal/tools/testreport

# The first run recompiles everything for the race detector, which takes as long as the tests. It
# covers the concurrent core, and the whole server through e2e/s3. Races depend on timing and not on
# the data, so property tests try a fifth of their cases (-short), and the tests of RACE_SKIP, which
# sweep large tables or fill disks, are left out. `make race RACE=` runs everything.
RACE ?= -short
RACE_CORE  = ./e2e/s3 ./gateway/payload ./coordinator/consensus ./volume/store ./coordinator ./internal/cluster/rpc ./internal/cluster/rpc/raftnet \
	./internal/cluster/rpc/coalesce ./internal/node/disks ./internal/cluster/metaclient ./gateway/objects ./gateway/server/httpserver
RACE_SKIP  = ABadSectorLosesNothingUnnoticed ChurnOnNearlyFullDisk CrashInALongGroup CrashScripted DefaultBallastSufficesAtEverySize \
	EncryptedMultipartUploads EveryFailedOperationKeepsAcknowledgedBlobs EverySubsetOfLostPieces FullDiskReclaimsDeletedInlineData \
	ListPartsHasAllPartsUnderTheNameMinIO LogScalesWithDiskAndLoad LogSurvivesPowerCutsAtEveryOperation \
	PowerCutsDuringAnInstallLeaveOneWholeState RetryingClientsDeleteEverythingOnAFullDisk SpaceScripts
RACE_SHORT = -skip "^Test($$(echo $(RACE_SKIP) | tr ' ' '|'))\$$" $(RACE_CORE)
race: binary bin/testreport ## test the concurrent core under the race detector; needs a C compiler
	@$(TESTENV) CGO_ENABLED=1 GOGC=400 bin/testreport -race $(RACE) -vet=off -timeout $(if $(RACE),40m,2h) $(TESTFLAGS) $(if $(RACE),$(RACE_SHORT),$(PACKAGES))

# BASE is the last commit that was pushed, or HEAD on a branch without an upstream.
BASE  ?= $(shell git merge-base HEAD '@{upstream}' 2>/dev/null || echo HEAD)
RUNS  ?= 20
STALL ?= 800ms
stress: binary ## repeat the tests that changed since BASE, or those that match TESTS, with new seeds and stalls
	@$(TESTENV) $(GO) run ./internal/tools/stress -base '$(BASE)' -run '$(value TESTS)' -runs '$(RUNS)' -stall '$(STALL)' \
		-seed '$(or $(MINIKV_TEST_SEED),0)'

check: fmt vet staticcheck lint flow arch generated ## run the static checks: gofmt, vet, linters, control flow, import rules and generated files

fmt:
	@out=$$(gofmt -l $$(git ls-files '*.go' | grep -v '^proto/metapb/')); \
	if [ -n "$$out" ]; then echo "gofmt would change:"; echo "$$out"; exit 1; fi

vet: shared
	$(GO) vet $(TAGS),e2e,long $(PKGS)
	$(GO) vet $(MIXED_PACKAGES)
	$(GO) vet -tags faults ./internal/vfs

staticcheck:
	$(GO) tool staticcheck $(TAGS),e2e,long $(PKGS)
	$(GO) tool staticcheck $(MIXED_PACKAGES)

LINT_VERSION = v2.16.0
LINTER = bin/tools/golangci-lint-$(LINT_VERSION)/golangci-lint
lint: $(LINTER)
	$(LINTER) run --build-tags grpcnotrace,e2e,long $(PKGS)
	$(LINTER) run $(MIXED_PACKAGES)

$(LINTER):
	GOBIN=$(CURDIR)/$(@D) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)

# This reads Go's vulnerability database from the network, so it is no part of `make check`.
vulncheck: ## check the binary's code, with this Go's standard library, for known vulnerabilities
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(TAGS) $(VULNFLAGS) ./cmd/minikv

flow:
	$(GO) run ./internal/tools/flowcheck $$($(GO) list $(PKGS) | grep -v ^minikv/e2e/)

arch: ## check the import rules and the style rules of e2e/arch
	$(GO) test ./e2e/arch

# The assembly is generated in a copy, because other builds may read the original meanwhile.
HASHLANES = internal/digest/hashlanes
generated: bin/testreport ## check that proto/metapb, the assembly of the hashes and the generated pages of docs/reference are current
	@copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && cp -R $(HASHLANES)/asmgen $(HASHLANES)/hashlanes.go "$$copy" && \
	$(GO) generate "$$copy/hashlanes.go" && cmp "$$copy/blocks_amd64.s" $(HASHLANES)/blocks_amd64.s || \
	{ echo "$(HASHLANES)/blocks_amd64.s is stale: run go generate there"; exit 1; }
	GO=$(GO) bin/testreport -vet=off ./internal/tools/... ./cmd/internal/reference

bench: binary bin/minikv-c69c506 ## benchmark clusters and single processes against a release and other servers; see docs/benchmarks.md
	$(GO) run ./e2e/bench $(BENCHFLAGS)

bin/minikv-c69c506: bin/minikv-%:
	rm -rf $@.src && mkdir -p $@.src && git archive $* | tar -xC $@.src
	cd $@.src && $(GO) build -trimpath -ldflags '-s -w -X minikv/internal/buildinfo.Version=$*' -o ../$(@F) ./cmd/minikv
	rm -rf $@.src

microbench: ## run the Go benchmarks that match BENCH
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem $(PKGS)

enginebench: ## benchmark the volume engine; MINIKV_BENCH_DIR selects the disk
	$(GO) test ./volume/store -run '^$$' -bench 'Put|Sequential|Get|CompactionUnderLoad' -benchtime 0.3s -timeout 20m
	$(GO) test ./volume/store -run '^$$' -bench Reopen -benchtime 20x
	$(GO) test ./volume/store -run '^$$' -bench Reopen -benchtime 20x -blobs 10000000 -timeout 20m
	$(GO) test ./volume/index -run '^$$' -bench Index/1M -benchtime 0.5s

fuzz: ## run every fuzz target for FUZZTIME
	@GO=$(GO) .ci/fuzz $(FUZZTIME)

proto: ## regenerate the Go code of proto/*.proto
	$(GO) run ./internal/tools/protogen

docs: ## regenerate the reference pages in docs/reference from the code
	$(GO) run ./cmd/internal/reference docs/reference

CONSOLE = gateway/api/console
console: ## bundle the web console's source into its committed dist directory; needs Node.js 26
	cd $(CONSOLE)/src && npm ci --no-audit --no-fund --loglevel=error && npm run --silent check && npm run --silent build

console-pictures: binary ## save screenshots of every console page in bin/pictures; needs Node.js 26 and Chromium
	cd e2e/console && npm ci --no-audit --no-fund --loglevel=error && PICTURES=$(CURDIR)/bin/pictures npx playwright test views

help: ## print this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "%-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

clean:
	rm -rf bin

.SECONDEXPANSION:
bin/minikv: $$(SOURCES)
	@$(ours)
	@$(MAKE) --no-print-directory binary
	@touch $@
bin/share/man/man1/minikv.1: $$(SOURCES)
	@$(ours)
	@$(MAKE) --no-print-directory manual
