#!/usr/bin/env bash
# package-debian.sh build|lint|test   The Debian package; see package-common.sh.
. "$(dirname "$0")/package-common.sh"

build() {
  need dpkg-deb dpkg
  local root="$WORK/root" script file="$DIST/klamm_${VERSION}_$DEBIAN_ARCH.deb"
  [[ "$PLATFORM" = linux-* ]] || fail "there is no Debian package for $PLATFORM."
  mkdir -p "$root/DEBIAN"
  install -D -m 755 "$PROGRAM" "$root/usr/bin/klamm"
  install -D -m 644 packages/debian/klamm.service "$root/lib/systemd/system/klamm.service"
  install -D packages/debian/server.properties "$root/etc/klamm/server.properties"
  install -D -m 644 packages/debian/copyright "$root/usr/share/doc/klamm/copyright"
  write_notices "$root/usr/share/doc/klamm/THIRD-PARTY-NOTICES"
  for script in preinst postinst prerm postrm; do install -m 755 "packages/debian/$script" "$root/DEBIAN/$script"; done
  echo /etc/klamm/server.properties >"$root/DEBIAN/conffiles"
  cat >"$root/DEBIAN/control" <<END
Package: klamm
Version: $(echo "$VERSION" | tr - '~')
Architecture: $DEBIAN_ARCH
Maintainer: ${OWNER_NAME:-unknown} <${OWNER_EMAIL:-unknown@klamm.invalid}>
Section: net
Priority: optional
Depends: adduser
Installed-Size: $(du -sk --exclude=DEBIAN "$root" | cut -f 1)
Description: Kafka-compatible broker in one program
 A durable broker for Kafka clients, without a JVM. It runs as the service
 klamm, is configured by /etc/klamm/server.properties with the keys of Apache
 Kafka, and keeps its data in /var/lib/klamm.
END
  [ -z "$REPOSITORY_URL" ] || echo "Homepage: $REPOSITORY_URL" >>"$root/DEBIAN/control"
  chmod -R u=rwX,go=rX "$root"
  chmod 755 "$root/DEBIAN"/{preinst,postinst,prerm,postrm}
  # postinst gives it to the group klamm.
  chmod 640 "$root/etc/klamm/server.properties"
  rm -f "$DIST"/klamm_*_"$DEBIAN_ARCH.deb"
  dpkg-deb --build --root-owner-group -Zxz "$root" "$file" >/dev/null
  echo "$file"
}

# Boots Debian with systemd in a container.
boot() {
  need_podman
  local image=localhost/klamm-test-debian
  container="klamm-test-$$"
  if ! podman image exists "$image"; then
    need debootstrap debootstrap
    debootstrap --variant=minbase --include=adduser,systemd,systemd-sysv bookworm "$WORK/debian" http://deb.debian.org/debian >"$WORK/log" ||
      fail "debootstrap: $(tail -n 1 "$WORK/log")"
    tar -C "$WORK/debian" --exclude='./proc/*' --exclude='./sys/*' -c . | podman import --quiet - "$image"
  fi
  clean_up() { podman rm --force --time 0 "$container" >/dev/null; }
  # Without SYS_ADMIN, systemd silently skips the unit's sandbox.
  podman run --detach --name "$container" --systemd=always --cap-add SYS_ADMIN --publish 127.0.0.1::9092 --volume "$DIST:/dist:ro" \
    --tmpfs /var/lib/klamm --tmpfs /srv "$image" /sbin/init >/dev/null
  until [[ "$(inside systemctl is-system-running --wait 2>/dev/null)" =~ running|degraded ]]; do sleep 0.2; done
  port="$(podman port "$container" 9092 | cut -d : -f 2)"
}

inside() { podman exec "$container" "$@"; }
install_package() { inside dpkg --install "/dist/klamm_${VERSION}_$DEBIAN_ARCH.deb" >/dev/null; }

# configure LINE…: replaces the configuration; restart returns when the service has started
configure() {
  printf '%s\n' listeners=PLAINTEXT://0.0.0.0:9092 "advertised.listeners=PLAINTEXT://localhost:$port" "$@" |
    podman exec --interactive "$container" sh -c 'cat >/etc/klamm/server.properties'
}
restart() { inside sh -c 'systemctl reset-failed klamm; timeout 60 systemctl restart klamm'; }

# prints PATTERN COMMAND…: waits until a command in the container prints the pattern
prints() {
  local pattern="$1" deadline=$((SECONDS + 60))
  shift
  until [[ "$(inside "$@")" =~ $pattern ]]; do
    [ "$SECONDS" -lt "$deadline" ] || fail "$* does not print '$pattern': $(inside "$@")"
    sleep 0.2
  done
}
has_status() { prints "$1" systemctl show --property StatusText klamm; }
has_logged() { prints "$1" journalctl --unit klamm; }
has_record() { [ "$(timeout 60 kcat -b "localhost:$port" -t packages -C -e -q)" = hello ] || fail "the record is lost $1"; }

test_installation() {
  # The line of the manual. The container has no sudo, and apt would ask no question here.
  inside sh -c "sudo() { \"\$@\"; }; cd /; $(grep '^sudo apt install' docs/start/packages.md | sed "s/amd64/$DEBIAN_ARCH/")" >/dev/null
  has_status 'serving on 127.0.0.1:9092'
  [ -z "$(inside systemd-analyze verify klamm.service 2>&1)" ] || fail "systemd-analyze verify has findings"
  config_is_private() {
    [ "$(inside stat --format '%U:%G %a' /etc/klamm/server.properties)" = 'root:klamm 640' ] || fail "server.properties is not private $1"
  }
  config_is_private "after the installation"
  inside sh -c 'cd /etc/klamm && chgrp root server.properties && chmod 644 server.properties'
  install_package
  config_is_private "after an upgrade"
}

test_data_directories() {
  local directory
  inside install -d -o klamm -g klamm /srv/kafka /home/kafka /usr/local/kafka
  for directory in /var/lib/klamm /srv/kafka /home/kafka; do
    configure "log.dirs=$directory"
    restart
    produce_and_consume "localhost:$port"
    restart
    has_record "after a restart in $directory"
  done
  configure log.dirs=/tmp/kafka-logs
  if restart 2>/dev/null; then fail "the service starts with data in /tmp"; fi
  has_logged 'may be lost at the next boot'
  configure log.dirs=/usr/local/kafka
  if restart 2>/dev/null; then fail "the sandbox has no effect"; fi
  has_logged 'add it to ReadWritePaths='
  # systemd would go on trying, with the next test's configuration.
  inside systemctl stop klamm
}

test_upgrade_from_private_tmp() {
  configure log.dirs=/tmp/kraft-combined-logs
  inside sh -c 'sed -i "s/^Type=/PrivateTmp=true\n&/" /lib/systemd/system/klamm.service && systemctl daemon-reload'
  if restart 2>/dev/null; then fail "the service starts with data that systemd would delete"; fi
  has_logged 'systemd would delete the data directory'
  # Earlier programs had no such check.
  inside sh -c 'sed -i "s/^ExecStart=/&env -u SYSTEMD_EXEC_PID /" /lib/systemd/system/klamm.service && systemctl daemon-reload'
  restart
  produce_and_consume "localhost:$port"
  inside test ! -e /tmp/kraft-combined-logs
  install_package
  # The package has saved the data in the system's /tmp, where the service refuses it.
  inside mv /tmp/kraft-combined-logs /srv/rescued
  configure log.dirs=/srv/rescued
  restart
  has_record "after an upgrade"
}

test_port_that_is_taken_for_a_while() {
  configure log.dirs=/var/lib/klamm
  inside systemctl stop klamm
  inside systemd-run --quiet --unit other --property Type=notify /usr/bin/klamm --ephemeral --listen 0.0.0.0:9092
  if restart 2>/dev/null; then fail "the service starts on a port that is taken"; fi
  # As often as systemd's default limit allows.
  prints '=[5-9]' systemctl show --property NRestarts klamm
  prints auto-restart systemctl show --property SubState klamm
  inside systemctl stop other
  prints running systemctl show --property SubState klamm
  has_record "after the port became free"
}

test_first_node_of_a_cluster() {
  configure log.dirs=/srv/kafka-1 node.id=1 process.roles=broker,controller controller.listener.names=CONTROLLER \
    listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://localhost:9093 controller.quorum.voters=1@localhost:9093,2@localhost:9094,3@localhost:9095
  inside install -d -o klamm -g klamm /srv/kafka-1
  restart
  has_status 'unreachable voters: 2 at localhost:9094'
}

test_purge_with_a_disk_below_the_data_directory() {
  inside sh -c 'cd /var/lib && umount klamm && mkdir klamm/disk && mount -t tmpfs tmpfs klamm/disk'
  install_package
  inside dpkg --purge klamm >/dev/null 2>&1 || fail "purge fails if a disk is mounted below /var/lib/klamm"
}

test_package() {
  boot
  test_installation
  test_data_directories
  test_upgrade_from_private_tmp
  test_port_that_is_taken_for_a_while
  test_first_node_of_a_cluster
  inside dpkg --purge klamm >/dev/null
  [ -z "$(inside ls -A /var/lib/klamm)" ] || fail "the data is still there after purge"
  test_purge_with_a_disk_below_the_data_directory
}

main "$@"
