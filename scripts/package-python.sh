#!/usr/bin/env bash
# package-python.sh build|lint|test   The wheel; see package-common.sh.
. "$(dirname "$0")/package-common.sh"

build() {
  rm -f dist/klamm-*.whl
  (cd packages/python && KLAMM_BIN="$PROGRAM" python3 -B -c 'import backend; print("dist/" + backend.build_wheel("../../dist"))')
}

environment() {
  python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv
  python3 -m venv "$WORK/venv"
  PATH="$WORK/venv/bin:$PATH"
  pip install -q --disable-pip-version-check "$@"
}

test_package() {
  environment -r packages/python/requirements-dev.txt dist/klamm-*.whl
  cp -r packages/python/tests "$WORK/tests"
  (cd "$WORK/tests" && klamm --version && pytest -q -p no:cacheprovider .)
  # The same from a git URL, which builds the wheel by itself.
  pip uninstall -q -y klamm
  KLAMM_BIN="$PROGRAM" pip install -q --disable-pip-version-check "git+file://$PWD#subdirectory=packages/python"
  (cd "$WORK" && klamm --version && python -c 'import klamm; klamm.Broker().start().stop()')
}

main "$@"
