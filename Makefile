# Contributors and CI use the same targets. "make help" lists them.
SHELL       := /bin/bash
GO          ?= go
PREFIX      ?= /usr/local
FUZZTIME    ?= 60s
STATICCHECK := $(GO) tool -modfile=tools/go.mod staticcheck
NATS_MODULE := test/bench/nats
# SHORT=1 selects the short form of race, cluster-test and repair-test.
SHORTEN      = $(if $(SHORT),-short)
# TESTFLAGS has more flags for go test, each as one word: TESTFLAGS="-count=1 -failfast".
TEST         = $(GO) run ./test/internal/runtests $(TESTFLAGS)
PROCESS_TEST = VTOP_BIN=$(or $(VTOP_BIN),$(CURDIR)/bin) $(TEST) -tags=cluster -count=1 -p=1 -timeout=30m
# Most parallel tests wait for timers, so more tests and packages run at a time than a small machine has processors.
UNIT_TEST    = $(TEST) -p=$$(($$(getconf _NPROCESSORS_ONLN) + 1)) -parallel=8 -timeout=20m
# The tests that call sweeptest.Size: "test" runs a sample of each, and "sweep-test" the complete form. A test that
# calls it and is missing here fails.
SWEEPS      := ^(TestCrashSweep|TestExplore_Exhaustive|TestExplore_Swarm|TestExplore_PromiseOrBarrier
SWEEPS      := $(SWEEPS)|TestState_InvariantsHoldOnLong|TestRuns|TestTransactionRuns|TestSilentRuns
SWEEPS      := $(SWEEPS)|TestTargets_AreReached|TestStoreSteps_|TestStart_Twenty
SWEEPS      := $(SWEEPS)|TestHostile_ManyElements|TestHostileLogin_TenThousand)

.PHONY: check-all style crash-test sweep-test smoke-test release-test cluster-disks cluster-failover cluster-features
.PHONY: kafka-diff kafka-diff-short kafka-diff-mutants bench-backups bench-quick bench-peers sim-backups sim-silent sim-operator store-test console-test
.PHONY: help docs site site-test install static package package-test quick ecosystem ecosystem-short upgrade-test bad-day
.PHONY: release artifact-test arm-test platforms import-test kube-test bench-queues examples-short examples-test
.PHONY: build test race check fmt vet lint generated tidy sim metasim sim-transactions sim-mutants fuzz cluster-test repair-test chaos chaos-queues chaos-mixed chaos-long clients bench clean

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

static: ## build static binaries for Linux in bin/static, for packages and the Containerfile
	./packaging/static.sh linux "$$($(GO) env GOARCH)" bin/static

release: ## build archives, packages, an OCI image, the chart and checksums for all platforms in bin/release (needs buildah)
	./packaging/release.sh

artifact-test: release ## run clusters from an archive and the image; lint the workflows and the compose file (root)
	./packaging/test-release.sh

package: static ## build a deb and an rpm in bin/package
	./packaging/build.sh

# The test upgrades packages, and only versions from Git have an order.
package-test: export GOFLAGS := $(shell $(GO) env GOFLAGS 2>/dev/null) -buildvcs=true
package-test: package ## lint, install, run and remove the packages in a sandbox (Debian, root)
	./packaging/test.sh

quick: fmt vet tidy ## run before every commit: format, vet and the short tests (needs only Go, no root)
	VTOP_SAMPLE='$(SWEEPS)' $(UNIT_TEST) -short ./...

test: ## run the tests of all packages, with a sample of each long sweep (no root, loopback only)
	VTOP_SAMPLE='$(SWEEPS)' $(UNIT_TEST) ./...

crash-test: ## crash the store at every write, sync and rename: the part of sweep-test that .ci/run has
	VTOP_SAMPLE= $(TEST) -timeout=20m -run='^TestCrashSweep' ./storage

# vtoptest runs last and alone. Its sixty nodes have real timeouts, which they miss if a sweep takes their processor.
sweep-test: ## run the complete form of the sweeps that "make test" samples
	VTOP_SAMPLE= $(TEST) -timeout=20m -run='$(SWEEPS)' \
		$$($(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | \
		awk '/ .*\/sweeptest/ && $$1 !~ /\/vtoptest$$/ { print $$1 }')
	VTOP_SAMPLE= $(TEST) -timeout=20m -run='$(SWEEPS)' ./vtoptest

style: ## advice on words, and on the lengths of lines and functions
	$(TEST) -tags=style -count=1 -run='^(TestWords_|TestLines_|TestFunctions_)' ./test/repo

check-all: ## the long suites that .ci/run leaves out, after those that have passed (root; ".ci/install all" installs their tools)
	@./tools/steps.sh --record bin/ci/check-all.passed \
		sweep-test "race SHORT=1" "sim RUNS=60" "sim-transactions RUNS=20" "sim-backups RUNS=20" "metasim RUNS=60" \
		"sim-silent RUNS=24" "sim-operator RUNS=20" \
		$(foreach suite,$(CLUSTER_SUITES) repair-test,"$(suite) SHORT=1") store-test console-test \
		import-test kube-test upgrade-test arm-test "chaos RUNS=1" chaos-mixed "chaos-mixed MIXED=0.2" "bad-day MINUTES=0" \
		package-test artifact-test ecosystem-short examples-test

# The rules of format 1 are left out: they start no goroutine, and are slow under the detector.
# The short form also leaves out the other pure packages, and the tests that spend their time in one goroutine.
NO_RACE = internal/format1
ifdef SHORT
NO_RACE       := $(NO_RACE)|vtop|acl|batch|input|migrate|protocol|placement|compact|manifest|cmd/vtopctl|test/.*
NO_RACE_TESTS := CrashSweep_|Hostile_|HostileLogin_Ten|RepeatedElements_|FetchEncoder_|State_|Commands_
endif

race: ## run the short tests with the race detector
	CGO_ENABLED=1 $(TEST) -race -short $(if $(SHORT),-skip='^Test($(NO_RACE_TESTS))') -timeout=30m \
	$$($(GO) list ./... | grep -vE '/($(NO_RACE))$$')

check: fmt vet lint generated tidy ## check format, vet, lint, generated files and go.mod (needs protoc)

fmt:
	@out=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$out" ]; then echo "gofmt needed:"; echo "$$out"; exit 1; fi

vet:
	$(GO) vet -tags cluster,style ./...
	$(GO) vet -C $(NATS_MODULE) -tags cluster ./...
	$(GO) vet -C tools ./...

# The programs and their unit tests. The suites in test/ need Linux.
platforms: ## type-check and vet the code for linux/arm64 and darwin/arm64
	packages=$$($(GO) list ./... | grep -v /test/) && for os in linux darwin; do \
		CGO_ENABLED=0 GOOS=$$os GOARCH=arm64 $(GO) vet $$packages || exit; done

lint:
	GOGC=400 $(STATICCHECK) -tags cluster,style ./...
	staticcheck=$$($(GO) tool -modfile=tools/go.mod -n staticcheck) && \
		(cd $(NATS_MODULE) && "$$staticcheck" -tags cluster ./...) && (cd tools && "$$staticcheck" ./...) && \
		CGO_ENABLED=0 GOOS=darwin GOARCH=arm64 "$$staticcheck" $(sort $(dir $(shell find . -name '*_darwin.go')))

generated:
	./tools/generate.sh --check

# One package at a time, because several write to the same page.
docs: ## regenerate the tables and the reference in the docs, the sample configuration, and the chart's schema and files
	VTOP_UPDATE_DOCS=1 $(GO) test -count=1 -p 1 -run '^TestDocs_' \
		./test/repo ./cluster/inspect/... ./cmd/vtopd ./cmd/vtopctl ./kafka ./topicconfig ./transport/adminapi
	$(GO) test -count=1 -run '^TestSample_IsUpToDate$$' ./cmd/vtopd -update
	$(GO) test -count=1 -tags cluster -run '^TestDocs_' ./test/kafkadiff -update

site: ## build the manual in bin/site, with navigation and search; fails on a broken link (needs Python and npm)
	./tools/site/build.sh

site-test: site ## lint the site's build, and test its diagrams and its search in Chromium, without a network
	./tools/site/build.sh lint
	$(PROCESS_TEST) ./test/internal/site

tidy:
	$(GO) mod tidy -diff
	$(GO) mod tidy -C $(NATS_MODULE) -diff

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

sim-backups: ## the same with transactions and a store that fails: RUNS=300, starting at SEED=1
	@$(MAKE) --no-print-directory sim SIM_TEST=TestBackupRuns RUNS=$(or $(RUNS),300)

sim-silent: ## the same with one slow disk or one-way cut, and a limit on the pauses of healthy ranges: RUNS=200
	@$(MAKE) --no-print-directory sim SIM_TEST=TestSilentRuns RUNS=$(or $(RUNS),200)

sim-operator: ## mix deletions, restores, recoveries and clones with clients: RUNS=100, starting at SEED=1
	VTOP_OPSIM_SEED=$(or $(SEED),1) VTOP_OPSIM_RUNS=$(or $(RUNS),100) \
	$(GO) test -count=1 -timeout 60m -v -run '^TestRuns$$' ./test/opsim | grep -v '^=== '; exit $${PIPESTATUS[0]}

metasim: ## simulate the Raft group on disks that lose data: RUNS=250, starting at SEED=1
	VTOP_METASIM_SEED=$(or $(SEED),1) VTOP_METASIM_RUNS=$(or $(RUNS),250) GOMAXPROCS=1 \
	$(GO) test -count=1 -timeout 60m -v -run '^TestRuns$$' ./test/metasim

sim-mutants: ## insert known bugs and check that the simulation finds each one
	VTOP_SIM_MUTANTS=all $(GO) test -count=1 -timeout 60m -run AreFound -v ./test/sim/mutants

fuzz: ## fuzz every decoder for FUZZTIME=60s
	./tools/fuzz.sh $(FUZZTIME)

smoke-test: build ## test the README's first steps, a killed leader, seal, repair, backups, the console, an import and the chart with real processes
	$(PROCESS_TEST) -run='^(TestDev_|TestSeal_Twice|TestRepair_LostNodeIsReplaced|TestBank_InADir|TestManual_TheCluster)' \
		./test/cluster ./test/repair ./test/backup
	$(PROCESS_TEST) -run='^TestConsole_TLSAndViewer' ./test/console
	$(PROCESS_TEST) -run='^TestClosed_' ./test/imports
	$(PROCESS_TEST) -run='^TestChart_' ./test/kube

# test/cluster is split by the names of its tests. cluster-features has all that the other two suites don't.
CLUSTER_SUITES = cluster-disks cluster-failover cluster-features
DISK_TESTS     = Disk|Damage|PowerCut|WriteBack|Wipe|Forgot|SetAside|LastCopy
FAILOVER_TESTS = Bootstrap|Delivery|Failover|Network|Pause|Silent|Stability|Drill|RemovedNode|Versions|StateHash

cluster-test: ## test real processes, clients and disks: the next three suites
	@./tools/steps.sh $(CLUSTER_SUITES)

cluster-disks: build ## test disks that are full, slow, damaged, emptied or restored
	$(PROCESS_TEST) $(SHORTEN) -run='^Test($(DISK_TESTS))_' ./test/cluster

cluster-failover: build ## test nodes that join, die, pause or are cut off
	$(PROCESS_TEST) $(SHORTEN) -run='^Test($(FAILOVER_TESTS))_' ./test/cluster
	$(PROCESS_TEST) -run='^TestGroups_CoordinatorKilled' ./test/clients

cluster-features: build ## test topics, groups, security, monitoring and the commands in the docs
	$(PROCESS_TEST) $(SHORTEN) -skip='^Test($(DISK_TESTS)|$(FAILOVER_TESTS))_' ./test/bench/... ./test/cluster
	$(PROCESS_TEST) -run='^TestSame_' ./test/clients

repair-test: build ## test seal, repair, drain and healing with real processes
	$(PROCESS_TEST) $(SHORTEN) ./test/repair

store-test: build ## test backups, restores and tiering with real processes and SeaweedFS, which it installs (needs micromamba)
	$(PROCESS_TEST) -timeout=45m ./test/backup

import-test: build ## test imports from Apache Kafka and from vtop (needs Java, Maven and Python)
	$(PROCESS_TEST) ./test/imports

# The launcher of cert-manager is checked here, because "make check" would have to compile Kubernetes's libraries.
kube-test: build ## test the Helm chart on a control plane of Kubernetes, which it installs (needs micromamba and root)
	$(PROCESS_TEST) -parallel=4 -timeout=45m ./test/kube
	staticcheck=$$($(GO) tool -modfile=tools/go.mod -n staticcheck) && cd test/kube/certmanager && \
		export CGO_ENABLED=0 && $(GO) vet . && "$$staticcheck" .

console-test: build ## test the console in Chromium, which it installs (Debian, root), against real nodes
	@command -v chromium-headless-shell chromium >/dev/null || .ci/install browser
	$(PROCESS_TEST) ./test/console

# Only the latest release is built. "make test" has the recordings of the earlier ones, and upgrade-test builds them too.
RELEASE_TESTS := TestCompat|TestGoldenFiles_|TestRecordings_|TestStored_AfterACleanStop|TestStored_Unfinished
RELEASE_TESTS := $(RELEASE_TESTS)|TestStored_BackupAndTiersOfARelease|TestStored_BackupAndTiersKeep

release-test: build ## compare the interfaces with the latest release, open its data, and restore the backups of every release
	$(PROCESS_TEST) -short -run='^($(RELEASE_TESTS))' ./test/compat ./test/upgrade
	$(PROCESS_TEST) -run='^TestStored_EveryVersion' ./test/backup

upgrade-test: build ## test stored data, upgrades and interfaces against every release (needs the Git history)
	$(PROCESS_TEST) -skip='^TestArm_' ./test/upgrade ./test/compat

arm-test: build ## run the Arm binaries in a cluster with amd64 nodes (needs qemu-user)
	$(PROCESS_TEST) -run='^TestArm_' ./test/upgrade

CHAOS = VTOP_BIN=$(CURDIR)/bin VTOP_CHAOS_SEED=$(SEED) VTOP_CHAOS_FAULTS=$(FAULTS) VTOP_CHAOS_MIXED=$(MIXED)

chaos: build ## inject every fault into clusters under load: SEED, RUNS=2, FAULTS=a,b, MIXED=1 (docs/internals/testing.md)
	$(CHAOS) VTOP_CHAOS_RUNS=$(or $(RUNS),2) $(GO) test -tags cluster -count=1 -timeout 90m -v ./test/chaos

chaos-queues: build ## inject faults while a share group works, and restore it: SEED, FAULTS=a,b
	VTOP_BIN=$(CURDIR)/bin VTOP_CHAOS_SEED=$(SEED) VTOP_CHAOS_QUEUE_FAULTS=$(FAULTS) \
	$(GO) test -tags cluster -count=1 -timeout 30m -v -run '^TestQueue' ./test/chaos

chaos-mixed: build ## a short chaos run with half of the nodes on the latest release, or on MIXED=0.2
	$(MAKE) -o build chaos RUNS=1 MIXED=$(or $(MIXED),1) FAULTS=kill-leader-of-both,kill-coordinator,power-one,wipe-disk,cut-raft-leader,flip-sealed,rolling-restart,kill-in-planned-move

chaos-long: build ## repeat chaos on new clusters for MINUTES=60, starting at SEED
	$(CHAOS) VTOP_CHAOS_MINUTES=$(or $(MINUTES),60) $(GO) test -tags cluster -count=1 -timeout 0 -v -run '^TestChaos$$' ./test/chaos

bad-day: build ## upgrade a secured cluster, and overlap faults under default clients: MINUTES=30, SEED=1 (docs/internals/testing.md)
	VTOP_BIN=$(CURDIR)/bin VTOP_BAD_DAY_SEED=$(SEED) VTOP_BAD_DAY_MINUTES=$(or $(MINUTES),30) \
	$(GO) test -tags cluster -count=1 -timeout 0 -v ./test/internal/badday

clients: build ## test Kafka clients and write the results into the docs: PARTS="vtop secure paused old migrate queue gaps tools franz kfake", also apache
	./tools/clients.sh $(PARTS)

kafka-diff: build ## compare vtop with Apache Kafka on generated scripts: RUNS=1000, starting at SEED=1 (needs Java and Maven)
	VTOP_BIN=$(CURDIR)/bin VTOP_DIFF_SEED=$(or $(SEED),1) VTOP_DIFF_RUNS=$(or $(RUNS),1000) \
	$(GO) test -tags cluster -count=1 -timeout 0 -v ./test/kafkadiff

kafka-diff-short: build ## the same with a few seeds
	$(PROCESS_TEST) ./test/kafkadiff

kafka-diff-mutants: ## insert known bugs and check that the comparison with Kafka finds each one
	VTOP_DIFF_MUTANTS=all $(GO) test -tags cluster -count=1 -timeout 60m -v -run AreFound ./test/kafkadiff

ecosystem: build ## test Kafka Streams, Connect, Flink and other programs, and write the results into the docs
	VTOP_BIN=$(CURDIR)/bin VTOP_ECOSYSTEM_DOC=$(CURDIR)/test/ecosystem/README.md \
	$(GO) test -tags cluster -count=1 -timeout 90m -v ./test/ecosystem; status=$$?; \
	VTOP_UPDATE_DOCS=1 $(GO) test -count=1 -run '^TestDocs_Clients$$' ./test/repo && exit $$status

ecosystem-short: build ## test only Kafka Streams and Connect (needs Java and Maven)
	$(PROCESS_TEST) -short ./test/ecosystem

examples-short: ## lint and type-check all examples, and test those in Go (needs Java, Maven, Python and Node.js)
	./examples/check.sh lint
	./examples/check.sh test go

examples-test: build ## test the examples in all languages, through a killed leader
	./examples/check.sh test

bench: build ## measure failover, repair, start and the other costs in docs/internals/benchmarks.md
	$(GO) test -tags cluster -count=1 -run '^$$' -timeout 2h -bench . -benchtime 1x -p 1 ./test/bench ./test/backup ./test/console ./test/imports ./test/ecosystem

bench-backups: ## count the requests and bytes of a week of backups, in virtual time: DAYS=8
	VTOP_WEEK_DAYS=$(or $(DAYS),8) $(GO) test -count=1 -timeout 2h -v -run '^TestWeek$$' ./test/opsim

bench-quick: ## compare with the latest release and a bare relay: ROW=sync, BASELINE, PROFILE (docs/internals/benchmarks.md)
	@VTOP_BENCH_LENGTH="$(LENGTH)" ./tools/compare.sh quick

bench-peers: ## compare with another system: PEER=kafka (needs Java and Maven) or PEER=nats
	@VTOP_BENCH_LENGTH="$(LENGTH)" VTOP_BENCH_WARM="$(WARM)" ./tools/compare.sh peers

bench-queues: build ## measure share groups: PARTS=rate,failover,memory (rate needs Java and Maven)
	@GO=$(GO) ./test/bench/queues.sh

clean: ## delete bin
	rm -rf bin
