# shellcheck shell=bash
# Sourced by `setup` and `run`, after clients/lib.sh.
PACKAGES="$(cd "$HERE/../../packages" && pwd)"
use_cache requirements.txt "$PACKAGES/node/package-lock.json" pom.xml
