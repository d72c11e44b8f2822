# shellcheck shell=bash
# Sourced by `setup` and `run`, after ../clients/lib.sh.
ROOT="$(cd "$HERE/../.." && pwd)"
use_cache requirements.txt pom.xml "$ROOT"/{package.json,examples/pytest/requirements.txt,packages/node/package-lock.json} "$ROOT/integration/clients/franz-go/go.sum"
# In a subshell, as apt.sh has another `need`.
PATH="$(source "$ROOT/scripts/apt.sh" && source "$ROOT/scripts/conda.sh" && conda_programs nginx nginx=1.31.1 >&2 && echo "$PATH")"
