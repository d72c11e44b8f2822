#!/usr/bin/env bash
# package-helm.sh build|lint|test   The Helm chart; see package-common.sh. IMAGE_REPOSITORY of release.conf becomes the chart's default image.
# The test installs and upgrades the chart on a Kubernetes API server, and runs its pods as processes. It needs root.
. "$(dirname "$0")/package-common.sh"
. scripts/conda.sh

build() {
  cp -r packages/helm/klamm LICENSE "$WORK"
  mv "$WORK/LICENSE" "$WORK/klamm"
  sed "s|^  repository: klamm\$|  repository: ${IMAGE_REPOSITORY:-klamm}|" packages/helm/klamm/values.yaml >"$WORK/klamm/values.yaml"
  # The same file as `helm package` writes, under a name that no npm package has.
  (cd "$WORK" && python3 -m tarfile --create "$DIST/klamm-chart-$VERSION.tgz" klamm)
  echo "$DIST/klamm-chart-$VERSION.tgz"
}

need_helm() { conda_programs helm kubernetes-helm=4.2.0; }

lint() {
  lint_files
  need_helm
  helm lint --strict --quiet packages/helm/klamm
  helm lint --strict --quiet packages/helm/klamm --values packages/helm/secured.yaml
  integration/release/run test_chart.py
}

test_package() {
  need_helm
  conda_programs "kubectl kube-apiserver etcd" kubernetes-client=1.34.3 kubernetes-server=1.34.3 etcd
  need_toolchains go
  need kcat kcat
  need ip iproute2
  helm lint --strict --quiet "$DIST/klamm-chart-$VERSION.tgz"
  local operator
  operator="$(cd "$WORK" && go mod download -json github.com/prometheus-operator/prometheus-operator@v0.96.0 | sed -n 's/^.*"Dir": "\(.*\)".*$/\1/p')"
  SERVICE_MONITOR_CRD="$operator/example/prometheus-operator-crd/monitoring.coreos.com_servicemonitors.yaml" KLAMM_BIN="$PROGRAM" \
    integration/release/run test_chart_upgrades.py test_chart_pods.py
}

main "$@"
