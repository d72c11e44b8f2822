#!/usr/bin/env bash
# test-aarch64.sh [PACKAGE…]   Runs the ARM program out of each named package under qemu, then smoke.sh with pages of 4, 16 and 64 KiB.
# KLAMM_BIN and KLAMM_DIST are those of package-common.sh, PEER is that of smoke.sh.
TARGET=aarch64-unknown-linux-gnu
. "$(dirname "$0")/package-common.sh"

# check_package NAME PROGRAM: the package was unpacked into $WORK/NAME
check_package() {
  local program="$WORK/$1/$2"
  cmp "$program" "$PROGRAM" || fail "the $1 package has another program than $PROGRAM."
  [ -n "$(find "$WORK/$1" -name THIRD-PARTY-NOTICES -size +1)" ] || fail "the $1 package has no THIRD-PARTY-NOTICES."
  [ "$(qemu-aarch64 "$program" -V)" = "klamm $VERSION" ] || fail "the program of the $1 package does not run."
  echo "$1: the program runs"
}

# pip refuses a wheel with the tag of another platform.
test_python() {
  need_toolchains python
  python3 -m venv "$WORK/venv"
  "$WORK/venv/bin/pip" install -q --disable-pip-version-check --no-index --no-deps --platform manylinux2014_aarch64 --target "$WORK/python" \
    "$DIST"/klamm-*linux*_aarch64.whl
  check_package python bin/klamm
}

test_node() {
  tar -xf "$DIST/klamm-linux-arm64-$VERSION.tgz" -C "$WORK/node"
  grep -qF '"cpu":["arm64"]' <(tr -d ' \n' <"$WORK/node/package/package.json") || fail "the npm package is not for arm64."
  check_package node package/klamm
}

test_java() {
  python3 -m zipfile --extract "$DIST/klamm-$VERSION.jar" "$WORK/java"
  # A jar has no file modes.
  chmod +x "$WORK/java/dev/klamm/linux-aarch64/klamm"
  check_package java dev/klamm/linux-aarch64/klamm
}

test_debian() {
  local file="$DIST/klamm_${VERSION}_arm64.deb"
  [ "$(dpkg-deb --field "$file" Architecture)" = arm64 ] || fail "$file is not for arm64."
  dpkg-deb --extract "$file" "$WORK/debian"
  check_package debian usr/bin/klamm
}

test_image() {
  local layer file
  mkdir "$WORK/saved"
  tar -xf "$DIST/klamm-image.tar" -C "$WORK/saved"
  (cd "$WORK/saved" && python3 -c '
import json, sys
(image,) = json.load(open("manifest.json"))
if json.load(open(image["Config"]))["architecture"] != "arm64":
    sys.exit("the image is not for arm64")
print(*image["Layers"], sep="\n")') >"$WORK/layers"
  while read -r layer; do tar -xf "$WORK/saved/$layer" -C "$WORK/image"; done <"$WORK/layers"
  while read -r file; do
    [ "$(platform_of "$file")" != linux-x86_64 ] || fail "${file#"$WORK/image"} in the image is for x86-64."
  done < <(find "$WORK/image" -type f)
  qemu-aarch64 "$WORK/image/bin/busybox" true
  qemu-aarch64 "$WORK/image/bin/bash" -c true
  check_package image usr/bin/klamm
}

need qemu-aarch64 qemu-user
need readelf binutils
[ -x "$PROGRAM" ] || fail "$PROGRAM is missing: run 'make dist/klamm TARGET=$TARGET'."
check_programs
for package in "$@"; do
  declare -F "test_$package" >/dev/null || fail "there is no ARM package $package."
  mkdir "$WORK/$package"
  "test_$package"
done

# A kernel cannot map segments that are aligned to less than its page size.
for alignment in $(readelf --wide --program-headers "$PROGRAM" | awk '$1 == "LOAD" { print $NF }'); do
  [ "$((alignment))" -ge 65536 ] || fail "$PROGRAM has a segment with the alignment $alignment, less than 64 KiB."
done
# The Cortex-A72 has ARMv8.0 only, and the Neoverse N1 also the atomic instructions of ARMv8.1.
scripts/smoke.sh qemu-aarch64 -cpu cortex-a72 "$PROGRAM"
for page in 16384 65536; do scripts/smoke.sh qemu-aarch64 -cpu neoverse-n1 -p "$page" "$PROGRAM"; done
