# `make` builds, lints and tests Posthouse. `make help` lists all targets.
#
# Tests are selected by package and by name prefix:
#   the packages in STORIES   nodes in virtual time   make stories
#   TestIntegration…          slow tests              make integration
#   TestPart…                 third-party programs    make parts, make heavy-parts
#   TestUpgrade               the latest release      make upgrade
#   TestImageFormsAMesh       the VM image            make images
#   TestReleaseForBoth…       the arm64 package       make arm64
#   all others                                        make test
#
# .ci/groups.toml divides all but the last into the core of CI and the groups that make check runs.
SHELL := /bin/bash
GO    ?= go
VERSION ?= $(shell packaging/version 2>/dev/null)
LDFLAGS := -s -w -X main.version=$(VERSION)
# The same settings for every build and test, so that each package is compiled once. The linker would drop the debug information.
export GOFLAGS += -trimpath -gcflags=all=-dwarf=false
export CGO_ENABLED := 0
export GO
# More flags for go test, such as -count=1 to ignore cached results.
TESTFLAGS ?=
GOTEST = .ci/gotest $@
CHECKS = $(GO) run ./simtest/checks
# The seed of property tests and random faults; 0 picks a new one.
export RAPID_SEED ?= 1

# Tests that need more than Go, and those together with the slow ones.
UPGRADE = ^TestUpgrade$$
ARM64 = ^TestReleaseForBothArchitectures$$
EXTERNAL = ^TestPart[A-Z]|$(UPGRADE)|^TestImageFormsAMesh$$|$(ARM64)
NOT_QUICK = ^TestIntegration|$(EXTERNAL)
# packages-with lists the packages that have a test whose name starts with $(1).
packages-with = $$(grep -rl --include='*_test.go' '^func $(1)' -- */ | sed 's|^|./|; s|/[^/]*$$||' | sort -u)

.PHONY: all build install uninstall demo quick quick-race test integration stress stories parts heavy-parts due check check-all images arm64 upgrade fresh prove \
	freeze check-release proof sim sim-scenarios posthouse-sim release-gate race fuzz lint lint-sizes lint-format lint-vet lint-staticcheck lint-shell lint-js bench bench-engines compare docs help clean go deb apt vm release

all: build lint test ## build, lint and test

build quick quick-race test integration stress stories parts heavy-parts due check check-all images arm64 upgrade fresh prove \
	freeze check-release proof posthouse-sim release-gate race fuzz lint-format lint-vet lint-staticcheck bench bench-engines compare deb release: go

go: # check the Go version, and install Go if it is missing
	@GO=$(GO) .ci/go

build: ## build the static binary bin/posthouse
	$(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/posthouse ./cmd/posthouse

PREFIX ?= /usr/local
INSTALLED = $(DESTDIR)$(PREFIX)/bin/posthouse
# After make build, sudo make install copies that user's program, instead of compiling everything again as root.
# posthouse-extract and posthouse-screen are left out, because only the package's systemd units run them.
install: $(shell [ -e bin/posthouse ] && [ ! -O bin/posthouse ] || echo build) ## install the program as PREFIX/bin/posthouse, below DESTDIR
	install -D -m 755 bin/posthouse "$(INSTALLED)"

uninstall: ## remove the program that make install installed
	rm -f "$(INSTALLED)"

demo: build ## run a demo company with three offices, and a guide for the browser; Ctrl-C stops it
	@bin/posthouse demo up --guide

# The slowest package comes first.
ENGINES = ./transport/link ./mailstore/... ./mesh/... ./transport/...

quick: ## run the engines' short tests
	$(GO) test -short -skip '$(NOT_QUICK)' $(TESTFLAGS) $(ENGINES)

quick-race: ## run the engines' short tests under the race detector
	@.ci/tools race
	CGO_ENABLED=1 $(GOTEST) -race -short -skip '$(EXTERNAL)' -timeout 30m $(TESTFLAGS) -- $(ENGINES)

STORIES = ./simtest ./simtest/capacity ./simtest/command
# The slowest packages come first, so that they do not run alone at the end.
TESTS = $$($(GO) list ./simtest/processes ./appliance/admin/cli ./mesh/election ./mailstore/log ./mailstore ./... | \
	grep -vxF "$$($(GO) list $(STORIES))")

# A go command keeps a second copy of all that it compiles until it ends, so building first needs less disk space.
# -parallel limits the space too, because each test on real processes starts three offices.
test: ## run unit tests and the main job on real processes; needs only Go
	@.ci/space
	$(GO) build ./...
	$(GOTEST) -p 3 -parallel 2 -skip '$(NOT_QUICK)' -timeout 30m $(TESTFLAGS) -- $(TESTS)

integration: ## run the slow tests: more on real processes, command-line scripts and exhaustive crash tests; needs only Go
	$(GOTEST) -p 3 -parallel 4 -run '^TestIntegration' -timeout 30m $(TESTFLAGS) -- \
	  ./simtest/processes $(call packages-with,TestIntegration)

COUNT ?= 20
stress: ## repeat the tests of the packages changed since BASE, or of PACKAGES, COUNT times under the race detector
	@.ci/tools race
	packages="$(or $(PACKAGES),$$(.ci/changed $(BASE)))" && \
	  CGO_ENABLED=1 $(GOTEST) -race -count=$(COUNT) -skip '$(EXTERNAL)' -timeout 4h $(TESTFLAGS) -- $$packages

stories: ## run whole nodes in virtual time, including a short version of every built-in scenario
	$(GOTEST) -timeout 45m $(TESTFLAGS) -- $(STORIES)

HEAVY_PARTS = mozilla webkit routers package customer
PARTS = ./simtest/processes ./appliance/webapp/webmail $(call packages-with,TestPart[A-Z])

parts: ## run tests with Chromium, other third-party programs and real disks (as root; installs the programs)
	@.ci/tools parts
	$(GOTEST) -p 3 -parallel 3 -run '^TestPart[A-Z]' -skip "$$($(CHECKS) tests $(HEAVY_PARTS) images)" -timeout 60m $(TESTFLAGS) -- $(PARTS)

heavy-parts: ## run the tests with Thunderbird, Firefox, WebKit, NAT routers and the package (as root; installs the programs)
	@.ci/tools parts tbsync webkit
	$(GOTEST) -p 3 -parallel 3 -run "$$($(CHECKS) tests $(HEAVY_PARTS))" -timeout 60m $(TESTFLAGS) -- $(PARTS)

upgrade: ## test a rolling update from the latest release, and a rollback of one office
	$(GOTEST) -count=1 -parallel 6 -run '$(UPGRADE)' -timeout 30m -- ./simtest/processes

due: ## list the groups of tests whose folders have changed since their last pass
	@$(CHECKS) due

check: ## run the due groups, or those in GROUP, and record their passes in .ci/passed (as root)
	@$(CHECKS) run $(GROUP)

check-all: ## run .ci/run, then every group except those that run only for a release (as root)
	.ci/run
	@$(CHECKS) all

freeze: ## after the last feature of a release: require a new pass of every group, and record new seeds for make proof
	@$(CHECKS) freeze

check-release: ## run the groups that the frozen release still needs (hours; as root)
	@$(CHECKS) release

proof: ## run this group: 190 new seeds, the mutations, every fuzz target and the tests that need PROVE=full (as root)
images: ## run this group: boot the VM image and update offices with apt (as root)
arm64: ## run this group: install the arm64 package from a release under qemu-user, and update an amd64 office from it (as root)
fresh: ## run this group: make demo, make test and the package as a newcomer on a bare Debian 12 and 13 (as root)
proof images arm64 fresh:
	@$(CHECKS) run $@

prove: ## run every power cut, bit flip and kill test on real processes (over an hour; as root)
	@.ci/tools parts samba
	PROVE=full $(GO) test -count=1 -v -timeout 60m ./simtest/capacity
	PROVE=full RAPID_SEED=0 $(GO) test -count=1 -v -timeout 180m ./simtest/processes

MINUTES ?= 10
# Lower seeds keep their recorded plans, which have fewer kinds of faults and load.
FROM    ?= 10000
sim: posthouse-sim ## simulate random faults and load for MINUTES from seed FROM, then all features, failovers, and outages of up to 8 days
	@bin/posthouse-sim random --minutes $(MINUTES) --seed $(FROM) --length 2h
	@bin/posthouse-sim random --seeds 20 --seed 100000000
	@bin/posthouse-sim random --seeds 20 --seed 300000000
	@bin/posthouse-sim random --seeds 20 --seed 400000000
	@bin/posthouse-sim random --seeds 20 --seed 500000000
	@bin/posthouse-sim random --seeds 20 --seed 600000000
	@bin/posthouse-sim random --seeds 10 --seed $(FROM) --with failover
	@bin/posthouse-sim run a-week-away

sim-scenarios: posthouse-sim ## simulate every built-in scenario at full length (over an hour)
	@set -e; for s in simtest/scenario/shipped/*.toml; do bin/posthouse-sim run $$s; done

posthouse-sim: ## build the simulator bin/posthouse-sim (see docs/simulator.md)
	$(GO) test -c -o bin/posthouse-sim ./simtest/command

race: ## run the tests under the race detector
	@.ci/tools race
	CGO_ENABLED=1 $(GO) test -race -skip '^TestImageFormsAMesh$$|$(ARM64)' -timeout 60m $$($(GO) list ./... | grep -v simtest/processes) # its nodes run as separate processes

FUZZTIME ?= 30s
fuzz: ## run the property tests with random seeds, then every fuzz target for FUZZTIME
	RAPID_SEED=0 $(GOTEST) -count=1 -skip '$(EXTERNAL)' -timeout 30m -- \
	  $$($(GO) list -test -f '{{.ImportPath}} {{.Deps}}' ./... | sed -n 's|^\([^ ]*\)\.test .*pgregory.net/rapid.*|\1|p')
	.ci/fuzz $(FUZZTIME)

docs: go ## regenerate the command, configuration and API references
	POSTHOUSE_UPDATE_DOCS=1 $(GO) test -count=1 -run '^TestReferenceIsCurrent$$' ./appliance/admin/cli ./appliance/core/config ./appliance/core/api ./appliance

lint: lint-sizes lint-format lint-vet lint-staticcheck lint-shell lint-js ## check file sizes and formatting; run go vet, staticcheck, ShellCheck, ESLint and tsc

lint-sizes:
	@.ci/sizes

lint-format:
	@! git ls-files '*.go' '*.css' | xargs grep -nP '^.{141,}$$' | cut -c1-200 | grep . || { echo 'Lines must not exceed 140 characters.'; exit 1; }
	@! git ls-files '*.css' | xargs grep -nP '\}.*\{' | grep . || { echo 'Put each CSS rule on its own line.'; exit 1; }
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { echo 'Run gofmt -w on these files:'; gofmt -l $$(git ls-files '*.go'); exit 1; }

lint-vet:
	$(GO) vet ./...

lint-staticcheck:
	$(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...

lint-shell:
	@.ci/tools lint
	shellcheck --severity=warning $$(git grep -lE '^#!(/bin/sh|/usr/bin/env bash)' -- . ':!*.go' ':!*.md')

lint-js:
	.ci/lint-js

bench: ## benchmark real nodes on this machine (allow up to an hour)
	$(GO) test -run '^$$' -bench . -benchtime 1x -timeout 60m ./simtest/bench

bench-engines: ## benchmark each engine separately
	$(GO) test -run '^$$' -bench . -benchmem $$($(GO) list ./... | grep -v simtest/bench)

compare: build ## measure Posthouse against Debian 13's Postfix and Dovecot (as root; ARGS=--help lists the options)
	$(GO) build -o bin/posthouse-compare ./simtest/compare
	@bin/posthouse-compare $(ARGS)

deb: ## build the packages posthouse and posthouse-sim, and an update file, in dist (SIMULATOR=no omits the simulator)
	@packaging/deb
	@packaging/update-file $(or $(ARCHITECTURE),amd64)

# Only a numbered release has to pass the gate. It is not in packaging/release, because the group arm64 calls that.
release-gate:
	@$(if $(filter file,$(origin VERSION)),true,$(CHECKS) gate)

release: release-gate ## build the packages for amd64 and arm64, the update file, VM image and repository in dist/release (as root; URL is optional)
	@packaging/release

apt: deb ## build dist/apt, a signed update repository of the packages in dist
	@packaging/apt

vm: deb ## build the VM image in dist, as qcow2, OVA and VHDX (as root)
	@packaging/vm

clean: ## remove build output
	rm -rf bin dist

help: ## show this list
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-13s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
