#!/usr/bin/env bash
# setup-test.sh [STEP…]   The installer of the tests. Without arguments it runs all steps:
#   core        checks the machine, and installs all that `make test` needs
#   system      checks the prerequisites of `make test-all`, and installs its packages with apt
#   promtool    the part of `system` that `make lifetime` needs
#   ecosystem   after `system`: installs pinned clients and frameworks into the cache, each with the `setup` script of its folder
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh
. scripts/conda.sh
export KLAMM_CACHE="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}" PATH="$PATH:/usr/sbin:/sbin"
# Maven's runs are too short to gain from the optimizing JIT compiler.
export MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1"

[ "$(uname -s)" = Linux ] ||
  fail "the integration tests need Linux (/proc, namespaces, preloaded libraries, Debian's packages). Run 'make quick' for the unit and protocol tests, or 'make test' in a Linux container: see docs/internals/development.md."

# install_missing PACKAGE[:COMMAND or /FILE]…: the command defaults to the name of the package
install_missing() {
  local entry missing=()
  for entry in "$@"; do
    case "${entry#*:}" in
      /*) [ -e "${entry#*:}" ] ;;
      *) command -v "${entry#*:}" >/dev/null ;;
    esac || missing+=("${entry%%:*}")
  done
  [ "${#missing[@]}" = 0 ] || install_packages "${missing[@]}"
}

check_namespaces() {
  local probe=(--net --mount sh -c 'ip link set lo up && mount -t tmpfs none /mnt') fix
  ! unshare "${probe[@]}" 2>/dev/null || return 0
  ! unshare --user --map-root-user "${probe[@]}" 2>/dev/null || return 0
  fix="start this container with --privileged, or enable unprivileged user namespaces"
  if [ "$(id -u)" != 0 ] && grep -qsx 1 /proc/sys/kernel/apparmor_restrict_unprivileged_userns; then
    fix="allow them until the next boot with 'sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0'"
  fi
  fail "some tests need mount and network namespaces, which this user cannot create: $fix. 'make quick' needs none."
}

set_up() { "$1" </dev/null || fail "$1 failed; see above."; }

core() {
  need_toolchains python pinned-python
  install_missing kcat curl openssl iproute2:ip procps:pgrep mount
  check_namespaces
  set_up integration/clients/confluent-kafka-python/setup
}

# Debian 13 and Ubuntu 24.04 renamed libraries for their 64-bit time_t.
library_package() { if apt-cache show "$1t64" 2>/dev/null | grep '^Package:' >/dev/null; then echo "$1t64"; else echo "$1"; fi; }

install_prometheus() { command -v prometheus >/dev/null || unpack_packages prometheus prometheus; }

system() {
  local problems libraries=() library
  problems="$(missing_toolchains node go java)"
  (conda_programs weed seaweedfs=4.18) || problems+=$'\n  micromamba, which installs SeaweedFS: https://mamba.readthedocs.io'
  command -v chromium-headless-shell >/dev/null || grep -qsx ID=debian /etc/os-release ||
    problems+=$'\n  chromium-headless-shell, which only Debian packages'
  [ -z "$problems" ] || fail "'make test-all' needs these on the PATH; 'make test' does not:$problems"

  install_missing shellcheck e2fsprogs:mkfs.ext4 qemu-user:qemu-x86_64 \
    protobuf-compiler:protoc libprotobuf-dev:/usr/include/google/protobuf/timestamp.proto \
    pkg-config zlib1g-dev:/usr/include/zlib.h libzstd-dev:/usr/include/zstd.h libssl-dev:/usr/include/openssl/ssl.h \
    chromium-headless-shell fonts-dejavu-core:/usr/share/fonts/truetype/dejavu/DejaVuSans.ttf
  install_prometheus
  # A KDC with its tools, and Kerberos for kcat.
  [ ! -d "$KLAMM_CACHE/kerberos" ] || return 0
  for library in libkdb5-10 libverto1 libverto-libev1 libev4 libgssrpc4; do libraries+=("$(library_package "$library")"); done
  unpack_packages kerberos krb5-kdc krb5-admin-server krb5-user libkadm5srv-mit12 libkadm5clnt-mit12 libsasl2-modules-gssapi-mit "${libraries[@]}"
}

ecosystem() {
  local setup
  # Apache Kafka with its console tools, and the release before, for clusters that are being upgraded.
  set_up integration/peer/fetch
  KAFKA_VERSION=4.3.1 set_up integration/peer/fetch
  # The last release with the request versions that Kafka 4 removed.
  KAFKA_VERSION=3.9.1 set_up integration/peer/fetch
  for setup in integration/{frameworks,clients}/*/setup integration/{console,differential,manual,lab,helpers,release}/setup; do set_up "$setup"; done
}

[ "$#" != 0 ] || set -- system core ecosystem
for step in "$@"; do
  case "$step" in
    core) core ;;
    system) system ;;
    promtool) install_prometheus ;;
    ecosystem) ecosystem ;;
    *) fail "unknown step $step: say core, system, promtool or ecosystem." ;;
  esac
done
