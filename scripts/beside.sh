#!/usr/bin/env bash
# beside.sh 'BACKGROUND COMMAND' COMMAND…   Runs both at once, and fails if either does. The output of the first is printed at the end.
set -euo pipefail

output="$(mktemp)" background=""
trap '[ -z "$background" ] || kill -- "-$background" 2>/dev/null || true; cat "$output"; rm -f "$output"' EXIT

# A process group, so that all of it ends with this script.
set -m
TIMEFORMAT="$1: %0R s, with %0U s of user and %0S s of system CPU time" bash -c "time $1" </dev/null >"$output" 2>&1 &
background=$!
set +m

"${@:2}"

status=0
wait "$background" || status=$?
background=""
exit "$status"
