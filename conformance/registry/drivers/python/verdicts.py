"""Generates schemas and records, and prints for each schema one line of JSON with the verdicts of Python's libraries.

Usage: verdicts.py SEED SCHEMAS RECORDS
"""

import base64
import io
import json
import random
import sys
import uuid

import fastavro
import jsonschema
from fastavro import _read_py
from fastavro.io.binary_decoder import BinaryDecoder
from google.protobuf import descriptor_pb2, descriptor_pool, message, message_factory

rng = random.Random(int(sys.argv[1]))
WORDS = ["", "a", "ab", "abc", "b1", "Zoë", "日本語", "😀", 'q"\\\n', "2024-02-29", "2023-02-29", "10.0.0.1", "10.0.0.256"]


def damaged(record):
    """Returns the record, or half of the time one with a changed, missing or added byte."""
    b, at = bytearray(record), rng.randrange(len(record) + 1)
    byte = rng.choice([0, 1, 2, 3, 0x7F, 0x80, 0xFF, rng.randrange(256)])
    match rng.randrange(8):
        case 0:
            del b[at:]
        case 1:
            b.insert(at, byte)
        case 2:
            del b[at : at + 1]
        case 3:
            b[at : at + 1] = [byte]
    return bytes(b)


# Avro


class RangeDecoder(BinaryDecoder):
    """Adds the ranges of Avro's specification. fastavro takes any byte for a boolean, and a negative index or length as Python does."""

    def read_boolean(self):
        return {b"\0": False, b"\1": True}[self.fo.read(1)]

    def read_long(self):
        start, n = self.fo.tell(), super().read_long()
        assert self.fo.tell() - start <= 10 and -(2**63) <= n < 2**63
        return n

    def read_int(self):
        n = self.read_long()
        assert -(2**31) <= n < 2**31
        return n

    def read_index(self):
        n = self.read_long()
        assert n >= 0
        return n

    read_enum = read_index

    def read_bytes(self):
        return self.read_fixed(self.read_index())


def within(day, read):
    """Returns a reader of times that refuses a negative one, which fastavro turns into another time."""

    def checked(n, *schemas):
        assert 0 <= n < day
        return read(n, *schemas)

    return checked


for name, day in {"int-time-millis": 86_400_000, "long-time-micros": 86_400_000_000}.items():
    fastavro.read.LOGICAL_READERS[name] = within(day, fastavro.read.LOGICAL_READERS[name])


def avro_type(depth, names):
    name = f"N{len(names)}"
    names.append(name)
    match rng.randrange(3, 9) if depth == 0 else rng.randrange(9 if depth > 2 else 13):
        case 0:
            return {"type": "enum", "name": name, "symbols": ["A", "B", "C"]}
        case 1:
            return {"type": "fixed", "name": name, "size": rng.randrange(1, 4)}
        case 2:
            logical = [("string", "uuid"), ("int", "time-millis"), ("long", "time-micros")]
            return dict(zip(["type", "logicalType"], rng.choice(logical)))
        case n if n < 9 and depth > 0:
            return rng.choice(["null", "boolean", "int", "long", "float", "double", "bytes", "string"])
        case 9:
            items = avro_type(depth + 1, names)
            if '"null"' in json.dumps(items):  # a damaged count of items without bytes would take Python hours
                items = ["null", "long"]
            return {"type": "array", "items": items}
        case 10:
            return {"type": "map", "values": avro_type(depth + 1, names)}
        case 11:
            other = rng.choice(["N0", avro_type(depth + 1, names)])
            return other if isinstance(other, list) or other == "null" else ["null", other]
    return {"type": "record", "name": name, "fields": [{"name": f"f{i}", "type": avro_type(depth + 1, names)} for i in range(rng.randrange(1, 6))]}


def avro_value(t, root, depth=0):
    if isinstance(t, list):
        return avro_value(t[0] if depth > 4 else rng.choice(t), root, depth)
    t = root if t == "N0" else t if isinstance(t, dict) else {"type": t}
    return {
        "null": lambda: None,
        "boolean": lambda: rng.random() < 0.5,
        "int": lambda: rng.randrange(-(2**31), 2**31) >> rng.randrange(32),
        "long": lambda: rng.randrange(-(2**63), 2**63) >> rng.randrange(64),
        "float": lambda: 0.5,
        "double": rng.random,
        "bytes": lambda: rng.randbytes(rng.randrange(4)),
        "string": lambda: rng.choice(WORDS),
        "uuid": lambda: str(uuid.UUID(int=rng.getrandbits(128))),
        "time-millis": lambda: rng.randrange(-5_000_000, 90_000_000),
        "time-micros": lambda: rng.randrange(-5_000_000_000, 90_000_000_000),
        "enum": lambda: rng.choice(t["symbols"]),
        "fixed": lambda: rng.randbytes(t["size"]),
        "array": lambda: [avro_value(t["items"], root, depth + 1) for _ in range(rng.randrange(3))],
        "map": lambda: {rng.choice(WORDS): avro_value(t["values"], root, depth + 1) for _ in range(rng.randrange(3))},
        "record": lambda: {f["name"]: avro_value(f["type"], root, depth + 1) for f in t["fields"]},
    }[t.get("logicalType", t["type"])]()


def avro_case():
    schema, named = avro_type(0, []), {}
    parsed = fastavro.parse_schema(schema, named)

    def record():
        out = io.BytesIO()
        fastavro.schemaless_writer(out, parsed, avro_value(schema, schema))
        return damaged(out.getvalue())

    def valid(record):
        source = io.BytesIO(record)
        try:
            _read_py.read_data(RangeDecoder(source), parsed, {"writer": named, "reader": {}}, None, {})
        except Exception:
            return False
        fastavro.schemaless_reader(io.BytesIO(record), parsed)  # what the serializers call must read it too
        return source.tell() == len(record)

    return "AVRO", json.dumps(schema), record, valid


# Protobuf

Field = descriptor_pb2.FieldDescriptorProto


def protobuf_case():
    file = descriptor_pb2.FileDescriptorProto(name="generated.proto", syntax=rng.choice(["proto2", "proto3"]))
    values = [descriptor_pb2.EnumValueDescriptorProto(name=name, number=i) for i, name in enumerate("ABC")]
    file.enum_type.add(name="E", value=values)
    kinds = [kind for kind in Field.Type.values() if kind != Field.TYPE_GROUP] + [Field.TYPE_STRING, Field.TYPE_MESSAGE] * 4
    count = rng.randrange(1, 4)

    def add_field(m, name, number, label=Field.LABEL_OPTIONAL):
        f = m.field.add(name=name, number=number, label=label, type=rng.choice(kinds))
        if f.type in (Field.TYPE_ENUM, Field.TYPE_MESSAGE):
            f.type_name = ".E" if f.type == Field.TYPE_ENUM else f".M{rng.randrange(count)}"
        return f

    for i in range(count):
        m = file.message_type.add(name=f"M{i}")
        for number in rng.sample([*range(1, 9), 300], rng.randrange(1, 7)):
            match rng.randrange(7):
                case 0:
                    entry = m.nested_type.add(name=f"F{number}Entry", options={"map_entry": True})
                    entry.field.add(name="key", number=1, label=Field.LABEL_OPTIONAL, type=rng.choice([Field.TYPE_STRING, Field.TYPE_INT32]))
                    add_field(entry, "value", 2)
                    m.field.add(name=f"f{number}", number=number, label=Field.LABEL_REPEATED, type=Field.TYPE_MESSAGE, type_name=f".M{i}.{entry.name}")
                case 1 | 2:
                    add_field(m, f"f{number}", number, Field.LABEL_REPEATED)
                case 3 if file.syntax == "proto2":
                    add_field(m, f"f{number}", number, Field.LABEL_REQUIRED)
                case _:
                    add_field(m, f"f{number}", number)
        if rng.random() < 0.3:
            m.oneof_decl.add(name="choice")
            for number in (10, 11):
                add_field(m, f"f{number}", number).oneof_index = 0
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    root = message_factory.GetMessageClass(pool.FindMessageTypeByName("M0"))

    def scalar(f):
        special = {f.TYPE_STRING: rng.choice(WORDS), f.TYPE_BYTES: rng.randbytes(2), f.TYPE_BOOL: True, f.TYPE_ENUM: rng.randrange(3)}
        return special.get(f.type, rng.randrange(1 << rng.randrange(31)))

    def fill(m, depth):
        for f in m.DESCRIPTOR.fields:
            if rng.random() < 0.15 or f.message_type and depth > 2:
                continue
            if f.message_type and f.message_type.GetOptions().map_entry:
                key, value = f.message_type.fields
                if value.message_type:
                    fill(getattr(m, f.name)[scalar(key)], depth + 1)
                else:
                    getattr(m, f.name)[scalar(key)] = scalar(value)
            elif f.is_repeated:
                for _ in range(rng.randrange(3)):
                    fill(getattr(m, f.name).add(), depth + 1) if f.message_type else getattr(m, f.name).append(scalar(f))
            elif f.message_type:
                fill(getattr(m, f.name), depth + 1)
            else:
                setattr(m, f.name, scalar(f))
        return m

    def valid(record):
        try:
            return root.FromString(record[1:]).IsInitialized()
        except message.DecodeError:
            return False

    text = base64.b64encode(file.SerializeToString()).decode()
    return "PROTOBUF", text, lambda: b"\0" + damaged(fill(root(), 0).SerializePartialToString()), valid


# JSON Schema

DRAFTS = {
    4: "http://json-schema.org/draft-04/schema#",
    6: "http://json-schema.org/draft-06/schema#",
    7: "http://json-schema.org/draft-07/schema#",
    2019: "https://json-schema.org/draft/2019-09/schema",
    2020: "https://json-schema.org/draft/2020-12/schema",
}
NAMES = ["a", "b", "c", "ab", "é"]
NUMBERS = [-2, -1, 0, 1, 2, 3, 4, 6, 1.0, 0.5, -0.25, 2.5, 100, 2**53, 2**53 + 1]
TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"]
PATTERNS = ["^a", "b", "^[a-z]{2,3}$", "[0-9]", "^.$"]


def json_value(depth=0):
    match rng.randrange(4 if depth > 2 else 8):
        case 0:
            return rng.choice([None, True, False])
        case 1 | 2:
            return rng.choice(NUMBERS)
        case 3:
            return rng.choice(WORDS)
        case 4 | 5:
            return [json_value(depth + 1) for _ in range(rng.randrange(4))]
    return {name: json_value(depth + 1) for name in rng.sample(NAMES, rng.randrange(4))}


def json_schema(draft, depth, refs, descended=False):
    if draft > 4 and depth > 0 and rng.random() < 0.1:
        return rng.random() < 0.7

    def same():
        return json_schema(draft, depth + 1, refs, descended)

    def child():
        return json_schema(draft, depth + 1, refs, True)

    def names():
        return rng.sample(NAMES, rng.randrange(1, 3))

    keywords = {
        "type": lambda: rng.sample(TYPES, rng.randrange(1, 6)),
        "enum": lambda: [rng.choice(WORDS), rng.choice(NUMBERS), None, [json_value(3)], {"a": json_value(3)}],
        "required": names,
        "pattern": lambda: rng.choice(PATTERNS),
        "format": lambda: rng.choice(["ipv4", "date"] if draft > 6 else ["ipv4"]),
        "multipleOf": lambda: rng.choice([2, 3, 0.5]),
        "uniqueItems": lambda: True,
    }
    keywords |= {k: lambda: rng.choice(NUMBERS) for k in ["minimum", "maximum"] + ["exclusiveMinimum", "exclusiveMaximum"] * (draft > 4)}
    keywords |= {end + k: lambda: rng.randrange(4) for end in ["min", "max"] for k in ["Length", "Items", "Properties"]}
    if targets := refs + ["#"] * descended:  # a reference to the root ends only if it descends into the value
        keywords["$ref"] = lambda: rng.choice(targets)
    if draft > 4:
        keywords["const"] = lambda: json_value(2)
    nested = {
        "properties": lambda: {name: child() for name in names()},
        "patternProperties": lambda: {rng.choice(PATTERNS): child()},
        "additionalProperties": lambda: rng.choice([False, child()]),
        "items": child,
        "not": same,
    }
    nested |= {k: lambda: [same() for _ in range(rng.randrange(1, 4))] for k in ["allOf", "anyOf", "oneOf"]}
    if draft > 4:
        nested |= {"contains": child, "propertyNames": child}
    if draft > 6:
        nested["if"] = same
    if draft < 2019:
        nested["dependencies"] = lambda: {name: rng.choice([names, same])() for name in names()}
    else:
        nested |= {"dependentRequired": lambda: {name: names() for name in names()}, "dependentSchemas": lambda: {name: same() for name in names()}}
    if draft == 2020:  # for draft 2019-09, Python's library counts other members and items as evaluated than the specification does
        nested |= {"prefixItems": lambda: [child(), child()], "unevaluatedProperties": child, "unevaluatedItems": child}
    s = {k: keywords[k]() for k in rng.sample(sorted(keywords), rng.randrange(3))}
    s |= {k: nested[k]() for k in rng.sample(sorted(nested), rng.randrange(max(1, 5 - 2 * depth)))}
    if "if" in s:
        s |= {k: same() for k in ["then", "else"] if rng.random() < 0.7}
    if "contains" in s and draft >= 2019:
        s |= {k: rng.randrange(3) for k in ["minContains", "maxContains"] if rng.random() < 0.5}
    if "items" in s and draft < 2020 and rng.random() < 0.5:
        s |= {"items": [child(), child()], "additionalItems": rng.choice([False, child()])}
    if "minimum" in s and draft == 4:
        s["exclusiveMinimum"] = rng.random() < 0.5
    return s


def json_case():
    draft = rng.choice(list(DRAFTS))
    schema = json_schema(draft, 0, ["#/definitions/shared"]) | {"$schema": DRAFTS[draft], "definitions": {"shared": json_schema(draft, 1, [])}}
    kind = jsonschema.validators.validator_for(schema)
    validator = kind(schema, format_checker=kind.FORMAT_CHECKER if draft < 2019 else None)  # later drafts make formats annotations

    def record():
        text = json.dumps(json_value(), ensure_ascii=rng.random() < 0.5, indent=rng.choice([None, 1])).encode()
        return damaged(text) if rng.random() < 0.3 else text

    def valid(record):
        try:
            value = json.loads(record.decode())
        except ValueError:
            return False
        return validator.is_valid(value)

    return "JSON", json.dumps(schema), record, valid


for _ in range(int(sys.argv[2])):
    for case in (avro_case, protobuf_case, json_case):
        language, text, record, valid = case()
        verdicts = {r: valid(r) for r in (record() for _ in range(int(sys.argv[3])))}
        records = [{"value": base64.b64encode(r).decode(), "valid": v} for r, v in verdicts.items()]
        print(json.dumps({"language": language, "schema": text, "records": records}))
