#!/usr/bin/env bash
# test-released.sh [PART…]   Runs the manual and the package tests of the commit in ./previous-main, from git, with the packages of this
# checkout and the program that KLAMM_BIN names (default: target/debug/klamm). It needs `make setup-system setup-core`, and installs the
# clients that the commit pins. The parts are manual, lab, python, node, java and go; by default all.
# A deliberate break adapts those tests in integration/upgrade-COMMIT.patch.
set -euo pipefail
. "$(dirname "$0")/apt.sh"
KLAMM_BIN="$(realpath "${KLAMM_BIN:-$(dirname "$0")/../target/debug/klamm}")"
# The same default as in setup-test.sh, which installs Prometheus and SeaweedFS.
export KLAMM_BIN KLAMM_CACHE="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}"
cd "$(dirname "$0")/.."

PARTS=(manual lab python node java go)
# What users wrote against the previous main, and what runs it. The pinned Python packages need the Python of that commit.
PREVIOUS=(README.md docs examples .python-version integration/{manual,lab,clients,frameworks,peer}
  packages/{python,node,java}/README.md packages/{python/tests,python/requirements-dev.txt,node/test,java/test,go/testdata} 'packages/go/*_test.go')

commit="$(cat scripts/previous-main)"
[ "$#" != 0 ] || set -- "${PARTS[@]}"
for part in "$@"; do
  printf '%s\n' "${PARTS[@]}" | grep -xF -e "$part" >/dev/null || fail "unknown part $part: expected some of ${PARTS[*]}."
done
[ -x "$KLAMM_BIN" ] || fail "$KLAMM_BIN is missing: run 'make test-build', or set KLAMM_BIN to a klamm program."
git cat-file -e "$commit^{commit}" || fail "commit $commit is missing: use a git clone, and run 'git fetch --unshallow'."
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT

mkdir "$work/tree"
git ls-files -z --cached --others --exclude-standard -- "${PREVIOUS[@]/#/:!}" |
  tar -c --null --ignore-failed-read -T - -f - | tar -xf - -C "$work/tree"
git archive "$commit" "${PREVIOUS[@]}" | tar -xf - -C "$work/tree"
cd "$work/tree"
git init --quiet
[ ! -f "integration/upgrade-$commit.patch" ] || git apply "integration/upgrade-$commit.patch"

# The cache names each installation after its pins, so those of the two commits never replace each other.
set_up_manual() {
  local framework
  integration/manual/setup || return
  while IFS= read -r framework; do
    "$framework/setup" </dev/null || return
  done < <(grep -ohE 'integration/frameworks/[a-z-]+' integration/manual/*.py | sort -u)
}

# Without its symbols the program packs much faster.
check_package() {
  export KLAMM_DIST="$work/dist"
  strip -o "$work/klamm" "$KLAMM_BIN" && KLAMM_BIN="$work/klamm" "scripts/package-$1.sh" build && "scripts/package-$1.sh" test
}

# The tests that are left out read the repository's own files, which are no interface.
check() {
  case "$1" in
    manual) set_up_manual && integration/manual/run -n 2 --ignore test_not_run.py -k 'not test_every_alert_links_to_its_own_entry' ;;
    lab) integration/lab/setup && integration/lab/run -n 2 --ignore test_promise.py --ignore test_dynamic_keys.py ;;
    go) integration/lab/setup && integration/lab/go ;;
    *) check_package "$1" ;;
  esac
}

failed=""
for part in "$@"; do
  echo "== $part of $commit"
  (check "$part") || failed+=" $part"
done
[ -z "$failed" ] || fail "these parts of $commit fail:$failed. See \"Backward compatibility\" in docs/internals/development.md."
echo "These parts of $commit pass: $*"
