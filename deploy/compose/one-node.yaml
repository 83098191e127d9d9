# One node. Programs on this machine connect to localhost:9092, and other services of this file to kafka:19092.
# docs/start/compose.md explains it.
services:
  kafka:
    image: registry.example.com/millrace-kafka:0.10.0
    ports:
      - 127.0.0.1:9092:9092 # no listener asks for a login
    environment:
      KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka:19092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
    volumes:
      - kafka:/var/lib/kafka/data
    healthcheck:
      test: kafka-topics --bootstrap-server localhost:9092 --list
      interval: 2s
      retries: 15

volumes:
  kafka:
