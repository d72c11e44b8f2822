# shellcheck shell=bash
# conda.sh   Sourced after apt.sh: installs programs from conda-forge into the cache.

# conda_programs "COMMAND…" PACKAGE…: puts the commands on the PATH, from these packages if one is missing
conda_programs() {
  local commands="$1" command prefix
  shift
  # Other versions get another directory.
  prefix="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}/conda/$(echo "$*" | cksum | cut -d ' ' -f 1)"
  PATH="$PATH:$prefix/bin"
  for command in $commands; do
    command -v "$command" >/dev/null && continue
    command -v micromamba >/dev/null || fail "$command is missing: install it, or micromamba, which fetches it from conda-forge."
    echo "Installing from conda-forge: $*"
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$@" >/dev/null ||
      fail "micromamba could not install: $*. See above."
  done
}
