#!/usr/bin/env bash
# ignored-tests.sh   Fails unless .ci/ignored-tests.txt lists exactly the tests that `make test` does not run: ignored Rust tests, and files in
# other languages that can skip a test.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

EXPECTED=.ci/ignored-tests.txt
# pytest and unittest, Go, JUnit, node:test.
SKIPS='pytest\.(mark\.)?(skip|xfail|importorskip)|unittest\.(skip|SkipTest)|\.skipTest\('
SKIPS+='|\.Skip(f|Now)?\('
SKIPS+='|@(Disabled|Enabled(If|On|For))|(^|[^[:alnum:]_])(assume(True|False|That)\(|Assumptions([^[:alnum:]_]|$))'
SKIPS+='|(^|[^[:alnum:]_])(t|it|test|describe|suite)\.(skip|todo)\(|\{ *(skip|todo):'

# Prints `TEST_BINARY TEST` for each ignored test.
ignored_rust_tests() {
  local listing
  listing="$(cargo test --workspace --locked --color never -- --list --ignored 2>&1)" || fail "cannot list the tests:"$'\n'"$listing"
  awk '
    $1 == "Running" { binary = $NF; sub(/.*\//, "", binary); sub(/-[0-9a-f]+\)$/, "", binary) }
    $1 == "Doc-tests" { binary = "doc" }
    sub(/: test$/, "") { print binary, $0 }' <<<"$listing"
}

files_with_skips() {
  git grep --untracked -lE "$SKIPS" -- '*.py' '*.go' '*.java' '*.js' '*.mjs' '*.cjs' '*.ts' || [ "$?" = 1 ]
}

found="$(ignored_rust_tests && files_with_skips)"
diff --label "$EXPECTED" --label found -U0 <(grep -vE '^(#|$)' "$EXPECTED" | sort) <(grep . <<<"$found" | sort) ||
  fail "make each test marked + run, or add it to $EXPECTED with the reason. Remove those marked - from that file."
echo "$(grep -c . <<<"$found") tests are ignored, all listed in $EXPECTED"
