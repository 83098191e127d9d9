# The first rights of the services. They cannot change ACLs, users or brokers. A user that has ACLs already keeps them.
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: guests
  annotations:
    millrace.io/create-only: "true"
spec:
  authorization:
    type: simple
    acls:
      - {resource: {type: topic, name: "*"}, operations: [All]}
      - {resource: {type: group, name: "*"}, operations: [All]}
      - {resource: {type: transactionalId, name: "*"}, operations: [All]}
      - {resource: {type: cluster}, operations: [Describe, DescribeConfigs]}
