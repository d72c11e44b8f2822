#!/usr/bin/env bash
# package-python.sh build|lint|test   The wheel; see package-common.sh.
. "$(dirname "$0")/package-common.sh"
. scripts/example.sh

# wheels: prints the wheels for this platform
wheels() {
  case "$PLATFORM" in
    linux-*) find "$DIST" -maxdepth 1 -name "klamm-*linux*_$TARGET_ARCH.whl" ;;
    *) find "$DIST" -maxdepth 1 -name "klamm-*macosx*_${TARGET_ARCH/aarch64/arm64}.whl" ;;
  esac
}

build() {
  wheels | while IFS= read -r wheel; do rm "$wheel"; done
  write_notices "$WORK/notices"
  (cd packages/python && KLAMM_BIN="$PROGRAM" python3 -B -c 'import backend, sys
backend.build_wheel(sys.argv[1], dict(setting.split("=", 1) for setting in sys.argv[2:]))' "$DIST" \
    platform="$PLATFORM" notices="$WORK/notices" owner="$OWNER_NAME" email="$OWNER_EMAIL" url="$REPOSITORY_URL")
  wheels
}

environment() {
  need_toolchains python
  python3 -m venv "$WORK/venv"
  PATH="$WORK/venv/bin:$PATH"
  pip install -q --disable-pip-version-check "$@"
}

test_package() {
  environment -r packages/python/requirements-dev.txt "$(wheels)"
  ls "$WORK"/venv/lib/*/site-packages/klamm-*.dist-info/licenses/{LICENSE,THIRD-PARTY-NOTICES} >/dev/null
  cp -r packages/python/tests "$WORK/tests"
  (cd "$WORK/tests" && klamm --version && pytest -q -p no:cacheprovider .)
  run_example pytest
}

main "$@"
