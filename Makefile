# `make run` starts Sluice on this machine, `make test` tests it, and `make help` lists all targets.
SHELL := /bin/bash
unexport CDPATH
# All targets compile with the same flags, so that they share Go's build cache.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath,$(shell go env GOFLAGS)) -trimpath

DATA ?= .data/cluster
PREFIX ?= /usr/local
KIT ?= loadtest/kit
# An optional directory with other people's work, which is not in this repository: quoted programs and recordings.
export EXTERNAL ?= ../shared
FAULTS ?= 200
FUZZTIME ?= 10s
GROUP ?= franz-go seeds kcat java-cli python
CPUS := $(shell getconf _NPROCESSORS_ONLN)
# The number of packages tested in parallel. Cluster tests mostly wait.
TOGETHER ?= $(shell echo $$(($(CPUS) + 4)))
# The number of tests with whole nodes that run at the same time. They wait most of the time.
WORKERS_CLI ?= $(shell echo $$(($(CPUS) + 3)))
WORKERS_E2E ?= $(WORKERS_CLI)
# The same for tests with a browser or a database, which need more CPU time.
WORKERS_TOOLS ?= $(shell echo $$(($(CPUS) + 2)))

VERSION := $(shell deploy/package/version.sh || echo unknown)
# Less padding between functions makes the amd64 binaries 1% smaller.
LDFLAGS := -s -w -funcalign=8 -X main.version=$(VERSION)
BINARIES := sluice sluice-edge firmware-sim loadtest
INSTALLED := sluice sluice-edge firmware-sim
PAGES := $(addprefix bin/pages/,sluice sluice-edge)
SOURCES := go.mod go.sum $(shell find bridge cmd core edge firmware-sim internal loadtest \
  \( -name testdata -o -path loadtest/kit \) -prune -o -type f ! -name '*_test.go' ! -name '*.md' ! -name '*.pyc' -print)

# package-tools and chart-tools build these. An installed helm is preferred.
TOOLS := $(CURDIR)/.data/tools
export NFPM := $(TOOLS)/nfpm
export CYCLONEDX := $(TOOLS)/cyclonedx-gomod
HELM ?= $(or $(shell command -v helm),$(TOOLS)/helm)
KUBECONFORM ?= $(TOOLS)/kubeconform

.DEFAULT_GOAL := help
# Every target is phony except the files in bin.
.PHONY: .data/python $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' $(firstword $(MAKEFILE_LIST)))

help:
	@sed -n 's/^##@ /\n/p; s/^\([a-z0-9-]*\):.*## /  \1\t/p' $(firstword $(MAKEFILE_LIST)) | expand -t 16
	@echo; echo "docs/develop/testing.md lists the options and requirements of the test targets."

##@ Run

run: bin/sluice ## Run a core node, a gateway, the dashboard and simulated devices (data in .data/dev; LOGIN=1 adds logins)
	@exec bin/sluice dev --data .data/dev $(if $(LOGIN),--login)

cluster: bin/sluice ## Run three core nodes and a gateway as processes (data in DATA=.data/cluster; REPLICATED=1)
	@exec deploy/cluster.sh "$(DATA)"

##@ Build and install

build: $(addprefix bin/,$(BINARIES)) ## Build sluice, sluice-edge, firmware-sim and loadtest into bin

bin/%: $(SOURCES)
	@mkdir -p bin
	@echo "building $@"
	@.ci/compile.sh build -ldflags '$(LDFLAGS)' -o $@ ./cmd/$*

# sluice with fault injection (cmd/internal/chaos), for tests only.
bin/sluice-chaos: $(SOURCES)
	@mkdir -p bin
	@.ci/clock.sh .data/clock
	@echo "building $@"
	@.ci/compile.sh build -overlay .data/clock/overlay.json -tags chaos,chaosclock -ldflags '$(LDFLAGS)' -o $@ ./cmd/sluice

# The same without clock faults, for which every package that imports time must be compiled again.
bin/sluice-faults: $(SOURCES)
	@mkdir -p bin
	@echo "building $@"
	@.ci/compile.sh build -tags chaos -ldflags '$(LDFLAGS)' -o $@ ./cmd/sluice

cross: ## Build for Linux on amd64, arm64 and armv7 into bin/linux-ARCH
	@set -e; for platform in amd64/ arm64/ arm/7; do arch=$${platform%/*} arm=$${platform#*/}; \
	  echo "linux-$$arch$$arm"; mkdir -p "bin/linux-$$arch$$arm"; \
	  GOOS=linux GOARCH=$$arch GOARM=$$arm .ci/compile.sh build -ldflags '$(LDFLAGS)' -o "bin/linux-$$arch$$arm/" \
	    $(addprefix ./cmd/,$(BINARIES)); done

# Man pages, with the date of the commit, and completion for bash, zsh and fish.
pages: $(PAGES)

bin/pages/%: export SOURCE_DATE_EPOCH := $(shell git log -1 --format=%ct 2>/dev/null)
bin/pages/%: $(SOURCES)
	@rm -rf $@ $@.new
	go run -tags manual ./cmd/$* $@.new
	@mv $@.new $@

install: $(addprefix bin/,$(INSTALLED)) pages ## Install programs, the manual and completion into PREFIX=/usr/local
	install -d "$(DESTDIR)$(PREFIX)/bin" "$(DESTDIR)$(PREFIX)/share"
	install $(addprefix bin/,$(INSTALLED)) "$(DESTDIR)$(PREFIX)/bin"
	cp -R $(addsuffix /.,$(PAGES)) "$(DESTDIR)$(PREFIX)/share"
	deploy/package/manual.sh "$(DESTDIR)$(PREFIX)/share/doc/sluice"

uninstall: ## Remove the files that install created
	cd "$(DESTDIR)$(PREFIX)" && rm -f $(addprefix bin/,$(INSTALLED)) share/man/man1/sluice{.1,-*.1,-*.1sluice} \
	  share/bash-completion/completions/sluice{,-edge} share/zsh/site-functions/_sluice{,-edge} \
	  share/fish/vendor_completions.d/sluice{,-edge}.fish && rm -rf share/doc/sluice

packages: cross pages package-tools ## Build .deb and .rpm packages and tar archives into dist/packages
	@deploy/package/all.sh dist/packages

images: ## Build the container image into dist, as an OCI layout and as archives for docker load
	go -C deploy/image run . ../.. ../../dist

release: packages images chart-tools ## Build all files of a release, with their checksums, into dist/release
	@HELM='$(HELM)' deploy/package/release.sh dist/release

clean: ## Remove bin, dist and all local data in .data
	rm -rf bin dist .data

reference: ## Regenerate the settings, metrics, limits, commands and schemas in docs/reference
	go test -vet=off -count=1 -run 'ReferenceIsCurrent' ./bridge ./cmd/sluice -update

##@ Tests that need only Go

test: build ## Run the unit and integration tests, except those of test-slow
	@$(MAKE) --no-print-directory unit SELECT=quick

# The tests that run whole nodes in real time come last, so that they do not compete with the compiler and the linker.
test-slow: build bin/sluice-faults compiled-tests ## Run tests of 5 s or more, and end-to-end tests that need only Go
	@$(MAKE) --no-print-directory -j unit-packages unit-storage SELECT=slow
	@$(MAKE) --no-print-directory -j unit-commands e2e-go SELECT=slow

# $(call slow,SECONDS) matches the tests that take at least that long.
slow = ^($(shell awk '/^(Test|Fuzz|Example)/ && $$2 >= $(1) { print $$1 }' .ci/slow-tests.txt | paste -sd'|' -))$$

# SELECT divides the tests of the unit targets between test and test-slow. Without it, they run all.
select-quick = -skip '$(call slow,5)'
select-slow = -run '$(call slow,5)'
# $(call selected,PACKAGES) omits the packages without a slow test from test-slow, which would only link them.
with-slow = $(addprefix sluice/,$(patsubst %/,%,$(dir $(shell grep -rlE --include='*_test.go' \
  '$(patsubst ^%$$,^func %\b,$(call slow,5))' bridge cmd core deploy edge firmware-sim internal loadtest))))
selected = $(select-$(SELECT)) $(if $(filter slow,$(SELECT)),$(filter $(with-slow),$(1)),$(1))

test-short: compiled-tests ## Run the fast tests, for the edit loop
	@.ci/test.sh -short -skip '$(call slow,1)' -p $(TOGETHER) -timeout 5m ./...

unit: compiled-tests
	@$(MAKE) --no-print-directory -j unit-packages unit-storage
	@$(MAKE) --no-print-directory unit-commands

# These packages test the file system, so their temporary files stay on disk.
STORAGE := $(addprefix sluice/,core/vfs core/commitlog core/raftlog core/partition edge/buffer cmd/internal/doctor)

unit-storage:
	@.ci/test.sh -p 1 -timeout 20m $(call selected,$(STORAGE))

# go test starts packages in the order of its arguments, so the longest come first.
unit-packages:
	@.ci/in-memory.sh .ci/test.sh -p $(TOGETHER) -timeout 20m $(call selected, \
	  $(addprefix sluice/,core/replica core/broker core/shard edge) \
	  $(filter-out sluice/cmd/sluice $(STORAGE),$(shell go list -e ./...)))

# $(call workers,N) runs each test in its own process, N at a time.
workers = -exec '"$(CURDIR)/.ci/workers.sh" $(1)'

unit-commands:
	@.ci/in-memory.sh .ci/test.sh $(call workers,$(WORKERS_CLI)) -timeout 20m $(select-$(SELECT)) ./cmd/sluice

# An end-to-end test that needs a browser, Python or a database has one of these words in its name.
E2E_TOOLS := Page|Dashboard|Console|Browser|Manual|Python|Postgres|MySQL|SeaweedFS|Influx
E2E := .ci/test.sh -tags e2e -count=1 -timeout 30m

e2e-go: build bin/sluice-faults
ifeq ($(shell uname),Linux)
	@.ci/in-memory.sh $(E2E) $(call workers,$(WORKERS_E2E)) -skip '$(E2E_TOOLS)' ./cmd/internal/e2e/
else
	@echo "skipped: the end-to-end tests need Linux"
endif

fuzz: ## Run every fuzz target for FUZZTIME=10s
	@set -e; grep -rl --include='*_test.go' '^func Fuzz' . | while read -r file; do \
	  sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\).*/\1/p' "$$file" | while read -r target; do \
	    .ci/fuzz.sh "$$(dirname "$$file")" "$$target" $(FUZZTIME); done; done

ageing: ## Check that a bridge does not grow in two simulated years, nor in hours without a restart
	@.ci/test.sh -count=1 -timeout 1h -v -run SiteDoesNotAge ./bridge -rounds 120
	@.ci/test.sh -count=1 -timeout 30m -v -run SiteDoesNotAge ./bridge -rounds 60 -uptime 6h

upgrade: build releases ## Test upgrades from the releases in .ci/releases.txt (needs the git history)
	@.ci/test.sh -tags upgrade -count=1 -timeout 15m ./cmd/internal/upgrade/

##@ Checks and tests that need other tools

check: ## Check formatting, lint, the exported API, the import rules and the wording
	@.ci/lint.sh
	@.ci/api.sh
	go test -vet=off -count=1 -timeout 0 ./cmd/internal/archtest/ ./cmd/internal/wording/

# By default, each process with the race detector sleeps for a second before it exits.
race race-short: export GORACE := atexit_sleep_ms=0 $(GORACE)

race: ## Run all unit and integration tests with the race detector
	@$(MAKE) --no-print-directory -k race-clusters race-others RACE_FLAGS='-timeout 90m' \
	  RACE_PACKAGES='$(patsubst sluice/%,./%/,$(shell go list ./...))'

# The packages that start goroutines or use locks or atomics, and cmd/sluice, whose tests run whole nodes.
CONCURRENCY := ^\s+go [[:alnum:]._]+\(|"sync(/atomic)?"|/errgroup"
CONCURRENT = ./cmd/sluice/ $(sort $(dir $(shell grep -rlE --include='*.go' --exclude='*_test.go' '$(CONCURRENCY)' \
  ./bridge ./cmd/internal ./core ./edge ./internal)))

race-short: compiled-race ## Run the fast tests of the concurrent packages with the race detector
	@$(MAKE) --no-print-directory -k -j race-clusters race-others

RACE_FLAGS = -short -skip '$(call slow,1)' -timeout 20m
RACE_PACKAGES = $(CONCURRENT)
RACE = CGO_ENABLED=1 .ci/test.sh -race $(RACE_FLAGS)
# These run whole clusters on simulated time. The race detector can crash when timers of one synctest bubble fire on two
# CPUs at once (golang/go#78156).
CLUSTERS := ./core/broker/ ./core/replica/ ./core/shard/

race-clusters:
	@$(RACE) -cpu 1 -p 2 $(CLUSTERS)

race-others:
	@$(RACE) -p $(CPUS) $(filter-out $(CLUSTERS),$(RACE_PACKAGES))

e2e: e2e-go e2e-tools ## Run all end-to-end tests: real processes, a browser, databases, the manual's examples

e2e-tools: build .data/python .data/seaweedfs
	@PATH="$$PATH:$(CURDIR)/.data/seaweedfs/bin" .ci/in-memory.sh $(E2E) $(call workers,$(WORKERS_TOOLS)) \
	  -run '$(E2E_TOOLS)' ./cmd/internal/e2e/
	@PATH="$$PATH:$(CURDIR)/.data/seaweedfs/bin" .ci/test.sh -count=1 -run '^TestContract$$' ./core/objstore/

# An S3 server for the tests of core/objstore and the file sink.
.data/seaweedfs:
	@if command -v micromamba >/dev/null; then micromamba create -q -y -p "$(CURDIR)/$@" -c conda-forge seaweedfs; \
	elif ! command -v weed >/dev/null; then echo "skipped: the tests against SeaweedFS need weed or micromamba"; fi

# Runs the examples of the manual.
.data/python:
	@.ci/venv.sh $@ kafka-python==3.0.12 pymodbus==3.16.3 pyserial==3.5 pandas==3.1.2 \
	  duckdb==1.5.5 duckdb-extension-httpfs==1.5.5 pyarrow==27.0.0

boards: bin/sluice bin/loadtest ## Test the Grafana dashboards and Prometheus alerts against a live cluster
	@promtool check config deploy/prometheus/prometheus.yml
	@promtool test rules deploy/prometheus/alerts_test.yml
	@.ci/test.sh -tags boards -count=1 -timeout 10m ./cmd/internal/e2e/

simulate: ## Simulate a cluster under faults for SEEDS=1-50; SEED=n replays one run with its logs
	@go run ./cmd/internal/sim/simulate $(if $(SEEDS),-seeds $(SEEDS)) $(if $(SEED),-seed $(SEED)) \
	  $(if $(WORKLOADS),-workloads $(WORKLOADS)) $(SIMULATE)

simulate-bugs: ## Put known bugs back, and show after how many seeds the simulation finds each
	@GOGC=600 go run ./cmd/internal/sim/simulate -bugs '$(or $(BUGS),*)' -seeds $(or $(SEEDS),1-200) $(SIMULATE)

chaos: bin/sluice-chaos bin/loadtest ## Inject FAULTS=200 faults into a cluster and verify its data (as root)
	@exec bin/loadtest chaos --faults $(FAULTS) $(if $(SEED),--seed $(SEED)) --result .data/chaos/result.json \
	  $(CHAOS) >/dev/null

packaged: packages releases ## Install and upgrade the packages on Debian systems with systemd (as root)
	@.ci/packaged/earlier.sh .data/releases .data/packages
	@.ci/packaged/debian.sh .data/debian
	@.ci/test.sh -tags packaged -count=1 -timeout 10m ./cmd/internal/packaged/

images-test: images .data/python chart-tools ## Check the Helm chart, and run it and the Compose file with the image (as root)
	@HELM='$(HELM)' KUBECONFORM='$(KUBECONFORM)' PIP=.data/python/bin/pip .ci/chart/run.sh .data/chart
	@HELM='$(HELM)' .ci/pods/run.sh

nightly: ## Run the long suites: .ci/run --list shows them
	@KEEP_GOING=1 .ci/run nightly

##@ Tests with third-party clients

conformance: bin/sluice ## Run the client suites GROUP="kcat python" of the conformance kit in loadtest/kit
	@exec loadtest/conformance/run.sh "$(KIT)" $(GROUP)

kafka-tests: bin/sluice ## Run Apache Kafka's client integration tests (TESTS=quick for a selection)
	@exec loadtest/kafka-tests/run.sh $(TESTS)

transactions: bin/sluice ## Run franz-go's and Kafka's transaction checkers while partitions move
	@exec loadtest/transactions/run.sh "$(KIT)" $(CHECKERS)

tiering: bin/sluice .data/seaweedfs ## Run SUITE=transactions or SUITE=conformance with all topics tiered to SeaweedFS
	@exec loadtest/tiering/run.sh $(MAKE) --no-print-directory $(or $(SUITE),transactions)

logins: bin/sluice ## Test every authentication mechanism with valid, wrong and expired credentials
	@exec loadtest/logins/run.sh $(CLIENTS)

sso: bin/sluice ## Log in to the dashboard with the npm package oidc-provider, also behind nginx
	@.ci/test.sh -tags e2e,sso -count=1 -run '^TestSingleSignOn$$' ./cmd/internal/e2e/

schema-registry: bin/sluice ## Test the schema registry with four clients, in Avro, Protobuf and JSON Schema
	@exec loadtest/schema-registry/run.sh $(CLIENTS)

commands: bin/sluice ## Send commands with kcat to Paho, MQTT.js, mosquitto_sub and curl as devices
	@exec loadtest/commands/run.sh

replicated: bin/sluice ## Kill, pause and wipe a replicated gateway's servers and nodes under Paho and Mosquitto clients
	@exec loadtest/replicated/run.sh

client-defaults: bin/sluice ## Connect Node-RED and AWS's SDK with their default settings and a login
	@exec loadtest/commands/defaults.sh

default-clients:
	@exec loadtest/commands/defaults.sh install

shadows: bin/sluice ## Set desired values for the shadow client of AWS's Python SDK
	@exec loadtest/commands/shadows.sh

elections: bin/sluice ## Produce, consume and commit with five Kafka clients while leaders are killed
	@exec loadtest/elections/run.sh

flink: bin/sluice ## Copy a topic exactly once with Flink, while the job fails and a node is killed
	@exec loadtest/flink/run.sh

modbus: .data/python ## Compare Modbus TCP and RTU with mbpoll, against pymodbus (needs mbpoll and socat)
	@.ci/test.sh -count=1 -run Pymodbus ./edge/modbus/ -python '$(CURDIR)/.data/python/bin/python'

swupdate: ## Install an image from a gateway with SWUpdate, through hawkBit's API (needs swupdate and openssl)
	@.ci/test.sh -count=1 -run SWUpdate ./cmd/internal/gateway/ -swupdate

promql: ## Run Prometheus's PromQL test files on the history's storage
	@exec bridge/internal/query/testdata/promqltest.sh

opcua: bin/sluice bin/sluice-edge ## Test the OPC UA client against SERVERS="asyncua node-opcua milo open62541"
	@exec loadtest/opcua/run.sh $(or $(SERVERS),asyncua node-opcua milo open62541)

spark: bin/sluice ## Run the manual's Spark example on the readings topic in Avro
	@exec loadtest/spark/run.sh

iceberg: bin/sluice .data/seaweedfs ## Read the history and the Iceberg sink's tables with DuckDB, pyiceberg and Spark
	@exec loadtest/iceberg/run.sh

ceph: bin/sluice ## Run the history, both sinks, tiered storage and backups against Ceph's RADOS Gateway
	@TEST_CEPH=1 .ci/test.sh -count=1 -run '^TestContract$$/Ceph' ./core/objstore/
	@TEST_CEPH=1 $(E2E) -run 'OnCeph$$' ./cmd/internal/e2e/

debezium: bin/sluice ## Copy a changing table with Debezium and the PostgreSQL sink, through kills
	@exec loadtest/debezium/run.sh

##@ Measurements

bench-pages: ## Measure the CPU time of each page of the dashboard with 100,000 devices
	@go test -count=1 -v -run PageCosts ./bridge -city 100000

opcua-bench: bin/sluice-edge ## Measure 10,000 monitored OPC UA items, beside Telegraf
	@exec loadtest/opcua/run.sh bench

dead-band: ## Measure the bytes that a dead band saves on the CSV files in RECORDINGS=DIR
	@go test -count=1 -v -run Savings ./edge/reduce/ -recordings '$(abspath $(or $(RECORDINGS),$(EXTERNAL)/data/nab))'

bench-history: bin/sluice ## Compare the history with VictoriaMetrics, and update docs/reference/bridge-performance.md
	@go test -run XXX -bench History -benchtime 1x -timeout 2h ./loadtest/bench \
	  $(if $(AGAINST),-against '$(abspath $(AGAINST))') \
	  $(if $(CITIES),-cities '$(CITIES)',-page ../../docs/reference/bridge-performance.md)

bench: bin/sluice bin/loadtest ## Compare speed with NATS, Kafka and Mosquitto, and update docs/reference/performance.md
	@exec bin/loadtest bench --sluice bin/sluice --kit "$(KIT)" -o text --result .data/bench.json \
	  --page docs/reference/performance.md --readme README.md --sizing docs/operate/sizing.md $(BENCH)

bench-tiering: .data/seaweedfs ## Measure producing, replaying, adding a node and memory with tiered storage
	@PATH="$$PATH:$(CURDIR)/.data/seaweedfs/bin" go test -p 1 -run XXX -bench Tiering -benchtime 1x \
	  ./core/broker ./core/internal/tier

scale: bin/sluice bin/loadtest ## Measure memory, CPU time and failover with 10 to 10,000 partitions
	@exec bin/loadtest scale --sluice bin/sluice --data .data/scale -o text $(SCALE)

# The remaining targets download or compile in advance, for other targets and for .ci/run.

modules:
	@go mod download
	@go -C deploy/image mod download
	@go -C .ci/pods mod download

linters:
	@.ci/lint.sh build
	@.ci/api.sh build

releases:
	@.ci/releases.sh .data/releases

tools: package-tools chart-tools

# Later releases of nfpm need a later Go.
package-tools:
	@.ci/tool.sh github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
	@.ci/tool.sh --quick github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0

chart-tools:
	@[ '$(HELM)' != '$(TOOLS)/helm' ] || .ci/tool.sh --quick helm.sh/helm/v4/cmd/helm@v4.2.0 kubernetes-helm
	@.ci/tool.sh --quick github.com/yannh/kubeconform/cmd/kubeconform@v0.8.0

compiled: compiled-race compiled-cross

compiled-tests:
	@.ci/compile.sh list -export -deps -test ./...

compiled-race:
	@CGO_ENABLED=1 .ci/compile.sh list -race -export -deps -test $(CONCURRENT)

compiled-simulator:
	@GOGC=600 go run ./cmd/internal/sim/simulate -seeds 1-1 -workloads none >/dev/null

compiled-cross:
	@set -e; for arch in arm64 arm; do \
	  GOARCH=$$arch GOARM=7 .ci/compile.sh list -export -deps $(addprefix ./cmd/,$(BINARIES)); done
