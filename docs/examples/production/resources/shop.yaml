# The team shop.
apiVersion: millrace.io/v1
kind: TopicPolicy
metadata: {name: shop}
spec:
  prefix: shop.
  partitions: {max: 12}
  config:
    retention.ms: {max: 2592000000}
---
apiVersion: millrace.io/v1
kind: UserGroup
metadata: {name: shop}
spec:
  members: [shop-app, shop-connect]
  authorization:
    type: simple
    acls:
      - {resource: {type: topic, name: shop., patternType: prefix}, operations: [All]}
      - {resource: {type: topic, name: dlq.shop., patternType: prefix}, operations: [All]}
      - {resource: {type: group, name: shop., patternType: prefix}, operations: [All]}
      - {resource: {type: transactionalId, name: shop., patternType: prefix}, operations: [All]}
      - {resource: {type: group, name: connect-shop., patternType: prefix}, operations: [Read, AlterConfigs]}
      # Streams applications have another prefix, because the policy would refuse the unlimited retention of repartition topics.
      - {resource: {type: topic, name: shop-streams., patternType: prefix}, operations: [All]}
      - {resource: {type: group, name: shop-streams., patternType: prefix}, operations: [All]}
      - {resource: {type: transactionalId, name: shop-streams., patternType: prefix}, operations: [All]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: shop-app}
spec:
  authorization: {type: simple, acls: []}
  quotas: {producerByteRate: 10485760}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: shop-connect}
spec:
  authorization: {type: simple, acls: []}
  quotas: {producerByteRate: 10485760}
