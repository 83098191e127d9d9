# One resource of each kind that can be deleted.
apiVersion: millrace.io/v1
kind: TopicPolicy
metadata: {name: trial}
spec:
  prefix: trial.
  partitions: {max: 3}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata: {name: trial.events}
spec:
  partitions: 3
  config: {remote.storage.enable: true}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: trial}
spec:
  authentication:
    type: scram-sha-512
    password: ${env:KAFKA_PASSWORD}
  authorization:
    type: simple
    acls:
      - {resource: {type: topic, name: trial.events}, operations: [Read]}
  quotas: {consumerByteRate: 1048576}
---
apiVersion: millrace.io/v1
kind: Schema
metadata: {name: trial.events-value}
spec:
  schema: '"long"'
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaConnector
metadata: {name: shop.trial}
spec:
  class: org.apache.kafka.connect.file.FileStreamSinkConnector
  config:
    topics: shop.catalog
    file: ${env:FILES_DIR}/catalog.txt
    consumer.override.sasl.jaas.config: ${file:secrets/shop.properties:jaas}
