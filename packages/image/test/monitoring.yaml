# Added to examples/compose-cluster, so that its test pulls no image. Prometheus is Debian's, and Grafana does not run.
services:
  prometheus:
    image: localhost/klamm-test-prometheus
    command: [/prometheus, --config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/data]
  grafana:
    profiles: [not-started]
