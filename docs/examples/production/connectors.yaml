# The team shop captures two PostgreSQL tables of tables.sql, and copies one to a table and a search index.
# secrets/shop.properties has the JAAS line of the user shop-connect, and secrets/systems.properties the other systems' addresses.
apiVersion: kafka.strimzi.io/v1
kind: KafkaConnector
metadata: {name: shop.db}
spec:
  class: io.debezium.connector.postgresql.PostgresConnector
  config:
    database.hostname: ${file:secrets/systems.properties:host}
    database.port: ${file:secrets/systems.properties:port}
    database.dbname: ${file:secrets/systems.properties:database}
    database.user: ${file:secrets/systems.properties:user}
    database.password: ${file:secrets/systems.properties:password}
    plugin.name: pgoutput
    slot.name: shop
    publication.autocreate.mode: filtered
    table.include.list: public.items,public.makers
    topic.prefix: shop.db
    # As strings, an interval keeps its months and days, and a decimal is readable in the search index.
    interval.handling.mode: string
    decimal.handling.mode: string
    transforms: row
    transforms.row.type: io.debezium.transforms.ExtractNewRecordState
    # With "tombstone", the JSON converter would write a deletion as the text null, which is not a tombstone.
    transforms.row.delete.tombstone.handling.mode: delete-to-tombstone
    producer.override.sasl.jaas.config: ${file:secrets/shop.properties:jaas}
    admin.override.sasl.jaas.config: ${file:secrets/shop.properties:jaas}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaConnector
metadata: {name: shop.copy}
spec:
  class: io.debezium.connector.jdbc.JdbcSinkConnector
  tasksMax: 2
  config:
    topics: shop.db.public.items
    connection.url: ${file:secrets/systems.properties:jdbc}
    connection.username: ${file:secrets/systems.properties:user}
    connection.password: ${file:secrets/systems.properties:password}
    collection.name.format: copied
    insert.mode: upsert
    primary.key.mode: record_key
    delete.enabled: true
    consumer.override.sasl.jaas.config: ${file:secrets/shop.properties:jaas}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaConnector
metadata: {name: shop.search}
spec:
  class: io.confluent.connect.elasticsearch.ElasticsearchSinkConnector
  config:
    topics: shop.db.public.items
    connection.url: ${file:secrets/systems.properties:search}
    schema.ignore: true
    behavior.on.null.values: delete
    transforms: id
    transforms.id.type: org.apache.kafka.connect.transforms.ExtractField$Key
    transforms.id.field: id
    consumer.override.sasl.jaas.config: ${file:secrets/shop.properties:jaas}
