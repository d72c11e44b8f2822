# shellcheck shell=sh
# Begins the command of a Job: writes the settings with which a client connects as the nodes do.
set -eu
settings=/etc/klamm-client/client.properties
if [ ! -e "$settings" ]; then
  echo "security.protocol=$PROTOCOL" >"$settings"
  if [ -n "${TRUSTSTORE-}" ]; then
    # shellcheck disable=SC2086 # one file, or the key and the certificates
    awk 1 $KEYSTORE >/etc/klamm-client/keystore.pem
    printf '%s\n' ssl.truststore.type=PEM "ssl.truststore.location=$TRUSTSTORE" \
      ssl.keystore.type=PEM ssl.keystore.location=/etc/klamm-client/keystore.pem >>"$settings"
  fi
  if [ -e /etc/klamm-users ]; then
    # Trimmed, and escaped for JAAS and then for a properties file.
    password=$(sed 's/^[[:space:]]*//; s/[[:space:]]*$//; s/[\"]/\\&/g; s/\\/\\\\/g' /etc/klamm-users/node-secret)
    login="org.apache.kafka.common.security.plain.PlainLoginModule required username=\"__klamm_node\" password=\"$password\";"
    printf '%s\n' sasl.mechanism=PLAIN "sasl.jaas.config=$login" >>"$settings"
  fi
fi
