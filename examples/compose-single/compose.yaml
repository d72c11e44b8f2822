services:
  kafka:
    image: klamm
    # The broker has no logins, so only this machine gets its ports.
    ports:
      - 127.0.0.1:9092:9092 # Kafka
      - 127.0.0.1:8081:8081 # schema registry
      - 127.0.0.1:9404:9404 # console and metrics
    environment:
      KLAMM_TOPICS: orders:3
      KLAMM_SCHEMA_REGISTRY: "true"
      KLAMM_CONSOLE: "on"
    volumes:
      - data:/var/lib/kafka/data

  # Replace this consumer with your application.
  app:
    image: klamm
    command: klamm consume orders --group app --bootstrap-server kafka:9092
    depends_on:
      kafka: { condition: service_healthy }

volumes:
  data:
