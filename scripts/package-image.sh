#!/usr/bin/env bash
# package-image.sh build|lint|test|examples   The container image as a tar file, made without a container engine; see package-common.sh.
# Two layers: a shell with the usual tools (Debian's static busybox and bash) and CA certificates; and klamm.
#   examples   runs the Compose files of examples/ with the built image. It needs root.
. "$(dirname "$0")/package-common.sh"
. scripts/example.sh
. scripts/conda.sh

MANUAL="$PWD/docs/start/image.md"
TESTS="$PWD/packages/image/test"

# The image has no manifest with a version of its own.
check_versions() { :; }

build() {
  [[ "$PLATFORM" = linux-* ]] || fail "an image needs a Linux program: set TARGET to $TARGET_ARCH-unknown-linux-gnu."
  umask 022
  build_base "$WORK/base"
  build_root "$WORK/root"
  python3 packages/image/build.py "$DIST/klamm-image.tar" "klamm:$VERSION" "$DEBIAN_ARCH" "$WORK/base" "$WORK/root"
  echo "$DIST/klamm-image.tar"
}

build_base() {
  local base="$1" debs="$WORK/debian" package path
  mkdir -p "$base"/{usr/{bin,sbin},usr/share/doc/{busybox,bash,ca-certificates},etc/ssl/certs,root,tmp}
  chmod 1777 "$base/tmp"
  ln -s usr/bin "$base/bin"
  ln -s usr/sbin "$base/sbin"
  extract_debs "$debs" busybox-static bash-static
  # Packages since Debian 13 and Ubuntu 24.04 have their programs in /usr/bin.
  cp "$(find "$debs" -type f -path '*/bin/busybox')" "$base/usr/bin/busybox"
  cp "$(find "$debs" -type f -path '*/bin/bash-static')" "$base/usr/bin/bash"
  for package in busybox bash; do cp "$debs/usr/share/doc/$package-static/copyright" "$base/usr/share/doc/$package"; done
  # busybox's shell prefers its own `nc` and `timeout` to those on the PATH, and has no /dev/tcp.
  ln -s bash "$base/usr/bin/sh"
  on_target "$base/usr/bin/busybox" --list-full | while read -r path; do
    [ -e "$base/$path" ] || [ -L "$base/$path" ] || ln -s /usr/bin/busybox "$base/$path"
  done
  printf '%s\n' root:x:0:0:root:/root:/bin/bash appuser:x:1000:0::/opt/kafka:/bin/bash redpanda:x:101:101::/var/lib/redpanda:/bin/bash \
    >"$base/etc/passwd"
  printf '%s\n' root:x:0: appuser:x:1000: redpanda:x:101: >"$base/etc/group"
  # Mozilla's only: this machine's bundle may have private CAs too.
  need /usr/sbin/update-ca-certificates ca-certificates
  LC_ALL=C awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$base/etc/ssl/certs/ca-certificates.crt"
  [ ! -e /usr/share/doc/ca-certificates/copyright ] || cp /usr/share/doc/ca-certificates/copyright "$base/usr/share/doc/ca-certificates"
}

build_root() {
  local root="$1" path copy command tool
  cp -r packages/image/root "$root"
  mkdir -p "$root"/{usr/share/doc/klamm,opt/kafka/bin,etc/kafka/secrets,etc/redpanda,mnt/shared/config,var/lib/kafka/data}
  install -m 755 "$PROGRAM" "$root/usr/bin/klamm"
  # The program of a release is static. That of `make build` needs this machine's libraries.
  for path in $(ldd "$PROGRAM" 2>/dev/null | grep -o '/[^ ]* (0x' | cut -d ' ' -f 1); do
    echo "The program needs $path, which this image has without its license: do not distribute it." >&2
    # The image has no ld.so.cache, so the libraries of a compiler outside the system's directories go into one of those.
    if [[ "$path" = /lib* || "$path" = /usr/lib* ]]; then copy="$root$path"; else copy="$root/usr/lib/${path##*/}"; fi
    install -D "$path" "$copy"
  done
  cp LICENSE "$root/usr/share/doc/klamm/copyright"
  if [ -e Cargo.lock ]; then
    write_notices "$root/usr/share/doc/klamm/THIRD-PARTY-NOTICES"
  else
    echo "There is no Cargo.lock, so this image lacks the third-party notices: do not distribute it." >&2
  fi
  ln -s data "$root/var/lib/kafka/klamm"
  grep '^/' packages/image/commands | while read -r path command; do
    mkdir -p "$(dirname "$root$path")"
    echo '#!/bin/bash' >"$root$path"
    [ "$command" = - ] || echo "exec /usr/bin/klamm container $command \"\$@\"" >>"$root$path"
    chmod 755 "$root$path"
  done
  for tool in $(on_target "$PROGRAM" tools | sed -n 's/^  \([a-z0-9-]*\) .*/\1/p'); do
    [ -e "$root/usr/bin/kafka-$tool" ] || ln -s klamm "$root/usr/bin/kafka-$tool"
  done
  # The names in cp-kafka have no .sh, those in the other images do.
  for path in "$root"/usr/bin/{kafka,zookeeper}-*; do ln -s "/usr/bin/${path##*/}" "$root/opt/kafka/bin/${path##*/}.sh"; done
  ln -s /opt/kafka/bin "$root/opt/bitnami/kafka/bin"
  # Other images work in /, so commands for them say ./opt/…; a link to /opt itself would be a loop.
  mkdir -p "$root/opt/kafka/opt/kafka"
  for path in kafka/bin kafka/config bitnami; do ln -s "/opt/$path" "$root/opt/kafka/opt/$path"; done
  mkdir -p "$root"/{etc/kafka,opt/bitnami/kafka/config}/kraft
  for path in opt/kafka/config etc/kafka {etc/kafka,opt/bitnami/kafka/config}/kraft; do
    cp "$root/opt/kafka/config/kraft/server.properties" "$root/$path"
  done
  cp "$root"/opt/bitnami/kafka/config/{producer,consumer}.properties
  chmod -R go+rX "$root"
}

test_package() {
  need_podman
  local port
  container="klamm-test-$$"
  service="" checker=""
  files=()
  clean_up() {
    [ -z "$checker" ] || kill "$checker"
    [ "${#files[@]}" = 0 ] || compose down --volumes --timeout 0 || true
    podman rm --force --time 0 "$container" >/dev/null 2>&1 || true
    podman volume rm --force "$container" >/dev/null 2>&1 || true
    [ -z "$service" ] || kill "$service"
  }
  podman load --quiet --input "$DIST/klamm-image.tar"
  port="$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')"
  podman run --detach --no-healthcheck --name "$container" --publish "127.0.0.1:$port:$port" "klamm:$VERSION" \
    --listen "0.0.0.0:$port" --advertise "localhost:$port" >/dev/null
  wait_for_start
  produce_and_consume "localhost:$port"
  podman exec "$container" /opt/kafka/bin/kafka-topics.sh --bootstrap-server "localhost:$port" --list
  test_secrets
  test_dialects
  test_health
  serve_docker_api
  test_zookeeper
  test_one_service
  test_modules
  test_frameworks
}

# serve_docker_api [WRAPPER…]: Compose and Testcontainers take podman for Docker.
serve_docker_api() {
  "$@" podman system service --time 0 "unix://$WORK/socket" 2>"$WORK/service.log" &
  service=$!
  export DOCKER_HOST="unix://$WORK/socket" TESTCONTAINERS_RYUK_DISABLED=true
  export TESTCONTAINERS_HOST_OVERRIDE=localhost TESTCONTAINERS_CONNECTION_MODE=docker_host
  conda_programs docker-compose docker-compose=5.5.1
  eventually test -S "$WORK/socket"
}

# example NAME: prints the block of the manual with this marker
example() {
  sed -n "/^<!-- example: $1;/,/^\`\`\`\$/p" "$MANUAL" | sed '1,2d; $d' | grep '' || fail "$MANUAL has no example $1"
}

# eventually COMMAND…: repeats the command until it succeeds
eventually() {
  local end=$((SECONDS + 120))
  until "$@" >"$WORK/attempt" 2>&1; do
    [ "$SECONDS" -lt "$end" ] || fail "still failing: $*: $(tail -n 5 "$WORK/attempt")"
    sleep 0.2
  done
}

# Without a broker that is ready, only a container that is not meant to have one is healthy.
test_health() {
  printf '%s\n' '#!/bin/bash' 'sleep 600' 'exec start-kafka.sh' >"$WORK/later"
  chmod 755 "$WORK/later"
  health healthy -- tail -f /dev/null
  health healthy --env KAFKA_LISTENERS=PLAINTEXT://:9092 -- sleep infinity
  health healthy --entrypoint sh -- -c 'klamm topics --help; while sleep 600; do :; done'
  health unhealthy -- sh -c 'sleep 600; /etc/confluent/docker/run'
  health unhealthy --volume "$WORK/later:/later" -- /later
  health unhealthy --env KAFKA_LISTENERS=PLAINTEXT://:9092 -- sh -c 'until [ -e /tmp/script ]; do sleep 1; done; /tmp/script'
  # These brokers wait for a quorum, or have exited.
  health unhealthy --env KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093,2@localhost:9094 -- /etc/kafka/docker/run
  health unhealthy -- klamm --ephemeral --join localhost:9
  health unhealthy -- sh -c 'start-kafka.sh --no-such-option; exec sleep 600'
}

# health STATE OPTION… -- COMMAND…
health() {
  local expected="$1" found=healthy options=()
  shift
  while [ "$1" != -- ]; do
    options+=("$1")
    shift
  done
  shift
  podman rm --force --volumes --time 0 "$container" >/dev/null
  podman run --detach --no-healthcheck --network none --name "$container" "${options[@]}" "klamm:$VERSION" "$@" >/dev/null
  eventually podman exec "$container" sh -c '! grep -aq "entrypoin[t]" /proc/1/cmdline'
  podman exec "$container" klamm-healthcheck >"$WORK/log" || found=unhealthy
  [[ "$found" = "$expected" && ("$found" = healthy || -s "$WORK/log") ]] || fail "$found: $* $(cat "$WORK/log")"
}

compose() { docker-compose --progress quiet --project-name "$container" "${files[@]}" "$@"; }
tools() { podman exec --interactive "$container-tools-1" "$@"; }

# up SERVICE…: starts all, and waits for these to be healthy. Without systemd, podman runs no health check by itself.
up() {
  local name
  compose up --detach --pull never
  for name; do eventually podman healthcheck run "$container-$name-1"; done
}

has_three_voters() {
  [ "$(tools klamm metadata-quorum --bootstrap-server "$1" describe --replication | grep -Ec 'Leader|Follower')" = 3 ]
}

# The brokers form one cluster, and keep it in new containers, also when the founder has lost its volume.
test_zookeeper() {
  local step broker
  files=(--file "$TESTS/zookeeper.yaml")
  for step in new recreated replaced; do
    up kafka1 kafka2 kafka3 zookeeper tools
    [ "$step" != new ] || echo apples | tools rpk topic produce orders --brokers kafka3:7003
    for broker in kafka1:7001 kafka2:7002 kafka3:7003; do
      eventually has_three_voters "$broker"
      [ "$(tools timeout 60 rpk topic consume orders -n 1 -f %v --brokers "$broker" </dev/null)" = apples ] || fail "$step: $broker lacks the record"
    done
    tools rpk topic describe orders -p --brokers kafka1:7001 | grep -F '[1 2 3]' || fail "$step: the topic lacks replicas"
    compose down --timeout 2
    [ "$step" != recreated ] || podman volume rm "${container}_one" >/dev/null
  done
  compose down --volumes
}

test_one_service() {
  example one-service >"$WORK/compose.yaml"
  files=(--file "$WORK/compose.yaml" --file "$TESTS/beside.yaml")
  up kafka tools
  echo apples | tools rpk topic produce orders --brokers broker:29092
  tools cub zk-ready zookeeper:2181 10
  tools curl -fsS -H 'Content-Type: application/json' -d '{"schema": "\"string\""}' http://schema-registry:8081/subjects/orders-value/versions
  compose down
  up kafka
  [ "$(tools rpk topic consume orders -o :end -f %v --brokers kafka:29092)" = apples ] || fail "the record is gone"
  [ "$(tools curl -fsS http://schema-registry:8081/subjects)" = '["orders-value"]' ] || fail "the schema is gone"
  tools curl -fsS http://kafka-ui:8080/topics | grep -c orders || fail "the console does not show the topic"
  compose down --volumes
  files=()
}

# The manual's snippets for Spring Boot and Quarkus, each in a project with one test.
test_frameworks() {
  local name
  need_toolchains java
  for name in spring quarkus; do
    mkdir -p "$WORK/$name"/src/{test/java,main/resources}
    cp "$TESTS/$name/pom.xml" "$WORK/$name"
    cp "$TESTS/$name"/*.java "$WORK/$name/src/test/java"
  done
  example spring | diff - "$TESTS/spring/KlammConfiguration.java" || fail "the manual has another KlammConfiguration"
  example quarkus | cat - "$TESTS/quarkus/channels.properties" >"$WORK/quarkus/src/main/resources/application.properties"
  for name in spring quarkus; do
    mvn --batch-mode --file "$WORK/$name/pom.xml" -DfailIfNoTests -DargLine=-XX:TieredStopAtLevel=1 test >"$WORK/log" 2>&1 ||
      fail "$name: $(grep -E "ERROR|Caused by" "$WORK/log" | grep -v "\sat " | head -n 20)"
    grep 'Container klamm.* started' "$WORK/log" || fail "$name has not started the image"
  done
}

# A new container has the CA that an earlier one left in the volume.
test_secrets() {
  local authorities=()
  mkdir -m 777 "$WORK/volume"
  for _ in 1 2; do
    podman rm --force --time 0 "$container" >/dev/null
    podman run --detach --no-healthcheck --name "$container" --volume "$WORK/volume:/var/lib/kafka/data" "klamm:$VERSION" --tls >/dev/null
    wait_for_start
    authorities+=("$(podman exec "$container" cat /var/lib/kafka/data/klamm-tls/ca.pem)")
  done
  [ "${authorities[0]}" = "${authorities[1]}" ] || fail "a new container has another CA"
  podman exec "$container" test ! -e /var/lib/kafka/klamm-tls || fail "a CA is outside the volume"
}

# The start commands, volumes, users and health checks of other images. crates/container tests their variables.
test_dialects() {
  local check
  podman rm --force --time 0 "$container" >/dev/null
  for check in './opt/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --create --topic kept' \
    '/opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --describe --topic kept'; do
    podman run --detach --no-healthcheck --name "$container" --user 1001:1001 --volume "$container:/bitnami/kafka" \
      --env KAFKA_CFG_LISTENERS=PLAINTEXT://:9092 --entrypoint /entrypoint.sh "klamm:$VERSION" /run.sh >/dev/null
    wait_for_start
    podman exec "$container" sh -c "$check"
    podman rm --force --volumes --time 0 "$container" >/dev/null
  done
  podman run --detach --no-healthcheck --name "$container" "klamm:$VERSION" redpanda start '--kafka-addr a://0.0.0.0:19092' >/dev/null
  wait_for_start
  for check in 'rpk cluster health --exit-when-healthy' 'rpk topic create orders' 'curl -f localhost:9644/v1/status/ready' 'curl -f localhost:8081/subjects' \
    'timeout 9 sh -c "nc -z localhost 19092"' 'cub kafka-ready -b localhost:19092 1 9' 'test -s /etc/ssl/certs/ca-certificates.crt'; do
    podman exec "$container" sh -c "$check" || fail "failed in the container: $check"
  done
}

# Starts the image with the modules of Testcontainers.
test_modules() {
  local image="localhost/klamm:8.0.0"
  cd "$WORK"

  python3 -m venv venv
  venv/bin/pip install -q --disable-pip-version-check testcontainers==4.16.0 packaging
  module Python venv/bin/python "$TESTS/start.py" "$image"

  need_toolchains node
  cp "$TESTS/start.mjs" .
  npm install --silent --ignore-scripts @testcontainers/kafka@12.2.0 >/dev/null
  # This module waits for the image's health check.
  run_health_checks label=org.testcontainers=true >/dev/null 2>&1 &
  checker=$!
  module Node.js node start.mjs "$image"

  need_toolchains go
  mkdir go
  cp "$TESTS/main.go" go
  (cd go && go mod init start && go get github.com/testcontainers/testcontainers-go/modules/kafka@v0.45.0 && go build -o start .) 2>"$WORK/log" ||
    fail "$(tail -n 5 "$WORK/log")"
  module Go go/start "$image"

  need_toolchains java
  mvn --batch-mode --quiet --file "$TESTS/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath \
    -Dmdep.outputFile="$WORK/classpath"
  module "Java KafkaContainer" java -cp "$(cat classpath)" "$TESTS/Start.java" "$image" apache/kafka
  module "Java ConfluentKafkaContainer" java -cp "$(cat classpath)" "$TESTS/Start.java" "$image" confluentinc/cp-kafka
}

# module NAME COMMAND…: the command prints an address, serves there, and ends with its input
module() {
  local address process
  echo "$1:"
  shift
  rm -f "$WORK"/{input,output}
  mkfifo "$WORK"/{input,output}
  "$@" <"$WORK/input" >"$WORK/output" 2>"$WORK/log" &
  process=$!
  exec 7>"$WORK/input" 8<"$WORK/output"
  read -r address <&8 || fail "$(tail -n 5 "$WORK/log")"
  produce_and_consume "${address#PLAINTEXT://}"
  exec 7>&-
  wait "$process"
  exec 8<&-
}

wait_for_start() {
  local attempt
  for attempt in $(seq 300); do
    ! podman logs "$container" 2>&1 | grep -q 'Transitioning from RECOVERY to RUNNING' || return 0
    sleep 0.1
  done
  fail "the container was not ready after $attempt attempts: $(podman logs --tail 5 "$container" 2>&1)"
}

# The examples publish fixed ports, so their engine has a network namespace of its own.
test_examples() {
  need_podman
  need kcat kcat
  service="" checker=""
  export COMPOSE_PROJECT_NAME="klamm-test-$$" COMPOSE_PROGRESS=quiet
  clean_up() {
    [ -z "$checker" ] || kill "$checker"
    [ -n "$service" ] || return 0
    docker-compose down --volumes --timeout 0 || true
    podman rmi --ignore localhost/klamm-test-prometheus >/dev/null || true
    kill "$service"
  }
  podman load --quiet --input "$DIST/klamm-image.tar"
  import_prometheus
  serve_docker_api unshare --net
  on_host ip link set lo up
  run_health_checks "name=$COMPOSE_PROJECT_NAME" >/dev/null 2>&1 &
  checker=$!
  mkdir "$WORK/bin"
  printf '%s\n' '#!/bin/sh' 'shift' 'exec timeout 300 docker-compose "$@"' >"$WORK/bin/docker"
  chmod +x "$WORK/bin/docker"
  PATH="$WORK/bin:$PATH"
  test_compose_single
  test_compose_cluster
}

on_host() { nsenter --target "$service" --net timeout 60 "$@"; }

# prints TEXT COMMAND…
prints() { "${@:2}" | grep -F "$1" >/dev/null || { echo "no '$1' from ${*:2}" >&2 && return 1; }; }

# run_health_checks FILTER: does what podman leaves to systemd, for the containers that match
run_health_checks() {
  while sleep 2; do
    podman ps --quiet --filter "$1" --filter health=starting | xargs -r -n 1 podman healthcheck run || true
  done
}

import_prometheus() {
  local program
  program="$(command -v prometheus)" || fail "prometheus is missing: run 'make test-compose', which installs it."
  install -D "$program" "$WORK/prometheus/prometheus"
  { ldd "$program" || true; } | sed -n 's|.*\s\(/[^ ]*\) (0x.*|\1|p' | xargs -r cp --parents --target-directory "$WORK/prometheus"
  tar -c -C "$WORK/prometheus" . | podman import --quiet - localhost/klamm-test-prometheus
}

test_compose_single() {
  run_example compose-single
  cd "$WORK/examples/compose-single"
  eventually prints apples docker compose logs app
  docker compose down
  docker compose up --wait
  prints apples on_host kcat -b localhost:9092 -C -e -q -t orders
  prints '[]' on_host curl -fsS http://localhost:8081/subjects
  prints orders on_host curl -fsS http://localhost:9404/topics
  docker compose down --volumes
  echo "compose-single passes"
}

has_series() { prints '"value"' on_host curl -fsS http://localhost:9090/api/v1/query --data-urlencode "query=$1"; }

test_compose_cluster() {
  local port
  export COMPOSE_FILE="compose.yaml:$TESTS/monitoring.yaml"
  prints apples run_example compose-cluster
  cd "$WORK/examples/compose-cluster"
  eventually has_series 'ALERTS{alertname="KlammDown", instance="kafka3:9404"}'
  docker compose start kafka3
  eventually has_series 'sum(up) == 3 and sum(kafka_topic_partition_in_sync_replica{topic="orders"}) == 9'
  for port in 9192 9292 9392; do prints apples on_host kcat -b "localhost:$port" -C -e -q -t orders; done
  prints orders on_host curl -fsS http://localhost:9404/topics
  echo "compose-cluster passes"
}

if [ "${1:-}" = examples ]; then test_examples; else main "$@"; fi
