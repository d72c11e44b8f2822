#!/usr/bin/env bash
# package-image.sh build|lint|test   The container image as a tar file, made without a container engine; see package-common.sh.
# Two layers: a shell with the usual tools (Debian's static busybox and bash), and klamm.
. "$(dirname "$0")/package-common.sh"

build() {
  need dpkg-deb dpkg
  local base="$WORK/base" root="$WORK/root" package tool path
  mkdir -p "$base"/{bin,sbin,usr/bin,usr/sbin,etc,root} "$WORK/debian"
  (cd "$WORK/debian" && apt-get -qq -o APT::Sandbox::User=root download busybox-static bash-static) ||
    fail "apt cannot fetch busybox-static and bash-static: run 'apt-get update', then make again."
  for package in "$WORK"/debian/*.deb; do dpkg-deb --extract "$package" "$WORK/debian"; done
  cp "$WORK/debian/bin/busybox" "$base/bin/busybox"
  cp "$WORK/debian/bin/bash-static" "$base/bin/bash"
  for package in busybox bash; do
    install -D -m 644 "$WORK/debian/usr/share/doc/$package-static/copyright" "$base/usr/share/doc/$package/copyright"
  done
  "$base/bin/busybox" --list-full | while read -r path; do
    [ -e "$base/$path" ] || ln -s /bin/busybox "$base/$path"
  done
  install -d -m 1777 "$base/tmp"
  printf 'root:x:0:0:root:/root:/bin/bash\nappuser:x:1000:0::/opt/kafka:/bin/bash\n' >"$base/etc/passwd"
  printf 'root:x:0:\n' >"$base/etc/group"

  cp -r packages/image/root "$root"
  install -m 755 "$PROGRAM" "$root/usr/bin/klamm"
  install -D -m 644 LICENSE "$root/usr/share/doc/klamm/copyright"
  mkdir -p "$root"/{opt/kafka/{bin,config},etc/kafka/secrets,mnt/shared/config,var/lib/kafka/data}
  ln -s data "$root/var/lib/kafka/klamm"
  for tool in $("$PROGRAM" tools | sed -n 's/^  \([a-z0-9-]*\) .*/\1/p'); do
    # packages/image/root has its own kafka-storage.
    [ -e "$root/usr/bin/kafka-$tool" ] || ln -s klamm "$root/usr/bin/kafka-$tool"
  done
  # The names in apache/kafka end with .sh, those in cp-kafka do not.
  for path in "$root"/usr/bin/kafka-*; do ln -s "/usr/bin/${path##*/}" "$root/opt/kafka/bin/${path##*/}.sh"; done
  chmod -R go+rX "$base" "$root"
  python3 packages/image/build.py dist/klamm-image.tar "klamm:$VERSION" "$base" "$root"
  echo "dist/klamm-image.tar"
}

test_package() {
  need_podman
  local port
  container="klamm-test-$$"
  service=""
  clean_up() {
    podman rm --force --time 0 "$container" >/dev/null 2>&1 || true
    [ -z "$service" ] || kill "$service"
  }
  podman load --quiet --input dist/klamm-image.tar
  port="$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')"
  podman run --detach --no-healthcheck --name "$container" --publish "127.0.0.1:$port:$port" "klamm:$VERSION" \
    --listen "0.0.0.0:$port" --advertise "localhost:$port" >/dev/null
  wait_for_start
  produce_and_consume "localhost:$port"
  podman exec "$container" /opt/kafka/bin/kafka-topics.sh --bootstrap-server "localhost:$port" --list
  test_secrets
  test_modules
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

# Starts the image with the modules of Testcontainers, which take podman for Docker.
test_modules() {
  local test="$PWD/packages/image/test" image="localhost/klamm:8.0.0"
  podman system service --time 0 "unix://$WORK/socket" 2>"$WORK/service.log" &
  service=$!
  export DOCKER_HOST="unix://$WORK/socket" TESTCONTAINERS_RYUK_DISABLED=true
  export TESTCONTAINERS_HOST_OVERRIDE=localhost TESTCONTAINERS_CONNECTION_MODE=docker_host
  cd "$WORK"

  python3 -m venv venv
  venv/bin/pip install -q --disable-pip-version-check testcontainers==4.15.0 packaging
  module Python venv/bin/python "$test/start.py" "$image"

  need npm nodejs npm
  cp "$test/start.mjs" .
  npm install --silent --ignore-scripts @testcontainers/kafka@11.14.0 >/dev/null
  module Node.js node start.mjs "$image"

  need go golang-go
  mkdir go
  cp "$test/main.go" go
  (cd go && go mod init start && go get github.com/testcontainers/testcontainers-go/modules/kafka@v0.40.0 && go build -o start .) 2>"$WORK/log" ||
    fail "$(tail -n 5 "$WORK/log")"
  module Go go/start "$image"

  need mvn maven default-jdk-headless
  mvn --batch-mode --quiet --file "$test/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath \
    -Dmdep.outputFile="$WORK/classpath"
  module "Java KafkaContainer" java -cp "$(cat classpath)" "$test/Start.java" "$image" apache/kafka
  module "Java ConfluentKafkaContainer" java -cp "$(cat classpath)" "$test/Start.java" "$image" confluentinc/cp-kafka
}

# module NAME COMMAND…: the command prints an address, serves there, and ends with its input
module() {
  local address input process
  echo "$1:"
  shift
  coproc MODULE { "$@" 2>"$WORK/log"; }
  input="${MODULE[1]}" process="$MODULE_PID"
  read -r address <&"${MODULE[0]}" || fail "$(tail -n 5 "$WORK/log")"
  produce_and_consume "${address#PLAINTEXT://}"
  exec {input}>&-
  wait "$process"
}

wait_for_start() {
  local attempt
  for attempt in $(seq 300); do
    ! podman logs "$container" 2>&1 | grep -q 'Transitioning from RECOVERY to RUNNING' || return 0
    sleep 0.1
  done
  fail "the container was not ready after $attempt attempts: $(podman logs --tail 5 "$container" 2>&1)"
}

main "$@"
