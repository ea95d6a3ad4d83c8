# Contributors and CI use the same targets. "make help" lists them.
SHELL       := /bin/bash
GO          ?= go
PREFIX      ?= /usr/local
FUZZTIME    ?= 60s
STATICCHECK := $(GO) tool -modfile=tools/go.mod staticcheck
# SHORT=1 selects the short form of race, cluster-test and repair-test.
SHORTEN      = $(if $(SHORT),GOFLAGS="$$($(GO) env GOFLAGS) -short")

.PHONY: kafka-diff kafka-diff-short kafka-diff-mutants
.PHONY: help docs install static package package-test quick ecosystem ecosystem-short upgrade-test
.PHONY: build test race check fmt vet lint generated tidy sim metasim sim-transactions sim-mutants fuzz cluster-test repair-test chaos chaos-mixed chaos-long clients bench clean

# Without cgo, as in the packages: see cmd/vtopd/timerslack_linux.go.
build: ## build bin/vtopd and bin/vtopctl
	CGO_ENABLED=0 $(GO) build -o bin/ ./cmd/vtopd ./cmd/vtopctl

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# install builds only if the binaries are missing, so that "make && sudo make install" does not need Go as root.
install: ## copy the binaries from "make build" to PREFIX/bin (default /usr/local/bin)
	@[ -x bin/vtopd ] && [ -x bin/vtopctl ] || $(MAKE) build
	mkdir -p "$(DESTDIR)$(PREFIX)/bin"
	install -m 0755 bin/vtopd bin/vtopctl "$(DESTDIR)$(PREFIX)/bin"

# The empty directory becomes the data directory of the container image, which has no mkdir.
static: ## build static binaries in bin/static, for packages and the Containerfile
	mkdir -p bin/static/data
	CGO_ENABLED=0 $(GO) build -ldflags '-s -w' -o bin/static/ ./cmd/vtopd ./cmd/vtopctl

package: static ## build a deb and an rpm in bin/package
	./packaging/build.sh

package-test: package ## lint, install, run and remove the packages in a sandbox (Debian, root)
	./packaging/test.sh

quick: fmt vet tidy ## run before every commit: format, vet and the short tests (needs only Go, no root)
	@./tools/test.sh -short -timeout 20m

test: ## run the unit, property and protocol tests of all packages (no root, loopback only)
	@./tools/test.sh -timeout 20m

# The rules of format 1 and the checks of wording are left out: they start no goroutine, and are slow under the detector.
# The short form also leaves out the other pure packages, and the tests that spend their time in one goroutine.
NO_RACE       = internal/format1
NO_RACE_TESTS = Words_
ifdef SHORT
NO_RACE       := $(NO_RACE)|vtop|acl|batch|input|migrate|protocol|placement|compact|manifest|cmd/vtopctl|test/.*
NO_RACE_TESTS := $(NO_RACE_TESTS)|CrashSweep_|Hostile_|HostileLogin_Ten|RepeatedElements_|FetchEncoder_|State_|Commands_
endif

race: ## run the short tests with the race detector
	CGO_ENABLED=1 $(GO) test -race -short -skip '^Test($(NO_RACE_TESTS))' -timeout 30m \
	$$($(GO) list ./... | grep -vE '/($(NO_RACE))$$')

check: fmt vet lint generated tidy ## check format, vet, lint, generated files and go.mod (needs protoc)

fmt:
	@out=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$out" ]; then echo "gofmt needed:"; echo "$$out"; exit 1; fi

vet:
	$(GO) vet -tags cluster ./...

lint:
	GOGC=400 $(STATICCHECK) -tags cluster ./...

generated:
	./tools/generate.sh --check

# One package at a time, because several write to the same page.
docs: ## regenerate the tables in the docs, and the sample configuration
	VTOP_UPDATE_DOCS=1 $(GO) test -count=1 -p 1 -run '^TestDocs_|^TestRoutes_RolesAreAsDocumented$$' \
		. ./cluster/inspect/... ./cmd/vtopd ./kafka ./topicconfig
	$(GO) test -count=1 -run '^TestSample_IsUpToDate$$' ./cmd/vtopd -update
	$(GO) test -count=1 -tags cluster -run '^TestDocs_' ./test/kafkadiff -update

tidy:
	$(GO) mod tidy -diff

# The overlay makes the Go runtime deterministic, so that a seed repeats a run exactly. If the overlay does not match the
# installed Go version, the simulation uses the normal runtime.
sim: ## simulate clusters in virtual time: RUNS=1000, starting at SEED=1 (docs/internals/testing.md)
	@overlay=$$($(GO) run ./test/sim/overlay bin/sim) && overlay="-overlay $$overlay" || overlay=; \
	$(GO) test $$overlay -c -o bin/sim/sim.test ./test/sim && cd test/sim && \
	VTOP_SIM_SEED=$(or $(SEED),1) VTOP_SIM_RUNS=$(or $(RUNS),1000) VTOP_SIM_FRESH=1 GOMAXPROCS=1 GOGC=off GOMEMLIMIT=3GiB \
	../../bin/sim/sim.test -test.run '^$(or $(SIM_TEST),TestRuns)$$' -test.timeout 60m -test.v | grep -v '^=== '; \
	exit $${PIPESTATUS[0]}

sim-transactions: ## the same with transactions: RUNS=300, starting at SEED=1
	@$(MAKE) --no-print-directory sim SIM_TEST=TestTransactionRuns RUNS=$(or $(RUNS),300)

metasim: ## simulate the Raft group on disks that lose data: RUNS=250, starting at SEED=1
	VTOP_METASIM_SEED=$(or $(SEED),1) VTOP_METASIM_RUNS=$(or $(RUNS),250) GOMAXPROCS=1 \
	$(GO) test -count=1 -timeout 60m -v -run '^TestRuns$$' ./test/metasim

sim-mutants: ## insert known bugs and check that the simulation finds each one
	VTOP_SIM_MUTANTS=all $(GO) test -count=1 -timeout 60m -run AreFound -v ./test/sim/mutants

fuzz: ## fuzz every decoder for FUZZTIME=60s
	./tools/fuzz.sh $(FUZZTIME)

cluster-test: build ## test real processes, clients and disks; skipped tests print the reason
	$(SHORTEN) ./tools/cluster-test.sh ./test/bench ./test/cluster
	GOFLAGS="$$($(GO) env GOFLAGS) -run=^TestSame_|^TestGroups_CoordinatorKilled" ./tools/cluster-test.sh ./test/clients

repair-test: build ## test seal, repair, drain and healing with real processes
	$(SHORTEN) ./tools/cluster-test.sh ./test/repair

upgrade-test: build ## test stored data, upgrades and interfaces against every release (needs the Git history)
	./tools/cluster-test.sh ./test/upgrade ./test/compat

CHAOS = VTOP_BIN=$(CURDIR)/bin VTOP_CHAOS_SEED=$(SEED) VTOP_CHAOS_FAULTS=$(FAULTS) VTOP_CHAOS_MIXED=$(MIXED)

chaos: build ## inject every fault into clusters under load: SEED, RUNS=2, FAULTS=a,b, MIXED=1 (docs/internals/testing.md)
	$(CHAOS) VTOP_CHAOS_RUNS=$(or $(RUNS),2) $(GO) test -tags cluster -count=1 -timeout 90m -v ./test/chaos

chaos-mixed: build ## a short chaos run with half of the nodes on the latest release
	$(MAKE) -o build chaos RUNS=1 MIXED=1 FAULTS=kill-leader-of-both,kill-coordinator,power-one,wipe-disk,cut-raft-leader,flip-sealed

chaos-long: build ## repeat chaos on new clusters for MINUTES=60, starting at SEED
	$(CHAOS) VTOP_CHAOS_MINUTES=$(or $(MINUTES),60) $(GO) test -tags cluster -count=1 -timeout 0 -v -run '^TestChaos$$' ./test/chaos

clients: build ## test Kafka clients and write the results into the docs: PARTS="vtop secure paused old migrate tools franz kfake", also apache
	./tools/clients.sh $(PARTS)

kafka-diff: build ## compare vtop with Apache Kafka on generated scripts: RUNS=1000, starting at SEED=1 (needs Java and Maven)
	VTOP_BIN=$(CURDIR)/bin VTOP_DIFF_SEED=$(or $(SEED),1) VTOP_DIFF_RUNS=$(or $(RUNS),1000) \
	$(GO) test -tags cluster -count=1 -timeout 0 -v ./test/kafkadiff

kafka-diff-short: build ## the same with a few seeds
	./tools/cluster-test.sh ./test/kafkadiff

kafka-diff-mutants: ## insert known bugs and check that the comparison with Kafka finds each one
	VTOP_DIFF_MUTANTS=all $(GO) test -tags cluster -count=1 -timeout 60m -v -run AreFound ./test/kafkadiff

ecosystem: build ## test Kafka Streams, Connect, Flink and other programs, and write the results into the docs
	VTOP_BIN=$(CURDIR)/bin VTOP_ECOSYSTEM_DOC=$(CURDIR)/test/ecosystem/README.md \
	$(GO) test -tags cluster -count=1 -timeout 90m -v ./test/ecosystem; status=$$?; \
	VTOP_UPDATE_DOCS=1 $(GO) test -count=1 -run '^TestDocs_Clients$$' . && exit $$status

ecosystem-short: build ## test only Kafka Streams and Connect (needs Java and Maven)
	GOFLAGS="$$($(GO) env GOFLAGS) -short" ./tools/cluster-test.sh ./test/ecosystem

bench: build ## measure the figures of docs/performance.md on this machine
	$(GO) test -tags cluster -count=1 -run '^$$' -timeout 2h -bench . -benchtime 1x ./test/bench/...

clean: ## delete bin
	rm -rf bin
