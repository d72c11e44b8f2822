#!/usr/bin/env bash
# lint.sh [PATHSPEC…]   Runs the linter of its language on every file that is not Rust, and the type checker on those that are not tests.
# Installs the tools that it needs. .ci/lint-exclusions.txt lists the files that a tool leaves out.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh
. scripts/conda.sh

EXCLUSIONS=.ci/lint-exclusions.txt
TESTS='^(integration|protocol-tests)/|/test/|\.test\.js$'
# Scripts that need Debian's tools or perf.
LINUX_ONLY='^scripts/(package-debian|package-image|flame)\.sh$'
CACHE="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}/lint"
WORK="$(mktemp -d)"
trap 'rm -rf "$WORK"' EXIT

# Includes new files, and leaves out deleted ones and symbolic links.
git ls-files --cached --others --exclude-standard -- "$@" | sort -u | while IFS= read -r file; do
  if [ -f "$file" ] && [ ! -L "$file" ]; then echo "$file"; fi
done >"$WORK/files"
[ -s "$WORK/files" ] || fail "no files match: $*"

# named PATTERN: prints the files whose path matches
named() { grep -E "$1" "$WORK/files" || true; }

# run_by PATTERN: prints the files without an extension whose #! line matches
run_by() {
  local file
  named '(^|/)[^./]+$' | while IFS= read -r file; do
    if grep -qE "^#!.*\b$1\b" <(head -n 1 "$file"); then echo "$file"; fi
  done
}

not_tests() { grep -vE "$TESTS" || true; }

# nearest NAME FILE: prints the closest directory above the file that has a file of this name; fails if there is none
nearest() {
  local directory="$2"
  while [ "$directory" != . ]; do
    directory="$(dirname "$directory")"
    if [ -f "$directory/$1" ]; then echo "$directory" && return; fi
  done
  return 1
}

python_tools() {
  local requirements=packages/python/requirements-dev.txt environment
  environment="$CACHE/python-$(cat "$requirements" .python-version | cksum | cut -d ' ' -f 1)"
  if [ ! -f "$environment/.complete" ]; then
    need_toolchains python
    python3 -m venv "$environment"
    "$environment/bin/pip" install -q --disable-pip-version-check -r "$requirements"
    touch "$environment/.complete"
  fi
  PATH="$environment/bin:$PATH"
}

node_tools() {
  need_toolchains node
  # npm writes this file at the end of an installation.
  [ packages/node/node_modules/.package-lock.json -nt packages/node/package-lock.json ] ||
    (cd packages/node && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null)
  PATH="$PWD/packages/node/node_modules/.bin:$PATH"
}

check_shellcheck() {
  need shellcheck shellcheck
  shellcheck "$@"
}

check_ruff() {
  python_tools
  ruff check --quiet --no-cache "$@"
  ruff format --quiet --no-cache --diff "$@"
}

# One file at a time, as scripts in different directories may have the same module name.
check_mypy() {
  local file
  python_tools
  for file in "$@"; do
    MYPYPATH=packages/python/src mypy --strict --no-error-summary --cache-dir "$WORK/mypy" "$file"
  done
}

check_eslint() {
  node_tools
  eslint --config packages/node/eslint.config.mjs --max-warnings 0 "$@"
}

# With the options of the npm package, for JavaScript too.
check_tsc() {
  node_tools
  # shellcheck disable=SC2016 # JavaScript
  node -e '
    const [root, ...files] = process.argv.slice(1)
    const node = `${root}/packages/node`
    const paths = { klamm: [`${node}/src/index.ts`], "klamm/test": [`${node}/src/test.ts`], "*": [`${node}/node_modules/*`] }
    const compilerOptions = { noEmit: true, checkJs: true, rootDir: root, typeRoots: [`${node}/node_modules/@types`], paths }
    console.log(JSON.stringify({ extends: `${node}/tsconfig.json`, compilerOptions, include: [], files: files.map((file) => `${root}/${file}`) }))
  ' "$PWD" "$@" >"$WORK/tsconfig.json"
  tsc --project "$WORK"
}

check_gofmt() {
  need_toolchains go
  local differences
  # Only newer versions exit with an error when there are differences.
  differences="$(gofmt -d "$@" 2>&1 || true)"
  [ -z "$differences" ] || fail "gofmt:"$'\n'"$differences"
}

check_govet() {
  need_toolchains go
  local file directory
  for file in "$@"; do
    if nearest go.mod "$file" >/dev/null; then dirname "$file"; else go vet "$file"; fi
  done >"$WORK/packages"
  sort -u "$WORK/packages" | while IFS= read -r directory; do (cd "$directory" && go vet .); done
}

# Compiles each file against the dependencies of the nearest pom.xml, or else against Apache Kafka. Maven checks the files of a pom.xml that
# turns warnings into errors when it builds them.
check_javac() {
  need_toolchains java
  local file project classpath
  for file in "$@"; do
    project="$(nearest pom.xml "$file")" || project=integration/peer
    if grep -q -- -Xlint "$project/pom.xml" && grep -q -- -Werror "$project/pom.xml"; then continue; fi
    classpath="$WORK/classpath-${project//\//-}"
    [ -f "$classpath" ] || MAVEN_OPTS=-XX:TieredStopAtLevel=1 mvn --batch-mode --quiet --file "$project/pom.xml" \
      org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath -Dmdep.outputFile="$classpath"
    # `path` and `classfile` are about the dependencies.
    javac -J-XX:TieredStopAtLevel=1 -encoding UTF-8 -Xlint:all,-path,-classfile,-serial -Werror -proc:none -implicit:none -d "$WORK/classes" \
      -cp "$(cat "$classpath")" -sourcepath "$(dirname "$file"):$project/src/main/java" "$file"
  done
}

check_cc() {
  need cc gcc
  cc -Wall -Wextra -Werror -fsyntax-only "$@"
}

# macOS has bash 3.2 and BSD tools, which lack these builtins, expansions, options and commands.
check_bash3() {
  local newer='\b(mapfile|readarray|coproc)\b|(declare|local) -[a-zA-Z]*[Agn]\b|\$\{[A-Za-z_0-9]+(,|\^|@[A-Za-z]\})|exec \{| \|& |&>>|wait -n'
  local gnu='\binstall( -[a-zA-Z]+( [0-9]+)?)* -D|\bsed -i|\bgrep -[a-zA-Z]*P|\bstat (-c|--format)|\bdate -d|\bnproc\b[^=]'
  ! grep -HnE "$newer|$gnu" "$@" | grep -vE '^[^:]+:[0-9]+: *(#|local (newer|gnu)=)' || fail "the lines above do not work on macOS."
}

# actionlint also runs shellcheck on the steps.
check_actionlint() {
  need shellcheck shellcheck
  conda_programs actionlint actionlint=1.7.12
  actionlint "$@"
}

failed=()
# check TOOL: checks the files on standard input, and continues after a failure so that one run shows the findings of all tools
check() {
  local tool="$1" files=() file status excluded
  excluded="$(sed -n "s/^$tool  *//p" "$EXCLUSIONS")"
  while IFS= read -r file; do
    [[ $'\n'"$excluded"$'\n' == *$'\n'"$file"$'\n'* ]] || files+=("$file")
  done
  [ "${#files[@]}" -gt 0 ] || return 0
  echo "$tool: ${#files[@]} files"
  # `set -e` would have no effect in a condition.
  set +e
  (set -e && "check_$tool" "${files[@]}") </dev/null
  status=$?
  set -e
  [ "$status" = 0 ] || failed+=("$tool")
}

while read -r tool file; do
  declare -F "check_$tool" >/dev/null || fail "$EXCLUSIONS names an unknown tool: $tool"
  [ -f "$file" ] || fail "$EXCLUSIONS names a missing file: $file"
done < <(grep -vE '^(#|$)' "$EXCLUSIONS")

python_files() { named '\.pyi?$' && run_by 'python3?'; }
# Minified files are unmodified copies of other projects' releases.
node_files() { named '\.[cm]?[jt]s$' | grep -v '\.min\.js$' || true; }

check shellcheck < <(named '\.(ba)?sh$' && run_by '(ba|da)?sh')
check bash3 < <(named '^scripts/.*\.sh$' | grep -vE "$LINUX_ONLY")
check ruff < <(python_files)
check mypy < <(python_files | not_tests)
check eslint < <(node_files)
check tsc < <(node_files | not_tests)
check gofmt < <(named '\.go$')
check govet < <(named '\.go$')
check javac < <(named '\.java$')
check cc < <(named '\.c$')
check actionlint < <(named '(^|/)\.github/workflows/.*\.ya?ml$')
[ "${#failed[@]}" = 0 ] || fail "failed: ${failed[*]}"
