# Targets for benchmarks. The top Makefile includes this file, so it shares the variables there, and paths are relative to the top directory.
ifndef ABSOLUTE_TARGET_DIR
$(error Run make in the top directory of the clone)
endif

##@ Benchmarks

# Scope of `make bench`: QUICK=1, FULL=1, ONLY=names or prefixes of workloads, ROUNDS=3, REPEATS=4, RESUME=1, NO_PEERS=1.
# BASELINE=FILE compares with that binary of klamm instead of Apache Kafka. DYNAMIC_BIN=FILE is the binary for slow-disk.
QUICK ?=
FULL ?=
ONLY ?=
ROUNDS ?=
REPEATS ?=
RESUME ?=
NO_PEERS ?=
BASELINE ?=
DYNAMIC_BIN ?=

# Partial runs, and those of another binary, replace neither the committed report nor the rounds of a full run.
BENCH_PARTIAL := $(ONLY)$(QUICK)$(NO_PEERS)$(KLAMM_BIN)$(DYNAMIC_BIN)$(BASELINE)
BENCH_DIR := $(ABSOLUTE_TARGET_DIR)/bench$(if $(BENCH_PARTIAL),/partial)
# The workload slow-disk injects its limit with LD_PRELOAD, which the static binary ignores. make has to know whether it
# is selected before the program runs, which refuses a --dynamic that it would not use.
BENCH_BUILDS_DYNAMIC = $(if $(KLAMM_BIN)$(DYNAMIC_BIN),,$(if $(ONLY),$(filter $(addsuffix %,$(shell echo $(ONLY) | tr , " ")),slow-disk),$(if $(QUICK),,yes)))
BENCH_DYNAMIC = $(if $(BENCH_BUILDS_DYNAMIC),$(ABSOLUTE_TARGET_DIR)/release/klamm,$(call escape,$(DYNAMIC_BIN)))
.PHONY: bench
bench: $(if $(KLAMM_BIN),,dist/klamm) $(if $(BENCH_BUILDS_DYNAMIC),build) $(if $(NO_PEERS),,setup-bench) ## Compare klamm with Apache Kafka; writes integration/bench/reports/benchmarks.md. QUICK=1, ONLY=produce-12,start, RESUME=1, BASELINE=FILE
	ulimit -n "$$(ulimit -Hn)"; cargo run --profile dist --locked -p bench --example bench -- compare --klamm $(or $(GIVEN_BIN),dist/klamm) \
	  --scratch $(BENCH_DIR) --report $(if $(BENCH_PARTIAL),$(BENCH_DIR),integration/bench/reports)/benchmarks.md $(if $(QUICK),--quick) $(if $(FULL),--full) \
	  $(if $(ONLY),--only $(ONLY)) $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(REPEATS),--repeats $(REPEATS)) $(if $(RESUME),--resume) \
	  $(if $(NO_PEERS),--klamm-only) $(if $(BASELINE),--baseline $(call escape,$(BASELINE))) $(if $(BENCH_DYNAMIC),--dynamic $(BENCH_DYNAMIC))

.PHONY: bench-recovery
bench-recovery: dist/klamm setup-bench ## Measure how long clusters of klamm and of Apache Kafka take to recover; writes integration/bench/reports/failover.md
	KLAMM_BIN="$$PWD"/dist/klamm cargo run --profile dist --locked -p bench --example bench -- recovery --report integration/bench/reports/failover.md --rounds $(or $(ROUNDS),3)

# Sizes of the store in megabytes. A run with other sizes does not replace the committed report.
SIZES ?=
.PHONY: bench-storage
bench-storage: dist/klamm ## Measure write amplification and how disk space is reclaimed; writes integration/bench/reports/storage-benchmarks.md. SIZES=100,500 in MB
	KLAMM_BIN="$$PWD"/dist/klamm cargo run --profile dist --locked -p bench --example bench -- storage --scratch $(ABSOLUTE_TARGET_DIR)/bench \
	  $(if $(SIZES),--sizes $(SIZES) --report $(TARGET_DIR)/bench/storage-benchmarks.md,--report integration/bench/reports/storage-benchmarks.md)

# A run with another size, or of another binary, does not replace the committed report.
.PHONY: bench-large-store
bench-large-store: $(if $(KLAMM_BIN),,dist/klamm) ## Measure how CPU, memory and start time grow with a store of 1 TB, on a tmpfs; writes integration/bench/reports/large-store.md. GB=100
	ulimit -n "$$(ulimit -Hn)"; cargo run --profile dist --locked -p bench --example bench -- large-store --klamm $(or $(GIVEN_BIN),dist/klamm) \
	  --scratch $(ABSOLUTE_TARGET_DIR)/bench $(if $(GB),--gb $(GB)) --report $(if $(GB)$(KLAMM_BIN),$(TARGET_DIR)/bench,integration/bench/reports)/large-store.md

.PHONY: bench-lab
bench-lab: dist/klamm ## Measure what clusters of the lab cost, with their snapshots, clocks and seeds
	KLAMM_BIN="$$PWD"/dist/klamm integration/lab/bench

.PHONY: bench-registry
bench-registry: dist/klamm setup-bench ## Measure the schema registry, its lookups next to Apicurio's, and schema validation
	KLAMM_BIN="$$PWD"/dist/klamm integration/frameworks/registry/bench

.PHONY: bench-sql
bench-sql: dist/klamm ## Measure klamm sql over a million records (or RECORDS), next to the sqlite3 shell
	KLAMM_BIN="$$PWD"/dist/klamm integration/frameworks/duckdb/bench $(RECORDS)

.PHONY: bench-continuous
bench-continuous: dist/klamm ## Measure a continuous query over two million records (or RECORDS), next to Kafka Streams
	KLAMM_BIN="$$PWD"/dist/klamm integration/frameworks/duckdb/bench-continuous $(RECORDS)

.PHONY: bench-console
bench-console: dist/klamm setup-test ## Measure the console: its cost when idle, its pages with 50,000 topics, and a search of 1 GB
	KLAMM_BIN="$$PWD"/dist/klamm python3 -B integration/console/bench.py

.PHONY: bench-tiered
bench-tiered: dist/klamm setup-test ## Measure CPU and memory of tiered storage for 1 GB (or GB), next to Apache Kafka
	KLAMM_BIN="$$PWD"/dist/klamm python3 -B integration/frameworks/object-stores/bench.py $(or $(GB),1)

.PHONY: bench-backup
bench-backup: dist/klamm setup-core ## Measure a backup, a second one, and restores of 1 GB (or GB) as a topic and as a node, next to a producer and a plain copy
	KLAMM_BIN="$$PWD"/dist/klamm python3 -B integration/frameworks/object-stores/bench_backup.py $(or $(GB),1)

# Part of the names of the micro-benchmarks to run.
FILTER ?=
# cargo also builds the binary for a benchmark, with the crates' test-util features. It must not replace target/dist/klamm.
.PHONY: bench-micro
bench-micro: setup ## Micro-benchmarks of the steps of a request (criterion). FILTER="produce" selects by name
	cargo bench --profile dist --locked --target-dir $(TARGET_DIR)/micro -p klamm --bench request -- $(FILTER)

# Load and duration of `make flame`. BENCH_ARGS="--connections 1" adds arguments for the load.
WORKLOAD ?= produce
SECONDS_OF_LOAD ?= 10
export BENCH_ARGS ?=
.PHONY: flame
flame: setup ## Profile klamm with perf under WORKLOAD=produce, consume, requests or latency; writes target/flame
	cargo build --profile profiling --locked -p klamm
	cargo build --profile dist --locked -p bench --example bench
	FLAME_TARGET=$(ABSOLUTE_TARGET_DIR) scripts/flame.sh $(WORKLOAD) $(SECONDS_OF_LOAD)

.PHONY: setup-bench
setup-bench:
	@scripts/setup-bench.sh
