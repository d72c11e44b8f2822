# Scrapes a klamm on this machine. `namespace`, `strimzi_io_cluster`, `kubernetes_pod_name` and `container` are labels
# that dashboards made for Kafka on Kubernetes filter by: with them those dashboards show this broker too.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: klamm
    static_configs:
      - targets: ["127.0.0.1:9404"]
        labels:
          namespace: default
          strimzi_io_cluster: klamm
          strimzi_io_name: klamm-kafka
          kubernetes_pod_name: klamm-0
          container: kafka
      # The other nodes of `klamm cluster`. With `optional`, KlammDown fires only for a target that has been up.
      - targets: ["127.0.0.1:9405"]
        labels:
          namespace: default
          strimzi_io_cluster: klamm
          strimzi_io_name: klamm-kafka
          kubernetes_pod_name: klamm-1
          container: kafka
          optional: "true"
      - targets: ["127.0.0.1:9406"]
        labels:
          namespace: default
          strimzi_io_cluster: klamm
          strimzi_io_name: klamm-kafka
          kubernetes_pod_name: klamm-2
          container: kafka
          optional: "true"
