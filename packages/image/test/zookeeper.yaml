# Three brokers that only ZooKeeper joins, each with its own port, and a container for tools.
x-broker: &broker
  KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 3
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT
  KAFKA_CREATE_TOPICS: orders:1:3
services:
  zookeeper:
    image: klamm
    command: [zookeeper-server-start, /dev/null]
    stop_signal: SIGKILL
  kafka1:
    image: klamm
    volumes: ["one:/var/lib/kafka/data"]
    environment:
      <<: *broker
      KAFKA_BROKER_ID: 1
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9091,INTERNAL://kafka1:7001
  kafka2:
    image: klamm
    volumes: ["two:/var/lib/kafka/data"]
    environment:
      <<: *broker
      KAFKA_BROKER_ID: 2
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,INTERNAL://kafka2:7002
  kafka3:
    image: klamm
    volumes: ["three:/var/lib/kafka/data"]
    environment:
      <<: *broker
      KAFKA_BROKER_ID: 3
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9093,INTERNAL://kafka3:7003
  tools:
    image: klamm
    command: [tail, -f, /dev/null]
    stop_signal: SIGKILL
networks:
  # The brokers ask whoever has a name like theirs.
  default: { internal: true }
volumes:
  one:
  two:
  three:
