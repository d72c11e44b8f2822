#!/usr/bin/env bash
# setup-bench.sh   Installs Apache Kafka for comparison: a JDK and Maven from Debian, its jars from Maven Central. Builds kfake.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

missing=""
command -v javac >/dev/null || missing="$missing default-jdk-headless"
command -v mvn >/dev/null || missing="$missing maven"
command -v go >/dev/null || missing="$missing golang-go"
# shellcheck disable=SC2086 # words
[ -z "$missing" ] || install_packages $missing
integration/peer/fetch </dev/null || fail "integration/peer/fetch failed; see above."
integration/bench/kfake/setup </dev/null >/dev/null || fail "integration/bench/kfake/setup failed; see above."
