# Writes the changes of both tables to the topics shop.public.orders and shop.public.customers.
apiVersion: kafka.strimzi.io/v1
kind: KafkaConnector
metadata:
  name: shop
spec:
  class: io.debezium.connector.postgresql.PostgresConnector
  config:
    # No email address reaches a topic.
    column.mask.with.8.chars: public\.customers\.email
    # The topics keep all changes, because the view and each replay read them from the start.
    topic.creation.default.retention.ms: "-1"
    # The connector looks for schema changes every 2 s instead of every 30 s.
    table.poll.interval.ms: "2000"

    # The rest follows `millrace capture add --manifest`.
    database.dbname: shop
    database.hostname: 127.0.0.1
    database.port: "5432"
    database.user: postgres
    datatype.propagate.source.type: .+\.bpchar,.+\.citext
    field.name.adjustment.mode: avro
    interval.handling.mode: string
    key.converter: io.confluent.connect.avro.AvroConverter
    key.converter.ignore.default.for.nullables: "true"
    key.converter.schema.registry.url: http://127.0.0.1:8081
    key.converter.subject.compatibility.fallback: NONE
    message.prefix.exclude.list: .*
    plugin.name: pgoutput
    publication.autocreate.mode: filtered
    publication.name: millrace_shop
    publish.via.partition.root: "true"
    schema.change.handling.mode: snapshot
    schema.name.adjustment.mode: avro
    skipped.operations: none
    slot.name: millrace_shop
    table.include.list: public\.orders,public\.customers
    topic.creation.default.partitions: "1"
    topic.creation.default.replication.factor: "-1"
    topic.prefix: shop
    value.converter: io.confluent.connect.avro.AvroConverter
    value.converter.schema.registry.url: http://127.0.0.1:8081
    value.converter.subject.compatibility.fallback: NONE
    varbit.handling.mode: string
