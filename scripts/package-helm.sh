#!/usr/bin/env bash
# package-helm.sh build|lint|test   The Helm chart; see package-common.sh. The test renders it and has a Kubernetes API server check the result.
. "$(dirname "$0")/package-common.sh"
. scripts/conda.sh

build() {
  # The same file as `helm package` writes, under a name that no npm package has.
  tar -czf "dist/klamm-chart-$VERSION.tgz" -C packages/helm --owner=0 --group=0 klamm
  echo "dist/klamm-chart-$VERSION.tgz"
}

need_helm() { conda_programs helm kubernetes-helm=4.2.0; }

lint() {
  lint_files
  need_helm
  helm lint --strict --quiet packages/helm/klamm
}

# Starts etcd and an API server on free ports of this machine.
start_api_server() {
  local ports
  read -r -a ports < <(python3 -c '
import socket
sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
print(*(one.getsockname()[1] for one in sockets))')
  local client="http://127.0.0.1:${ports[0]}" peer="http://127.0.0.1:${ports[1]}"
  openssl genrsa -out "$WORK/key" 2048 2>/dev/null
  echo 'token,admin,1,system:masters' >"$WORK/tokens"
  etcd --data-dir "$WORK/etcd" --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
    --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >"$WORK/etcd.log" 2>&1 &
  processes=$!
  kube-apiserver --etcd-servers "$client" --secure-port "${ports[2]}" --bind-address 127.0.0.1 --cert-dir "$WORK/certificates" \
    --service-account-key-file "$WORK/key" --service-account-signing-key-file "$WORK/key" --service-account-issuer https://localhost \
    --service-cluster-ip-range 10.0.0.0/24 --token-auth-file "$WORK/tokens" >"$WORK/server.log" 2>&1 &
  processes="$processes $!"
  # shellcheck disable=SC2086 # two numbers
  clean_up() { kill $processes && wait; }
  KUBECTL=(kubectl --server "https://127.0.0.1:${ports[2]}" --token token --insecure-skip-tls-verify)
  local attempt
  for attempt in $(seq 60); do
    "${KUBECTL[@]}" get --raw /readyz >/dev/null 2>&1 && return
    sleep 0.5
  done
  fail "the API server was not ready after $attempt attempts: $(tail -n 3 "$WORK/server.log")"
}

test_package() {
  need_helm
  conda_programs "kubectl kube-apiserver etcd" kubernetes-client=1.34.3 kubernetes-server=1.34.3 etcd
  need go golang-go
  start_api_server
  local chart="$PWD/dist/klamm-chart-$VERSION.tgz" monitors settings
  monitors="$(cd "$WORK" && go mod download -json github.com/prometheus-operator/prometheus-operator@v0.80.1 | sed -n 's/^.*"Dir": "\(.*\)".*$/\1/p')"
  "${KUBECTL[@]}" apply --server-side -f "$monitors/example/prometheus-operator-crd/monitoring.coreos.com_servicemonitors.yaml" >/dev/null
  "${KUBECTL[@]}" wait --for condition=established crd/servicemonitors.monitoring.coreos.com >/dev/null
  # Warns about pods that need more rights than the strictest policy allows.
  "${KUBECTL[@]}" create namespace kafka >/dev/null
  "${KUBECTL[@]}" label namespace kafka pod-security.kubernetes.io/warn=restricted >/dev/null
  for settings in --set=replicas=1 --set=replicas=3,serviceMonitor.enabled=true,storage.className=fast --values=packages/helm/secured.yaml; do
    echo "$settings:"
    helm template kafka "$chart" --namespace kafka "$settings" |
      "${KUBECTL[@]}" apply --namespace kafka --dry-run=server --validate=strict --warnings-as-errors -f -
  done
  for settings in replicas=2 tls.clientAuth=required authorizer.enabled=true 'authorizer.allow={a: all}' \
    'tls.secretName=t,tls.clientAuth=requested,config.ssl\.client\.auth=required' \
    'tls.secretName=t,tls.clientAuth=required,config.listener\.name\.ssl\.ssl\.client\.auth=none' \
    'users.secretName=u,authorizer.enabled=true,config.authorizer\.class\.name=' \
    users.secretName=u,serviceMonitor.enabled=true 'tls.secretName=t,config.listener\.security\.protocol\.map=SSL:SSL\,CONTROLLER:PLAINTEXT'; do
    if helm template kafka "$chart" --set "$settings" >/dev/null 2>&1; then fail "$settings was accepted"; fi
  done
  helm template kafka "$chart" --set 'tls.secretName=t,users.secretName=u,config.ssl\.client\.auth=required' >"$WORK/mutual"
  grep -qF sasl_ssl.ssl.client.auth=required "$WORK/mutual" || fail "the chart drops ssl.client.auth"
  helm template kafka "$chart" --values packages/helm/secured.yaml >"$WORK/secured"
  for settings in 'protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL' 'value: "SASL_SSL://' 'scheme: https' 'kind: NetworkPolicy'; do
    grep -qF "$settings" "$WORK/secured" || fail "the secured chart has no $settings"
  done
}

main "$@"
