<<
--- {apiVersion: kafka.strimzi.io/v1beta2, kind: KafkaTopic, metadata: {name: applied#}, spec: {partitions: 1, config: {retention.ms: 86400000}}}>>
