# The rights of the services. They cannot change ACLs, users or brokers. These replace the other ACLs of the user.
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: guests
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: topic, name: "*"}, operations: [All]}
      - {resource: {type: group, name: "*"}, operations: [All]}
      - {resource: {type: transactionalId, name: "*"}, operations: [All]}
      - {resource: {type: cluster}, operations: [Describe, DescribeConfigs]}
