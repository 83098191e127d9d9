<<
--- {apiVersion: kafka.strimzi.io/v1beta2, kind: KafkaUser, metadata: {name: u#}, spec: {quotas: {producerByteRate: 1000000},
  authorization: {type: simple, acls: [{resource: {type: topic, name: t#}, operations: [Read]}]}}}>>
