x-settings: &settings
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka1:9093,2@kafka2:9093,3@kafka3:9093
  # Containers and the host reach a node at different addresses, so each has a listener of its own.
  KAFKA_LISTENERS: CONTAINERS://:9092,CONTROLLER://:9093,HOST://:9094
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTAINERS:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: CONTAINERS
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KLAMM_CONSOLE: "on"

# Nothing here has a login, so only this machine gets the ports.
services:
  kafka1:
    image: klamm
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: CONTAINERS://kafka1:9092,HOST://localhost:9192
    ports: ["127.0.0.1:9192:9094", "127.0.0.1:9404:9404"]
    volumes: ["kafka1:/var/lib/kafka/data"]

  kafka2:
    image: klamm
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: CONTAINERS://kafka2:9092,HOST://localhost:9292
    ports: ["127.0.0.1:9292:9094", "127.0.0.1:9405:9404"]
    volumes: ["kafka2:/var/lib/kafka/data"]

  kafka3:
    image: klamm
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: CONTAINERS://kafka3:9092,HOST://localhost:9392
    ports: ["127.0.0.1:9392:9094", "127.0.0.1:9406:9404"]
    volumes: ["kafka3:/var/lib/kafka/data"]

  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./alerts.yml:/etc/prometheus/alerts.yml:ro

  grafana:
    image: grafana/grafana:12.1.0
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/klamm.json
    volumes:
      - ./grafana/datasource.yml:/etc/grafana/provisioning/datasources/klamm.yml:ro
      - ./grafana/provider.yml:/etc/grafana/provisioning/dashboards/klamm.yml:ro
      - ./grafana/klamm.json:/etc/grafana/dashboards/klamm.json:ro

volumes:
  kafka1:
  kafka2:
  kafka3:
