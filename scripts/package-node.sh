#!/usr/bin/env bash
# package-node.sh build|lint|test   The npm packages: `klamm`, and one with the program for each platform; see package-common.sh.
. "$(dirname "$0")/package-common.sh"
. scripts/example.sh

need_toolchains node
dependencies() { (cd packages/node && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null); }

build() {
  dependencies
  local names=() name
  # Node.js has other names for platforms.
  while IFS= read -r name; do
    names+=("$name")
    rm -f "$DIST/klamm-${name%%=*}"-*.tgz
  done < <(programs | sed 's/^macos/darwin/; s/x86_64 /x64 /; s/aarch64 /arm64 /; s/ /=/')
  rm -rf "$DIST"/klamm-[0-9]*.tgz packages/node/dist
  write_notices "$WORK/notices"
  (cd packages/node && npm run --silent build && node pack.mjs "$DIST" "$WORK/notices" "${names[@]}")
}

# Prints a package with its version in the lock file, where it may be an alias of another package.
locked() {
  node -p "const { name, version } = require('./packages/node/package-lock.json').packages['node_modules/$1']
    '$1@' + (name ? 'npm:' + name + '@' : '') + version"
}

# Checks a program with the types of the installed package, as an ES module and as CommonJS. TypeScript 6 also has the resolution of older projects.
check_types() {
  local options=(--noEmit --strict --target es2025 --types node)
  tee types.cts types.mts >/dev/null <<'END'
import { startKafka } from 'klamm'
import { kafka } from 'klamm/test'
export const addresses: Promise<string>[] = [startKafka(), kafka()].map(async (one) => (await one).bootstrapServers)
// @ts-expect-error: the port is a number
export const refused = startKafka({ port: 'any' })
END
  npx tsc "${options[@]}" --module nodenext types.cts types.mts
  npx tsc6 "${options[@]}" --module commonjs --moduleResolution node10 --ignoreDeprecations 6.0 types.cts
}

test_package() {
  local platform packages name
  platform="$(node -p 'process.platform + "-" + process.arch')"
  packages=("$DIST/klamm-$VERSION.tgz" "$DIST/klamm-$platform-$VERSION.tgz")
  for name in kafkajs typescript @typescript/native @types/node; do packages+=("$(locked "$name")"); done
  cp -r packages/node/test "$WORK"
  cd "$WORK"
  echo '{ "private": true, "type": "module" }' >package.json
  npm install --ignore-scripts --no-audit --no-fund --loglevel=error "${packages[@]}" jest@30.5.2
  ls "node_modules/@klamm/$platform"/{LICENSE,THIRD-PARTY-NOTICES} >/dev/null
  npx klamm --version
  node --test test/*.test.js
  (cd test/commonjs && ../../node_modules/.bin/jest)
  check_types
  python3 -B "$OLDPWD/integration/lab/examples.py" js example.js node example.js
  run_example nodejs
}

main "$@"
