# Every field that acts.
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata:
  name: orders
  labels:
    strimzi.io/cluster: shop
spec:
  topicName: Orders_EU
  partitions: 6
  replicas: 1
  config:
    retention.ms: 6.048e+08
    segment.bytes: 1_048_576
    cleanup.policy: [compact, delete]
    min.cleanable.dirty.ratio: 0.50
    retention.bytes: null
---
apiVersion: v1
kind: List
metadata:
  resourceVersion: ""
items:
- apiVersion: kafka.strimzi.io/v1beta2
  kind: KafkaUser
  metadata:
    name: billing
    namespace: streams
    creationTimestamp: "2026-01-02T03:04:05Z"
    finalizers: [strimzi.io/topic-operator]
  spec:
    authentication:
      type: scram-sha-512
      password: ${env:BILLING_PASSWORD}
    authorization:
      type: simple
      acls:
      - &reads
        resource: {type: topic, name: Orders_, patternType: prefix}
        operations: [Read, DescribeConfigs, Read]
      - <<: *reads
        type: deny
        host: 10.0.0.7
      - resource: {type: cluster}
        operation: IdempotentWrite
      - resource: {type: transactionalId, name: "*"}
        operations: [All]
      - resource: {type: group, name: billing}
        operations: [Read]
    quotas:
      producerByteRate: 1048576
      consumerByteRate: 2097152
      requestPercentage: 55
      controllerMutationRate: 2.5
  status:
    username: billing
- apiVersion: kafka.strimzi.io/v1beta2
  kind: KafkaTopic
  metadata:
    name: by-hand
    annotations:
      strimzi.io/managed: "false"
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnector
metadata:
  name: lines
  labels:
    strimzi.io/cluster: workers
spec:
  class: FileStreamSource
  tasksMax: 2
  pause: true
  autoRestart:
    maxRestarts: 3
  config:
    topic: lines
    batch.size: 100
    file: ${file:/etc/worker.properties:path}
---
apiVersion: millrace.io/v1
kind: Schema
metadata:
  name: orders-value
spec:
  compatibility: full
  normalize: true
  references:
  - {name: Item, subject: items}
  schema: |
    {"type": "array", "items": "Item"}
---
apiVersion: millrace.io/v1
kind: Schema
metadata:
  name: item
spec:
  subject: items
  type: avro
  schema: '{"type": "record", "name": "Item", "fields": []}'
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaConnect
metadata:
  name: workers
