# Sourced by every client's `setup` and `run` (bash).
# Sets: HERE (the client's folder), CLIENT (its name), CACHE (where it keeps what it installs).
set -euo pipefail
HERE="$(cd "$(dirname "${BASH_SOURCE[1]}")" && pwd)"
CLIENT="$(basename "$HERE")"
PYTHON_VERSION_FILE="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)/.python-version"

# Each version of these files has an installation of its own: another lock file or program uses another folder.
content_key() {
  [ ! -f "$HERE/requirements.txt" ] || set -- "$@" "$PYTHON_VERSION_FILE"
  (cd "$HERE" && cat "$@" "$HERE/setup" | cksum | cut -d' ' -f1)
}
use_cache() { CACHE="${KLAMM_CACHE:-$HOME/.cache/klamm}/clients/$CLIENT-$(content_key "$@")"; }

say() { echo "$CLIENT: $*" >&2; }
die() { say "$*"; exit 1; }
need() { command -v "$1" >/dev/null || die "$1 is missing: $2"; }

# In subshells, as apt.sh has another `need`.
APT_SCRIPT="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)/scripts/apt.sh"
apt_install() (source "$APT_SCRIPT" && install_packages "$@" >&2)
need_toolchains() (source "$APT_SCRIPT" && cd "$(dirname "$PYTHON_VERSION_FILE")" && need_toolchains "$@")

# once FUNCTION: runs it unless an earlier run on this machine has finished; two at a time wait for each other.
once() {
  [ -f "$CACHE/.complete" ] && return 0
  mkdir -p "$CACHE"
  if command -v flock >/dev/null; then exec 9>"$CACHE/.lock"; flock 9; [ -f "$CACHE/.complete" ] && return 0; fi
  "$1" >&2
  touch "$CACHE/.complete"
}

# scenarios NAME…: answers `run --list` and refuses names that the client does not know.
scenarios() {
  if [ "${ARGS[0]:-}" = --list ]; then printf '%s\n' "$@"; exit 0; fi
  [ "${#ARGS[@]}" = 2 ] || { echo "usage: run --list | run SCENARIO HOST:PORT" >&2; exit 2; }
  local name; for name in "$@"; do [ "$name" = "${ARGS[0]}" ] && return 0; done
  die "no scenario ${ARGS[0]}; there are: $*"
}
ALL_SCENARIOS="produce-consume idempotent group-rebalance commit-resume handover offsets-by-time admin large-message unknown-topic broker-restart cluster-reset"
installed() { [ -f "$CACHE/.complete" ] || die "not installed: run integration/clients/$CLIENT/setup"; }
ARGS=("$@")

# Installs the pinned requirements.txt of a Python client into a virtual environment in the cache.
# It uses the version in .python-version, the newest for which all requirements have wheels. pyenv sees that file only inside the clone.
python_environment() {
  local version; version="$(cat "$PYTHON_VERSION_FILE")"
  need_toolchains pinned-python
  (cd "$HERE" && "python$version" -m venv "$CACHE/venv")
  "$CACHE/venv/bin/pip" install -q --disable-pip-version-check --no-deps --only-binary :all: -r "$HERE/requirements.txt"
}

# Builds the Go program of a client into the cache.
go_program() {
  need_toolchains go
  (cd "$HERE" && go build -mod=readonly -o "$CACHE/client" .)
}

# Installs the locked npm packages of a client into the cache, with no install scripts.
npm_packages() {
  need_toolchains node
  cp "$HERE/package.json" "$HERE/package-lock.json" "$CACHE/"
  (cd "$CACHE" && npm ci --no-audit --no-fund --ignore-scripts --loglevel=error)
}
run_node() { NODE_PATH="$CACHE/node_modules" exec node --no-warnings "$HERE/client.js" "${ARGS[@]}"; }
