"""Produces with Confluent's serializers to topics with a contract, and prints what becomes of each record.

Usage: contracts.py BROKER REGISTRY
"""

import json
import sys

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer, prefix_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.api_pb2 import Method  # the second message of its file, which imports others

registry = SchemaRegistryClient({"url": sys.argv[2]})
admin, producer = AdminClient({"bootstrap.servers": sys.argv[1]}), Producer({"bootstrap.servers": sys.argv[1], "enable.idempotence": True})
AVRO = json.dumps({"type": "record", "name": "Payment", "fields": [{"name": "payer", "type": "string"}]})
JSON = json.dumps({"title": "Payment", "type": "object", "required": ["payer"]})
formats = {
    "avro": (lambda conf: AvroSerializer(registry, AVRO, conf=conf), {"payer": "ann"}),
    "protobuf": (lambda conf: ProtobufSerializer(Method, registry, conf=conf), Method(name="pay")),
    "json": (lambda conf: JSONSerializer(JSON, registry, conf=conf), {"payer": "ann"}),
}


def send(topic, what, value, headers=None):
    producer.produce(topic, value, headers=headers, on_delivery=lambda error, _: print(topic, what, error.name() if error else "stored"))
    producer.flush(60)


for topic, (serializer, value) in formats.items():
    admin.create_topics([NewTopic(topic, 1, config={"contract.mode": "reject"})])[topic].result()
    for place, id_serializer in {"prefix": prefix_schema_id_serializer, "header": header_schema_id_serializer}.items():
        context = SerializationContext(topic, MessageField.VALUE, [])
        data = serializer({"schema.id.serializer": id_serializer})(value, context)
        send(topic, place, data, context.headers)
        send(topic, place + "-truncated", data[:-1], context.headers)
    send(topic, "plain", b'{"payer":"ann"}')
    send(topic, "tombstone", None)
