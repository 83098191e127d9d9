"""`generated.py URL SEED` serializes records of random schemas. It prints FORMAT, HEX and how the decoded value must begin."""
import json
import random
import sys

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

Field = descriptor_pb2.FieldDescriptorProto
registry = SchemaRegistryClient({"url": sys.argv[1]})
dice = random.Random(sys.argv[2])


def add_field(message, name, number, type=Field.TYPE_INT64, label=Field.LABEL_OPTIONAL, **more):
    message.field.add(name=name, number=number, type=type, label=label, **more)


def own_field(name):
    """Each message has its own name for field 1, which shows the message that a record was decoded as."""
    return name.lower().replace(".", "_")


def fill(message, name, depth, imported):
    """Adds random members to a message, and yields the names of all messages."""
    yield name
    add_field(message, own_field(name), 1)
    for number in dice.sample(range(2, 20), dice.randint(2, 5)):
        kind = dice.choice(["map", "map", "message", "message", "oneof", "import"])
        if kind == "message" and depth > 0:
            yield from fill(message.nested_type.add(name=f"N{number}"), f"{name}.N{number}", depth - 1, imported)
        elif kind == "oneof":
            add_field(message, f"f{number}", number, oneof_index=len(message.oneof_decl))
            message.oneof_decl.add(name=f"o{number}")
        elif kind == "import" and imported:
            add_field(message, f"f{number}", number, Field.TYPE_MESSAGE, type_name="." + dice.choice(imported))
        else:
            entry = message.nested_type.add(name=f"F{number}Entry")
            entry.options.map_entry = True
            add_field(entry, "key", 1, Field.TYPE_STRING)
            add_field(entry, "value", 2)
            add_field(message, f"f{number}", number, Field.TYPE_MESSAGE, Field.LABEL_REPEATED, type_name=f".{name}.{entry.name}")


def protobuf(topic, settings):
    pool, names, imports = descriptor_pool.DescriptorPool(), [], []
    for top in "Part", "Order":
        file = descriptor_pb2.FileDescriptorProto(name=f"{topic}{top}.proto", syntax="proto3", dependency=imports)
        names = list(fill(file.message_type.add(name=top), top, 2, names))
        imports = [file.name]
        pool.AddSerializedFile(file.SerializeToString())
    for name in names:
        kind = message_factory.GetMessageClass(pool.FindMessageTypeByName(name))
        record = ProtobufSerializer(kind, registry, settings)(kind(**{own_field(name): 7}), SerializationContext(topic, "value"))
        print("protobuf", record.hex(), f"Struct{{{own_field(name)}=7")


def json_union(topic, settings):
    kinds = dice.choice([["a", "b", "c"], [3, 1, 2], [True, False]])
    branches, references = [], []
    for i, kind in enumerate(kinds):
        properties = {"kind": dice.choice([{"const": kind}, {"enum": [kind]}])}
        properties["tags"] = {"type": "object", "additionalProperties": {"type": "integer"}}
        properties.update({name: {"type": "string"} for name in dice.sample("xyz", dice.randint(0, 2))})
        branch = {"type": "object", "required": ["kind"], "properties": properties}
        if dice.random() < 0.5:
            subject = f"{topic}-{i}.json"
            registry.register_schema(subject, Schema(json.dumps(branch), "JSON"))
            references.append(SchemaReference(subject, subject, 1))
            branch = {"$ref": subject}
        branches.append(branch)
    schema = {"title": "Event", "type": "object", "properties": {"e": {dice.choice(["oneOf", "anyOf"]): branches}}}
    serialize = JSONSerializer(Schema(json.dumps(schema), "JSON", references), registry, conf=settings)
    for i, kind in enumerate(kinds):
        record = serialize({"e": {"kind": kind, "tags": {"t": 1}}}, SerializationContext(topic, "value"))
        print("json", record.hex(), f"Struct{{e=Struct{{io.confluent.connect.json.OneOf.field.{i}=")


for case in range(25):
    protobuf(f"p{case}", {"normalize.schemas": case % 2 == 1})
    json_union(f"j{case}", {"normalize.schemas": case % 2 == 1})
