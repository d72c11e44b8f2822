# shellcheck shell=bash
# Sourced by `run` and `screenshots`, after ../clients/lib.sh.
use_cache requirements.txt package-lock.json
[ -f "$CACHE/.complete" ] || die "not installed: run integration/console/setup"
KLAMM_BIN="$(realpath "${KLAMM_BIN:-$HERE/../../target/debug/klamm}")"
export KLAMM_BIN AXE_SCRIPT="$CACHE/node_modules/axe-core/axe.min.js" PYTHONDONTWRITEBYTECODE=1
