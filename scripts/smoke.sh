#!/usr/bin/env bash
# smoke.sh COMMAND…   Checks a klamm program on Linux, such as `dist/klamm` or `qemu-aarch64 dist/klamm`: all codecs, kill -9, a consumer
# group, a graceful shutdown and TLS. If PEER names a program for another architecture, the two use one data directory in turns.
set -euo pipefail
. "$(dirname "$0")/apt.sh"
[ "$#" -gt 0 ] || fail "name the program, such as dist/klamm."
need kcat kcat

CODECS="gzip snappy lz4 zstd"
work="$(mktemp -d)"
broker=""
step=""
finish() {
  local status=$?
  [ -z "$broker" ] || crash
  [ "$status" = 0 ] || { tail -n 20 "$work/log" && echo "smoke.sh: failed at: $step"; } >&2
  rm -rf "$work"
}
trap finish EXIT

# The topic `plain` stores what the client compressed. The others make the broker compress.
topics=plain:1
for codec in $CODECS; do topics="$topics,$codec:1:compression.type=$codec"; done

start() {
  local deadline=$((SECONDS + 180))
  : >"$work/log"
  "$@" --data-dir "$work/data" --secrets-dir "$work/secrets" --listen 127.0.0.1:0 --admin-listen 127.0.0.1:0 >>"$work/log" 2>&1 &
  broker=$!
  until grep -q '^klamm ready:' "$work/log"; do
    kill -0 "$broker" 2>/dev/null || fail "$* exited."
    [ "$SECONDS" -lt "$deadline" ] || fail "$* was not ready after 180 seconds."
    sleep 0.1
  done
  address="$(sed -n 's/^klamm ready: kafka=\([^ ]*\).*/\1/p' "$work/log")"
}

crash() {
  kill -9 "$broker" 2>/dev/null || true
  wait "$broker" 2>/dev/null || true
  broker=""
}

stop() {
  kill "$broker"
  wait "$broker" || fail "the graceful shutdown ended with exit code $?."
  broker=""
}

client() { timeout 180 kcat -b "$address" -m 60 "$@"; }

# produce TOPIC CODEC. The records must be compressible, or the client sends them as they are.
produce() {
  touch "$work/sent-$1"
  seq -f "record %g of $step, $2, $(printf '%060d' 0)" 2000 | tee -a "$work/sent-$1" | client -P -t "$1" -z "$2" -X enable.idempotence=true
}

produce_all() {
  local codec
  for codec in none $CODECS; do produce plain "$codec"; done
  for codec in $CODECS; do produce "$codec" none; done
}

check_all() {
  local topic
  for topic in plain $CODECS; do client -C -t "$topic" -e -q -X check.crcs=true "$@" | cmp - "$work/sent-$topic"; done
}

# Each call continues at the offset that the last one committed.
check_group() {
  client -G smoke -e -q -X auto.offset.reset=earliest plain >>"$work/consumed"
  cmp "$work/consumed" "$work/sent-plain"
}

export KLAMM_TOPICS="$topics"
step="the first start"
start "$@"
produce_all
check_all
check_group
crash

if [ -n "${PEER-}" ]; then
  step="the other architecture"
  start "$PEER"
  produce_all
  check_all
  check_group
  crash
fi

step="recovery after kill -9"
start "$@"
produce_all
check_all
check_group
stop

step="TLS after a graceful shutdown"
start "$@" --tls
check_all -X security.protocol=ssl -X "ssl.ca.location=$work/secrets/ca.pem"
stop

if [ -n "${PEER-}" ]; then
  step="the other architecture after a graceful shutdown"
  start "$PEER" --override klamm.security.lower=tls
  check_all
  check_group
  stop
fi
echo "$*: all $(cat "$work"/sent-* | wc -l) records came back, in $SECONDS s"
