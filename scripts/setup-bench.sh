#!/usr/bin/env bash
# setup-bench.sh   Installs Apache Kafka for comparison, from Maven Central. Builds kfake.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

need_toolchains java go
integration/peer/fetch </dev/null || fail "integration/peer/fetch failed; see above."
integration/bench/kfake/setup </dev/null >/dev/null || fail "integration/bench/kfake/setup failed; see above."
