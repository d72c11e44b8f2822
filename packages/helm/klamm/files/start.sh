# shellcheck shell=sh
# The container's command: adds the settings that depend on the node's ordinal.
set -eu
# The ConfigMap stops new nodes, and the volume those of a release that was installed again.
record=/var/lib/kafka/data/.controllers
for file in /etc/klamm-quorum/controllers "$record"; do
  if [ -s "$file" ] && read -r installed <"$file" && [ "$installed" != "$CONTROLLERS" ]; then
    echo "The cluster was installed with controllers=$installed, and $CONTROLLERS voters could lose its metadata: set controllers=$installed." >&2
    exit 1
  fi
done
# Another log.dirs may be the volume itself, where earlier images refuse even hidden files.
if [ ! -s "$record" ] && grep -qx log.dirs=/var/lib/kafka/data/klamm /etc/klamm/server.properties; then
  # A node with a full disk must still start.
  echo "$CONTROLLERS" >"$record" || true
fi
if [ "$KAFKA_NODE_ID" -ge "$CONTROLLERS" ]; then
  export KLAMM_CONFIG=/etc/klamm/broker.properties
fi
if [ -n "${EXTERNAL_HOST-}" ]; then
  case "$EXTERNAL_HOST" in *:*) EXTERNAL_HOST="[$EXTERNAL_HOST]" ;; esac
  port=9094
  [ -z "${EXTERNAL_NODE_PORT-}" ] || port=$((EXTERNAL_NODE_PORT + 1 + KAFKA_NODE_ID))
  export KAFKA_ADVERTISED_LISTENERS="$KAFKA_ADVERTISED_LISTENERS,EXTERNAL://$EXTERNAL_HOST:$port"
fi
# DNS may still cache the previous pod's address, or none. A node that joined now could lead partitions that nobody reaches.
if [ -n "${AWAITED_ADDRESS-}" ] && command -v nslookup >/dev/null && name=$(hostname -f); then
  trap 'exit 0' TERM
  deadline=$(($(date +%s) + 35))
  until nslookup -timeout=1 "$name." 2>&1 | grep -qwF "$AWAITED_ADDRESS" || [ "$(date +%s)" -ge "$deadline" ]; do
    echo "Waiting for $name to resolve to $AWAITED_ADDRESS." >&2
    sleep 1
  done
fi
exec klamm "$@"
