global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: klamm
    static_configs:
      - targets: ["kafka1:9404", "kafka2:9404", "kafka3:9404"]
