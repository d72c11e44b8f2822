# shellcheck shell=bash
# The init container of a release with restore values; no probe limits its time. The arguments are those of klamm restore.
# Silence proves nothing, as DNS may hide a running node, so every step waits for an answer.
set -eu
trap 'exit 1' TERM
if [ -e "$DATA_DIRECTORY/meta.properties" ]; then
  echo "The volume has data, so nothing is restored." >&2
  exit 0
fi
host() { echo "${POD%-*}-$1.${POD%-*}-nodes.$NAMESPACE.svc"; }
serves() { timeout 5 wget -q -Y off -O /dev/null "http://$(host "$1"):9404/$2" 2>/dev/null; }

# Two empty nodes would found an empty cluster without node 0.
if [ "$KAFKA_NODE_ID" != 0 ]; then
  pages=$(mktemp -d)
  : >"$pages/empty-$KAFKA_NODE_ID"
  httpd -p 9404 -h "$pages"
  echo "Waiting for the controller port of $(host 0)." >&2
  until timeout 5 bash -c ": </dev/tcp/$(host 0)/9093" 2>/dev/null; do sleep 1; done
  exit 0
fi

while true; do
  silent=""
  for ((node = 1; node < CONTROLLERS; node++)); do
    if serves "$node" healthz; then
      echo "Node $node is running, so nothing is restored: this node gets its data from the cluster." >&2
      exit 0
    fi
    serves "$node" "empty-$node" || silent="$silent $(host "$node")"
  done
  [ -n "$silent" ] || exec klamm restore "$@"
  echo "Waiting to learn whether these nodes have data:$silent" >&2
  sleep 2
done
