#!/usr/bin/env bash
# package-binary.sh TARGET_DIR   Builds dist/klamm, the program that every package carries, for TARGET. On Linux it is linked statically and
# runs on every distribution. `make dist/klamm` calls this after the build's own preparations.
set -euo pipefail
. "$(dirname "$0")/package-common.sh"

output="$1/dist"
# Prefix of the C toolchain's commands.
tools=""
cc=cc cxx="${CXX:-c++}"
build=(cargo rustc --profile dist --locked -p klamm --bin klamm)
# Fat LTO merges the copies that crates have of the same generic code. The profile's other users keep the quicker thin LTO.
# Its passes take their level from the binary, while each function keeps that of its crate.
flags=(-C lto=fat -C opt-level=3)

# works_with LINK_ARGUMENT: true if a static program that is linked with it runs here
works_with() {
  { echo 'fn main() { println!("ok") }' | rustc - -C target-feature=+crt-static -C "link-arg=$1" -o "$WORK/probe" && "$WORK/probe"; } >/dev/null 2>&1
}

if [ "$TARGET" != "$HOST_TARGET" ]; then
  [[ "$TARGET $HOST_TARGET" != *darwin* ]] || fail "cross-compiling works between Linux targets only: build for $TARGET on such a machine."
  tools="$TARGET_ARCH-linux-gnu-"
  cc="${tools}gcc" cxx="${tools}g++"
  need "$cxx" "g++-${TARGET_ARCH/_/-}-linux-gnu"
  [ -d "$(rustc --print target-libdir --target "$TARGET")" ] || rustup target add "$TARGET"
  ROCKSDB_LIB_DIR="$(CXX="$cxx" AR="${tools}ar" NM="${tools}nm" scripts/rocksdb.sh "$TARGET")"
  export ROCKSDB_LIB_DIR
  build+=(--target "$TARGET" --config "target.$TARGET.linker='$cc'")
  output="$1/$TARGET/dist"
fi

if [ "$(uname -s)" = Linux ]; then
  archive="$("$cxx" -print-file-name=libstdc++.a)"
  [ -f "$archive" ] || fail "libstdc++.a is missing: install the static C++ library (Debian: libstdc++-12-dev, Fedora: libstdc++-static)."
  # In a directory of its own, or the linker prefers the shared library beside it. The path is fixed, because cargo links again when an
  # argument changes.
  static="$output/static"
  mkdir -p "$static"
  ln -sf "$archive" "$static/libstdc++.a"
  nss="$static/nss-$(cksum <packages/binary/nss.c | cut -d ' ' -f 1).o"
  "$cc" -O2 -fPIC -c packages/binary/nss.c -o "$nss"
  flags+=(-C target-feature=+crt-static -L "native=$static" -C "link-arg=$nss")
  # C++'s `new` and `delete` are in mimalloc, too. Both use mimalloc's memory, so it does not matter which the linker takes.
  flags+=(-C "link-arg=-Wl,-z,muldefs")
  # GNU ld searches each archive once, and rustc lists libstdc++ after the libraries that it needs.
  flags+=(-C "link-arg=-Wl,-Bstatic,--start-group,-lstdc++,-lm,-lgcc,-lgcc_eh,-lc,--end-group")
  # Packed relocations make the binary smaller, and need glibc 2.36. Identical code folding is not safe: C and C++ libraries may
  # compare function pointers.
  packed=-Wl,-z,pack-relative-relocs
  if [ "$TARGET" = "$HOST_TARGET" ] && works_with "$packed"; then flags+=(-C "link-arg=$packed"); fi
fi

"${build[@]}" -- "${flags[@]}"

mkdir -p dist
# The program with its symbols stays in the target directory, for stack traces.
"${tools}strip" -o dist/klamm.new "$output/klamm"
if [ "$(uname -s)" = Linux ] && readelf --dynamic dist/klamm.new | grep NEEDED; then
  fail "dist/klamm.new needs the libraries above: it was not linked statically."
fi
mv -f dist/klamm.new dist/klamm
echo "dist/klamm: $(wc -c <dist/klamm) bytes, $(on_target dist/klamm --version)"
