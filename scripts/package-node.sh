#!/usr/bin/env bash
# package-node.sh build|lint|test   The npm packages: `klamm`, and one with the program for each platform; see package-common.sh.
. "$(dirname "$0")/package-common.sh"

need npm nodejs npm
dependencies() { (cd packages/node && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null); }

build() {
  dependencies
  rm -f dist/klamm-[0-9]*.tgz dist/klamm-{linux,darwin}-*.tgz
  local names=()
  # Node.js has other names for platforms.
  mapfile -t names < <(programs | sed 's/^macos/darwin/; s/x86_64 /x64 /; s/aarch64 /arm64 /; s/ /=/')
  (cd packages/node && npm run --silent build && node pack.js ../../dist "${names[@]}")
}

test_package() {
  local platform client packages
  platform="$(node -p 'process.platform + "-" + process.arch')"
  client="$(node -p 'require("./packages/node/package-lock.json").packages["node_modules/kafkajs"].version')"
  packages=("$PWD/dist/klamm-$VERSION.tgz" "$PWD/dist/klamm-$platform-$VERSION.tgz")
  cp -r packages/node/test "$WORK"
  cd "$WORK"
  echo '{ "private": true, "type": "module" }' >package.json
  npm install --ignore-scripts --no-audit --no-fund --loglevel=error "${packages[@]}" "kafkajs@$client"
  npx klamm --version
  node --test test/
  python3 -B "$OLDPWD/integration/lab/examples.py" js example.js node example.js
}

main "$@"
