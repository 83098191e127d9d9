<<
--- {apiVersion: kafka.strimzi.io/v1beta2, kind: KafkaConnector, metadata: {name: c#}, spec: {class: FileStreamSource, state: stopped,
  config: {file: $DIR/none, topic: t#}}}>>
