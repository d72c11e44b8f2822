#!/usr/bin/env bash
# package-debian.sh build|lint|test   The Debian package; see package-common.sh.
. "$(dirname "$0")/package-common.sh"

build() {
  need dpkg-deb dpkg
  local root="$WORK/root" script architecture
  case "$(uname -m)" in x86_64) architecture=amd64 ;; aarch64) architecture=arm64 ;; *) fail "there is no Debian package for $(uname -m)" ;; esac
  mkdir -p "$root/DEBIAN"
  install -D -m 755 "$PROGRAM" "$root/usr/bin/klamm"
  install -D -m 644 packages/debian/klamm.service "$root/lib/systemd/system/klamm.service"
  install -D packages/debian/server.properties "$root/etc/klamm/server.properties"
  install -D -m 644 packages/debian/copyright "$root/usr/share/doc/klamm/copyright"
  for script in postinst prerm postrm; do install -m 755 "packages/debian/$script" "$root/DEBIAN/$script"; done
  echo /etc/klamm/server.properties >"$root/DEBIAN/conffiles"
  cat >"$root/DEBIAN/control" <<END
Package: klamm
Version: $VERSION
Architecture: $architecture
Maintainer: klamm maintainers <maintainers@klamm.invalid>
Section: net
Priority: optional
Depends: adduser
Installed-Size: $(du -sk --exclude=DEBIAN "$root" | cut -f 1)
Description: Kafka-compatible broker in one program
 A durable broker for Kafka clients, without a JVM. It runs as the service
 klamm, is configured by /etc/klamm/server.properties with the keys of Apache
 Kafka, and keeps its data in /var/lib/klamm.
END
  chmod -R u=rwX,go=rX "$root"
  chmod 755 "$root/DEBIAN"/{postinst,prerm,postrm}
  # postinst gives it to the group klamm.
  chmod 640 "$root/etc/klamm/server.properties"
  rm -f dist/klamm_*.deb
  dpkg-deb --build --root-owner-group -Zxz "$root" "dist/klamm_${VERSION}_$architecture.deb" >/dev/null
  echo "dist/klamm_${VERSION}_$architecture.deb"
}

# Boots Debian with systemd in a container and installs the package there.
test_package() {
  need_podman
  local image=localhost/klamm-test-debian port
  container="klamm-test-$$"
  if ! podman image exists "$image"; then
    need debootstrap debootstrap
    debootstrap --variant=minbase --include=adduser,systemd,systemd-sysv bookworm "$WORK/debian" http://deb.debian.org/debian >"$WORK/log" ||
      fail "debootstrap: $(tail -n 1 "$WORK/log")"
    tar -C "$WORK/debian" --exclude='./proc/*' --exclude='./sys/*' -c . | podman import --quiet - "$image"
  fi
  clean_up() { podman rm --force --time 0 "$container" >/dev/null; }
  podman run --detach --name "$container" --systemd=always --publish 127.0.0.1::9092 --volume "$PWD/dist:/dist:ro" "$image" /sbin/init >/dev/null
  inside() { podman exec "$container" "$@"; }
  until inside systemctl is-system-running --wait >/dev/null 2>&1; do sleep 0.2; done
  inside sh -c 'dpkg --install /dist/klamm_*.deb'
  inside systemctl is-active klamm
  config_is_private() {
    [ "$(inside stat --format '%U:%G %a' /etc/klamm/server.properties)" = 'root:klamm 640' ] || fail "server.properties is not private $1"
  }
  config_is_private "after the installation"
  inside sh -c 'cd /etc/klamm && chgrp root server.properties && chmod 644 server.properties && dpkg --install /dist/klamm_*.deb'
  config_is_private "after an upgrade"
  port="$(podman port "$container" 9092 | cut -d : -f 2)"
  inside sh -c "echo 'listeners=PLAINTEXT://0.0.0.0:9092
advertised.listeners=PLAINTEXT://localhost:$port' >>/etc/klamm/server.properties"
  inside systemctl restart klamm
  produce_and_consume "localhost:$port"
  inside stat --format '%U %a %n' /var/lib/klamm
  inside dpkg --purge klamm
  if inside test -e /var/lib/klamm; then fail "the data is still there after purge"; fi
}

main "$@"
