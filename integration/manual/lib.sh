# shellcheck shell=bash
# Sourced by `setup` and `run`, after ../clients/lib.sh.
ROOT="$(cd "$HERE/../.." && pwd)"
use_cache requirements.txt pom.xml "$ROOT"/{package.json,packages/node/package-lock.json} "$ROOT/integration/clients/franz-go/go.sum"
