#!/usr/bin/env bash
# setup-test.sh   Installs what the integration tests need: kcat, Prometheus and programming languages from Debian, and pinned versions of
# clients and frameworks, each with the `setup` script of its folder.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

[ "$(uname -s)" = Linux ] ||
  fail "the integration tests need Linux (/proc, namespaces, preloaded libraries, Debian's packages). Run 'make quick' for the unit and protocol tests, or 'make test' in a Linux container: see docs/platforms.md."

missing=""
command -v kcat >/dev/null || missing="$missing kcat"
command -v javac >/dev/null || missing="$missing default-jdk-headless"
command -v mvn >/dev/null || missing="$missing maven"
command -v go >/dev/null || missing="$missing golang-go"
command -v node >/dev/null || missing="$missing nodejs"
command -v npm >/dev/null || missing="$missing npm"
python3 -c 'import ensurepip' 2>/dev/null || missing="$missing python3-venv"
command -v curl >/dev/null || missing="$missing curl"
command -v openssl >/dev/null || missing="$missing openssl"
command -v ip >/dev/null || missing="$missing iproute2"
# For the schema registry's clients.
command -v protoc >/dev/null || missing="$missing protobuf-compiler"
[ -f /usr/include/google/protobuf/timestamp.proto ] || missing="$missing libprotobuf-dev"
# For compiling clients that wrap librdkafka.
command -v pkg-config >/dev/null || missing="$missing pkg-config"
[ -f /usr/include/zlib.h ] || missing="$missing zlib1g-dev"
[ -f /usr/include/zstd.h ] || missing="$missing libzstd-dev"
# shellcheck disable=SC2086 # words
[ -z "$missing" ] || install_packages $missing

PATH="$KLAMM_CACHE/prometheus/usr/bin:$PATH" command -v prometheus >/dev/null || unpack_packages prometheus prometheus
# A KDC with its tools, and Kerberos for kcat.
unpack_packages kerberos krb5-kdc krb5-admin-server krb5-user libkadm5srv-mit12 libkadm5clnt-mit12 libkdb5-10 libverto1 libverto-libev1 libev4 \
  libgssrpc4 libsasl2-modules-gssapi-mit

# Apache Kafka with its console tools, from Maven Central.
integration/peer/fetch </dev/null || fail "integration/peer/fetch failed; see above."
# The release before, for clusters that are being upgraded.
KAFKA_VERSION=4.3.1 integration/peer/fetch </dev/null || fail "integration/peer/fetch failed; see above."

# Frameworks on top of Kafka.
for setup in integration/frameworks/*/setup; do
  "$setup" </dev/null || fail "$setup failed; see above."
done

for setup in integration/clients/*/setup; do
  "$setup" </dev/null || fail "$setup failed; see above."
done

integration/console/setup </dev/null || fail "integration/console/setup failed; see above."
integration/manual/setup </dev/null || fail "integration/manual/setup failed; see above."
