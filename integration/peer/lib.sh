# Sourced by the programs of this folder: Apache Kafka's jars, in a cache outside the clone. With KAFKA_VERSION, "start" and "node"
# run another release than that of pom.xml.
set -euo pipefail
HERE="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
CACHE="${KLAMM_CACHE:-$HOME/.cache/klamm}/peer-$(cat "$HERE/pom.xml" "$HERE/Driver.java" | cksum | cut -d' ' -f1)${KAFKA_VERSION:+-$KAFKA_VERSION}"
# Without these the JVM warns on standard error when a library loads native code or uses sun.misc.Unsafe.
JVM_ACCESS=(--enable-native-access=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow)
peer_java() { exec java "${JVM_ACCESS[@]}" ${KAFKA_HEAP_OPTS:--Xmx512M} ${PEER_JVM:--XX:+UseSerialGC -XX:TieredStopAtLevel=1} -Xshare:auto -Dlog4j2.configurationFile="$HERE/log4j2.xml" "$@"; }
