# The team pay.
apiVersion: millrace.io/v1
kind: TopicPolicy
metadata: {name: pay}
spec:
  prefix: pay.
  partitions: {max: 12}
  config:
    retention.ms: {max: 2592000000}
---
apiVersion: millrace.io/v1
kind: UserGroup
metadata: {name: pay}
spec:
  members: [pay-1]
  authorization:
    type: simple
    acls:
      - {resource: {type: topic, name: pay., patternType: prefix}, operations: [All]}
      - {resource: {type: topic, name: dlq.pay., patternType: prefix}, operations: [All]}
      - {resource: {type: group, name: pay., patternType: prefix}, operations: [All]}
      - {resource: {type: transactionalId, name: pay., patternType: prefix}, operations: [All]}
      - {resource: {type: group, name: connect-pay., patternType: prefix}, operations: [Read, AlterConfigs]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: pay-1}
spec:
  authorization: {type: simple, acls: []}
  quotas: {producerByteRate: 10485760}
