# shellcheck shell=sh
# Follows client.sh in the Job that precedes a scale-down. The arguments are the bootstrap server and the nodes to remove.
server=$1
shift
for node; do
  if ! plan=$(klamm decommission "$node" --dry-run --bootstrap-server "$server" --command-config "${settings:?}"); then
    echo "Cannot confirm that node $node is empty. Fix the error above, or skip this check with checkConfig=false." >&2
    exit 1
  fi
  case "$plan" in
    *"move its replicas"*) ;;
    *"unregister node $node."* | *"is not in the cluster"*) continue ;;
  esac
  printf '%s\n' "$plan" "Node $node still has replicas: run klamm decommission $node --no-wait first." >&2
  exit 1
done
