# Three nodes, of which one may fail. Programs on this machine connect to localhost:9092,localhost:9093,localhost:9094, and other
# services of this file to kafka-1:19092,kafka-2:19092,kafka-3:19092. The first start needs all three, so none depends on another.
# docs/start/compose.md explains it.
x-node: &node
  image: registry.example.com/millrace-kafka:0.10.0
  healthcheck:
    test: kafka-topics --bootstrap-server localhost:19092 --list
    interval: 2s
    retries: 30

x-cluster: &cluster
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:19093,2@kafka-2:19093,3@kafka-3:19093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:19093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0

services:
  kafka-1:
    <<: *node
    ports:
      - 127.0.0.1:9092:9092 # no listener asks for a login
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-1:19092,HOST://localhost:9092
    volumes:
      - kafka-1:/var/lib/kafka/data

  kafka-2:
    <<: *node
    ports:
      - 127.0.0.1:9093:9092
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-2:19092,HOST://localhost:9093
    volumes:
      - kafka-2:/var/lib/kafka/data

  kafka-3:
    <<: *node
    ports:
      - 127.0.0.1:9094:9092
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-3:19092,HOST://localhost:9094
    volumes:
      - kafka-3:/var/lib/kafka/data

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
