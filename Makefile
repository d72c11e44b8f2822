# `make` lists the everyday targets, and `make help-all` lists all.
SHELL := /bin/bash
.DEFAULT_GOAL := help
.NOTPARALLEL:

# Cache for RocksDB, dependencies and test clients. Outside the clone, so that all clones on a machine share it.
export KLAMM_CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/klamm
export PATH := $(PATH):$(KLAMM_CACHE)/prometheus/usr/bin

# The clone's path may contain any character, so it appears in no rule: paths are relative, and the shell makes them absolute.
escape = $(subst $() ,\ ,$(1))
absolute = $(if $(filter /% ~%,$(firstword $(1))),,"$$PWD"/)$(1)
TARGET_DIR := $(call escape,$(or $(CARGO_TARGET_DIR),target))
ABSOLUTE_TARGET_DIR := $(call absolute,$(TARGET_DIR))
GIVEN_BIN := $(call escape,$(KLAMM_BIN))
DEBUG_BIN := $(call absolute,$(or $(GIVEN_BIN),$(TARGET_DIR)/debug/klamm))

# Arguments for klamm: make run ARGS="--topic orders:6"
ARGS ?=
# Number of kills in torture-kill.
KILLS ?= 2000
# Duration of torture, lifetime and differential.
MINUTES ?= 10
# Target and arguments of libFuzzer: make fuzz FUZZ=security FUZZ_ARGS="-max_total_time=600"
FUZZ ?= requests
FUZZ_ARGS ?=
# Arguments of cargo-fuzz: FUZZ_FLAGS="--sanitizer none" compiles and runs faster.
FUZZ_FLAGS ?=

# Patterns of `make test-only`, and the slots that running tests share: see .ci/tests.txt.
TESTS ?=
SLOTS ?=

# Incremental compilation makes the first build slower, and takes gigabytes. CARGO_INCREMENTAL=1 pays off in an edit loop.
export CARGO_INCREMENTAL ?= 0
# For `klamm --version`.
export KLAMM_COMMIT ?= $(shell git rev-parse --short=8 HEAD 2>/dev/null)
CARGO_TEST := cargo test --workspace --locked
PROTOCOL_TESTS := $(patsubst %,--test %,$(basename $(notdir $(wildcard protocol-tests/tests/*))))
# Only from the command line: an exported KLAMM_BIN would silently replace the code under test.
RUNNER := python3 -B scripts/runner $(if $(filter command,$(origin KLAMM_BIN)),--klamm $(GIVEN_BIN)) $(if $(SLOTS),--slots $(SLOTS))
# One test at a time, with its reports and without a timeout.
LONG_RUNNER := $(RUNNER) --live --slots $(or $(SLOTS),1)
restore_dependencies = scripts/dependencies.sh restore $(TARGET_DIR) $(1) || echo "Cannot copy the compiled dependencies, see above. They are compiled instead." >&2
save_dependencies = scripts/dependencies.sh save $(TARGET_DIR) $(1) || echo "Cannot save the compiled dependencies, see above. Other clones compile them again." >&2

# Prints the group headings (##@) and the targets that have a description (##).
list_targets = awk -F ': .*\#\# ' '/^\#\#@ / { printf "%s%s:\n", (groups++ ? "\n" : ""), substr($$0, 5) } \
  /^[a-z0-9\/-]+:.* \#\# / { printf "  make %-19s %s\n", $$1, $$2 }'

.PHONY: help
help:
	@$(list_targets) $(firstword $(MAKEFILE_LIST)) | sed '/^$$/,$$d'

##@ Everyday

.PHONY: run
run: build ## Build and serve Kafka on 127.0.0.1:9092; installs what the build needs. ARGS="…" are klamm's arguments
	@exec $(TARGET_DIR)/release/klamm $(ARGS)

.PHONY: build
build: setup-tools ## An optimized binary that compiles quickly: target/release/klamm
	@$(call restore_dependencies,release)
	@scripts/huge-pages.sh scripts/build.sh
	@$(call save_dependencies,release)

.PHONY: setup
setup: rocksdb ## Prepare the clone for plain cargo and for editors: install build tools and compile RocksDB

.PHONY: quick
quick: test-build ## Unit and protocol tests with cargo alone, also on macOS
	$(CARGO_TEST) --lib --bins --examples $(PROTOCOL_TESTS)

# The nodes of tests record their membership there, and not in the developer's home.
test test-only lifetime torture: export XDG_STATE_HOME := $(CURDIR)/target/state

.PHONY: test
test: setup-core setup ## Unit, protocol, simulation, storage and cluster tests, with kcat and confluent-kafka-python; installs what they need
	@$(call restore_dependencies,debug)
	@# The runner compiles the tests, and runs the finished ones meanwhile.
	@$(RUNNER) core; status=$$?; $(call save_dependencies,debug); exit $$status

.PHONY: test-only
test-only: setup-core test-build ## Tests by name: TESTS="it::backup::* klamm_log::*". Those outside `make test` need `make setup-test` first
	@$(RUNNER) $(patsubst %,'%',$(or $(TESTS),$(error name the tests, as in TESTS="it::backup::*")))

.PHONY: lint
lint: setup-tools ## Check formatting, style, clippy, documentation and links; warnings are errors
	@$(call restore_dependencies,debug)
	@scripts/links.sh
	cargo fmt --all -- --check
	cargo test --locked -p checks --lib style::
	cargo clippy --workspace --all-targets --locked -- -D warnings
	@# --all-targets turns on the crates' test-util features. This is the code that a release build compiles.
	cargo check --locked -p klamm
	RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --document-private-items --locked
	@$(call save_dependencies,debug)

.PHONY: fmt
fmt: ## Format the code
	cargo fmt --all

.PHONY: help-all
help-all: ## List all targets: more tests, checks, benchmarks and packages
	@$(list_targets) $(MAKEFILE_LIST)

##@ More tests

# `make --dry-run` would run a line that names MAKE itself, and so install the clients.
SUBMAKE = $(MAKE) --no-print-directory
.PHONY: test-all
test-all: setup-system setup-core ## `make test`, and the other clients, Apache Kafka, frameworks, object stores, browser, manual and packages
	@scripts/beside.sh "scripts/setup-test.sh ecosystem" $(SUBMAKE) test-build
	@$(RUNNER) core ecosystem

.PHONY: test-ecosystem
test-ecosystem: setup-test test-build ## Only what `make test-all` adds to `make test`
	@$(RUNNER) ecosystem

.PHONY: test-unit
test-unit: test-build ## Unit tests and documentation examples
	$(CARGO_TEST) --lib --bins --examples
	$(CARGO_TEST) --doc

.PHONY: test-protocol
test-protocol: test-build ## Protocol tests, compared with recorded data of Apache Kafka
	$(CARGO_TEST) $(PROTOCOL_TESTS)

.PHONY: test-integration
test-integration: setup-test test-build ## Real clients, clusters, kills and Prometheus against the klamm binary
	@$(RUNNER) 'core/it::*' 'ecosystem/it::*'

.PHONY: test-console
test-console: setup-console $(if $(KLAMM_BIN),,test-build) ## The web console in Chromium. KLAMM_BIN=… tests that binary without a build
	KLAMM_BIN=$(DEBUG_BIN) integration/console/run

.PHONY: test-manual
test-manual: setup-test test-build ## The examples of README.md and docs/, as they are printed
	KLAMM_BIN=$(ABSOLUTE_TARGET_DIR)/debug/klamm integration/manual/run -n 3 --ignore=test_back_to_kafka.py

.PHONY: test-list
test-list: setup-core test-build ## Print every test with its tier
	@$(RUNNER) --list

.PHONY: test-ignored
test-ignored: setup-core test-build ## Check that the tiers and .ci/ignored-tests.txt add up to all tests
	@$(RUNNER)

.PHONY: setup-test
setup-test: setup-system setup-core ## Install all clients and tools of `make test-all`
	@scripts/setup-test.sh ecosystem

##@ Long tests

.PHONY: test-long
test-long: setup-test test-build ## Long variants: all frameworks, 200 cluster restarts, the upgrade from the previous main and its tests, the static packages, Kubernetes
	scripts/released-binary.sh
	KLAMM_FRAMEWORKS=long KLAMM_RESTARTS=200 $(LONG_RUNNER) long 'it::frameworks_*' 'it::cluster_restarts::*'

.PHONY: test-released
test-released: setup-system setup-core $(if $(KLAMM_BIN),,test-build) ## The previous main's manual and package tests, with this code. ARGS="manual lab" selects parts
	KLAMM_BIN=$(DEBUG_BIN) scripts/test-released.sh $(ARGS)

.PHONY: test-ksqldb
test-ksqldb: setup ## ksqlDB's query-validation-tests in CASES=DIRECTORY, which are not in this repository. FILTER=joins:: selects cases, HELD_BACK=1 the held-back fifth
	$(if $(CASES),,$(error CASES must name the directory query-validation-tests of a checkout of ksqlDB))
	KSQLDB_CASES="$(abspath $(CASES))" KSQLDB_FILTER="$(FILTER)" KSQLDB_HELD_BACK=$(HELD_BACK) \
	  cargo test --locked -p klamm-sql --lib ksqldb_suite -- --ignored --nocapture --test-threads 1

# Number of seeds for the simulation, or one seed and one world of crates/sim.
SEEDS ?= 2000
SEED ?=
WORLD ?=
# Optimized, but without the slow link-time optimization.
sim properties: export CARGO_PROFILE_DIST_LTO := off
sim properties: export CARGO_PROFILE_DIST_CODEGEN_UNITS := 16
.PHONY: sim
sim: setup ## Simulate clusters with SEEDS=2000 seeds, every schedule of small quorums, and mutants. WORLD=quorum SEED=7 repeats one with a trace
	$(if $(SEED),$(if $(filter quorum replication tiered,$(WORLD)),,$(error SEED needs WORLD=quorum, replication or tiered)))
	KLAMM_SIM_SEEDS=$(SEEDS) $(if $(SEED),KLAMM_SIM_SEED=$(SEED)) \
	  cargo test --profile dist --locked -p klamm-sim $(if $(SEED),tests::$(WORLD)_survives) -- --nocapture --test-threads 1

# Property tests choose their cases by a seed, which is fixed in `make test`.
TIMES ?= 100
.PHONY: properties
properties: setup ## Property tests with a new seed and TIMES=100 times as many cases. SEED=7 repeats a run
	KLAMM_PROPERTY_TIMES=$(TIMES) $(if $(SEED),KLAMM_SEED=$(SEED)) cargo test --profile dist --locked --workspace --exclude klamm-sim --lib

# Part of the names of the points to sweep, and of the names of the tests.
POINTS ?= all
PHASE ?=
.PHONY: sweep
sweep: setup-core test-build ## Inject a kill, EIO and ENOSPC at every file operation, and flip a bit in every region of the files. PHASE=flushes POINTS="sync 1"
	KLAMM_SWEEP="$(POINTS)" $(LONG_RUNNER) $(patsubst %,'it::sweep::*%*',$(or $(PHASE),*))

.PHONY: lifetime
lifetime: setup-core test-build ## Age random clusters under faults and maintenance for MINUTES=10, JOBS=4 at once. SEED=7 [STEPS=1,4] [SHORTEN=1] replays one
	@scripts/setup-test.sh promtool
	KLAMM_LIFETIME_MINUTES=$(if $(and $(SEED),$(filter file,$(origin MINUTES))),0,$(MINUTES)) KLAMM_SEED=$(SEED) KLAMM_LIFETIME_JOBS=$(or $(JOBS),4) \
	  KLAMM_LIFETIME_STEPS=$(STEPS) KLAMM_LIFETIME_FAULTS=$(FAULTS) KLAMM_LIFETIME_SHORTEN=$(SHORTEN) $(LONG_RUNNER) 'it::lifetime::random*'

.PHONY: differential
differential: $(if $(KLAMM_BIN),,test-build) ## Compare the answers to random requests with Apache Kafka's for MINUTES=10. KAFKA_VERSION=3.9; SEED=7 replays one sequence
	KLAMM_BIN=$(DEBUG_BIN) integration/differential/run -minutes $(MINUTES) $(if $(KAFKA_VERSION),-kafka-version $(KAFKA_VERSION)) \
	  $(if $(SEED),-seed $(SEED) $(if $(filter file,$(origin MINUTES)),-seeds 1)) $(ARGS)

.PHONY: torture
torture: setup-core test-build ## Inject faults into a cluster under load for MINUTES=10 and check every acknowledged record. KLAMM_SEED=7 repeats the faults of a run
	KLAMM_TORTURE_MINUTES=$(MINUTES) $(LONG_RUNNER) 'it::cluster_torture::*'

.PHONY: torture-kill
torture-kill: setup-core test-build ## Kill a broker under load KILLS=2000 times and check every acknowledged record
	KLAMM_KILLS=$(KILLS) $(LONG_RUNNER) 'it::kill::*'

.PHONY: fuzz
fuzz: setup-tools ## Fuzz the decoding of requests until stopped, with nightly Rust. FUZZ=security fuzzes logins, FUZZ=schemas the schema formats; FUZZ_ARGS="…" are libFuzzer's arguments
	cargo +nightly --version >/dev/null 2>&1 || rustup toolchain install nightly --profile minimal
	cargo fuzz --version >/dev/null 2>&1 || cargo install cargo-fuzz@0.13.2 --locked
	mkdir -p $(TARGET_DIR) && seeds=$(ABSOLUTE_TARGET_DIR)/fuzz-seeds && cd protocol-tests/.fuzz && rustc --edition 2024 -o "$$seeds" ../fuzz/seeds.rs && "$$seeds"
	cd protocol-tests && cargo +nightly fuzz run --fuzz-dir .fuzz --features $(FUZZ) $(FUZZ_FLAGS) $(FUZZ) -- $(FUZZ_ARGS)

.PHONY: interop
interop: setup-core test-build ## Test clusters with nodes of both klamm and Apache Kafka
	$(LONG_RUNNER) 'it::interop::*' 'it::upgrade::*'

.PHONY: migration
migration: setup-core test-build ## Migrate a cluster of Apache Kafka to klamm under load; writes target/migration-transcript.md
	KLAMM_TRANSCRIPT=$(ABSOLUTE_TARGET_DIR)/migration-transcript.md $(LONG_RUNNER) 'it::interop::a_cluster_of_kafka*'

.PHONY: frameworks
frameworks: export KLAMM_FRAMEWORKS := long
frameworks: setup-test test-build ## Test frameworks (Kafka Streams, Kafka Connect, …) for longer than `make test-all`, with more kills
	$(LONG_RUNNER) 'it::frameworks_*'

.PHONY: lab-repeat
lab-repeat: $(if $(KLAMM_BIN),,test-build) ## Run the lab's Python and Go tests TIMES=100 times, JOBS=4 at once. ARGS="…" are pytest's arguments
	KLAMM_BIN=$(DEBUG_BIN) integration/lab/repeat $(TIMES) $(or $(JOBS),4) $(ARGS)

##@ Checks and maintenance

.PHONY: check
check: setup-tools ## Check that everything compiles
	cargo check --workspace --all-targets --locked

# Steps of scripts/check-platforms.sh; all by default.
STEPS ?=
.PHONY: check-platforms
check-platforms: setup-tools ## On Linux: clippy for macOS and Linux on ARM, and link for macOS. STEPS="macos linux link"
	@scripts/check-platforms.sh $(ABSOLUTE_TARGET_DIR) $(STEPS)

.PHONY: lint-scripts
lint-scripts: ## Linters and type checkers for the other languages, except in the packages that lint-packages checks
	@scripts/lint.sh . $(patsubst %,':!packages/%',$(ALL_PACKAGES))

# The fuzz targets are a workspace of their own. libFuzzer is not compiled, as nothing is linked.
FUZZ_MANIFEST := --manifest-path protocol-tests/.fuzz/Cargo.toml
.PHONY: lint-fuzz
lint-fuzz: setup-tools ## Type-check and lint the fuzz targets, with stable Rust
	CUSTOM_LIBFUZZER_PATH=$(ABSOLUTE_TARGET_DIR)/libfuzzer.a cargo clippy $(FUZZ_MANIFEST) --target-dir $(TARGET_DIR) --all-features --locked -- -D warnings
	clippy-driver --edition 2024 --emit metadata --out-dir $(TARGET_DIR) -D warnings protocol-tests/fuzz/seeds.rs
	rustfmt --edition 2024 --check protocol-tests/fuzz/seeds.rs protocol-tests/fuzz/fuzz_targets/*.rs

.PHONY: licenses
licenses: ## Check the licenses and sources of the Rust dependencies (cargo-deny)
	@scripts/deny.sh licenses sources

.PHONY: advisories
advisories: ## Check the Rust dependencies against the RustSec advisories; needs access to github.com
	@scripts/deny.sh advisories

.PHONY: docs
docs: setup ## Update the generated tables of the manual
	KLAMM_UPDATE_DOCS=1 $(CARGO_TEST) --lib docs_

.PHONY: site
site: ## Build the manual as a searchable website in target/site/html, and check its links; installs mdBook with micromamba
	@. scripts/apt.sh && . scripts/conda.sh && conda_programs mdbook mdbook=0.5.2 && python3 -B scripts/manual-site.py $(ABSOLUTE_TARGET_DIR)/site

.PHONY: console-screenshots
console-screenshots: setup-console $(if $(KLAMM_BIN),,test-build) ## Every page of the console in light, dark and 360 px, into target/screenshots
	KLAMM_BIN=$(DEBUG_BIN) integration/console/screenshots $(ABSOLUTE_TARGET_DIR)/screenshots

.PHONY: clean
clean: ## Remove the build output of this clone; the cache is kept
	cargo clean

include integration/bench/Makefile packages/Makefile

# Steps of other targets, which the help does not list.

.PHONY: setup-console
setup-console:
	@integration/console/setup

# Enough for commands that link nothing.
.PHONY: setup-tools
setup-tools:
	@scripts/setup.sh
	@scripts/rocksdb.sh --configure >/dev/null

.PHONY: setup-system
setup-system:
	@scripts/setup-test.sh system

.PHONY: setup-core
setup-core: setup-tools
	@scripts/setup-test.sh core

# Compiles all tests together with the binary that the integration tests start.
.PHONY: test-build
test-build: setup
	@$(call restore_dependencies,debug)
	scripts/huge-pages.sh cargo build --workspace --bins --tests --locked
	@$(call save_dependencies,debug)

# Builds RocksDB as a static library in the cache.
.PHONY: rocksdb
rocksdb: setup-tools
	@scripts/huge-pages.sh scripts/rocksdb.sh
