# The ACLs that the services need for themselves.
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: registry}
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: cluster}, operations: [Describe]}
      - {resource: {type: topic, name: _schemas}, operations: [Create, Read, Write, DescribeConfigs]}
      - {resource: {type: group, name: schema-registry}, operations: [Read]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: connect}
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: cluster}, operations: [Describe]}
      - {resource: {type: topic, name: connect-configs}, operations: [Create, Read, Write, DescribeConfigs]}
      - {resource: {type: topic, name: connect-offsets}, operations: [Create, Read, Write, DescribeConfigs]}
      - {resource: {type: topic, name: connect-status}, operations: [Create, Read, Write, DescribeConfigs]}
      - {resource: {type: group, name: workers}, operations: [Read]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: rest-proxy}
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: cluster}, operations: [Describe]}
      - {resource: {type: topic, name: _millrace-services}, operations: [Write]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: console}
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: cluster}, operations: [Describe]}
      - {resource: {type: topic, name: _millrace-services}, operations: [Write]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: backup}
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: cluster}, operations: [Describe, DescribeConfigs]}
      - {resource: {type: topic, name: "*"}, operations: [Read, DescribeConfigs]}
      - {resource: {type: group, name: "*"}, operations: [Describe, DescribeConfigs]}
      - {resource: {type: transactionalId, name: "*"}, operations: [Describe]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: canary}
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: topic, name: millrace-test-, patternType: prefix}, operations: [Create, Write, Read, Delete]}
      - {resource: {type: group, name: millrace-test-, patternType: prefix}, operations: [Read, Delete]}
      - {resource: {type: transactionalId, name: millrace-test-, patternType: prefix}, operations: [Write]}
