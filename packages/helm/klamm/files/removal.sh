# shellcheck shell=sh
# Follows client.sh in the Job that precedes a scale-down. The arguments are the bootstrap server and the nodes to remove.
server=$1
shift
for node; do
  if ! klamm decommission "$node" --dry-run --require-empty --bootstrap-server "$server" --command-config "${settings:?}"; then
    echo "Cannot confirm that node $node is empty. Fix the error above, or skip this check with checkConfig=false." >&2
    exit 1
  fi
done
