"""make DIR writes records for JsonConverter. check DIR compares the files that the sink made of them."""
import base64, decimal, json, os, random, sys
from datetime import date, datetime, time, timezone
from decimal import Decimal

decimal.getcontext().prec = 80
KAFKA, TIME = "org.apache.kafka.connect.data.", "io.debezium.time."
ROWS = 1500


def of(kind, name=None, **more):
    return {"type": kind, "optional": True, **({"name": name} if name else {}), **more}


def struct(name, **fields):
    return of("struct", name, fields=[{**schema, "field": field} for field, schema in fields.items()])


def unscaled(n):
    return base64.b64encode(n.to_bytes(n.bit_length() // 8 + 1, "big", signed=True)).decode()


def decimals(precision, scale):
    return of("bytes", KAFKA + "Decimal", parameters={"scale": str(scale), "connect.decimal.precision": str(precision)})


def case(payload, parquet=None, avro=None):
    """A value in JSON, and what it is in the files where that differs."""
    parquet = payload if parquet is None else parquet
    return {"json": payload, "parquet": parquet, "avro": parquet if avro is None else avro}


def same(*values):
    return [case(v) for v in values]


SECOND = datetime(1970, 1, 1, 0, 0, 1)
VARIABLE = struct("io.debezium.data.VariableScaleDecimal", scale=of("int32"), value=of("bytes"))
COLUMNS = {  # the schema, DuckDB's type, and the cases
    "nested": (of("array", items=struct("Item", z=of("array", items=of("int32")), a=of("string"))), "STRUCT(z INTEGER[], a VARCHAR)[]",
               same([], [None], [{"z": [1, None, 2], "a": ""}, {"z": [], "a": None}, None, {"z": None, "a": "b"}])),
    "tags": (of("map", keys={"type": "string"}, values=of("int64")), "MAP(VARCHAR, BIGINT)", same({}, {"a": 1, "b": None})),
    "flag": (of("boolean"), "BOOLEAN", same(True, False)),
    "i8": (of("int8"), "TINYINT", same(-128, 127)),
    "i16": (of("int16", default=7), "SMALLINT", same(-32768, 1)),
    "i64": (of("int64"), "BIGINT", same(-2**63, 2**63 - 1)),
    "f32": (of("float"), "FLOAT", same(-1.5)),
    "f64": (of("double"), "DOUBLE", same(0.1, -1e300)),
    "word": (of("string"), "VARCHAR", same("", "é😀")),
    "never": (of("string"), "VARCHAR", []),
    "long": (of("string"), "VARCHAR", same(*(f"{i:08}" * 500 for i in range(2000)))),  # outgrows row group and part
    "blob": (of("bytes"), "BLOB", [case("AP8=", b"\0\xff"), case("", b"")]),
    "price": (decimals(10, 2), "DECIMAL(10,2)", [case(unscaled(n), Decimal(n) / 100) for n in (0, -1, 128, 1 - 10**10)]),
    "d38": (decimals(38, 0), "DECIMAL(38,0)", [case(unscaled(n), Decimal(n)) for n in (-5, 10**38 - 1, 1 - 10**38)]),
    "d50": (decimals(50, 1), "VARCHAR", [case(unscaled(10**49), "1" + "0" * 48 + ".0", Decimal(10**48))]),
    "free": (VARIABLE, "VARCHAR", [case({"scale": 1, "value": unscaled(15)}, "1.5", {"scale": 1, "value": b"\x0f"})]),
    "day": (of("int32", KAFKA + "Date"), "DATE", [case(-1, date(1969, 12, 31))]),
    "day2": (of("int32", TIME + "Date"), "DATE", [case(1, date(1970, 1, 2))]),
    "clock": (of("int32", KAFKA + "Time"), "TIME", [case(1000, time(0, 0, 1))]),
    "clock2": (of("int64", TIME + "MicroTime"), "TIME", [case(1, time(0, 0, 0, 1))]),
    "ms": (of("int64", TIME + "Timestamp"), "TIMESTAMP", [case(10**3, SECOND)]),
    "us": (of("int64", TIME + "MicroTimestamp"), "TIMESTAMP", [case(10**6, SECOND)]),
    "ns": (of("int64", TIME + "NanoTimestamp"), "TIMESTAMP_NS", [case(10**9, SECOND, 10**9)]),
    "utc": (of("int64", KAFKA + "Timestamp"), "TIMESTAMP WITH TIME ZONE", [case(1000, SECOND.replace(tzinfo=timezone.utc))]),
    "zoned": (of("string", TIME + "ZonedTimestamp"), "TIMESTAMP WITH TIME ZONE",
              [case("1970-01-01T01:00:01+01:00", SECOND.replace(tzinfo=timezone.utc), "1970-01-01T01:00:01+01:00")]),
    "endless": (of("string", TIME + "ZonedTimestamp"), "TIMESTAMP WITH TIME ZONE", same("infinity", "-infinity")),
}


def rows(form):
    r = random.Random(1)
    return [{name: r.choice(cases)[form] if cases and r.random() < 0.9 else None for name, (_, _, cases) in COLUMNS.items()}
            for _ in range(ROWS)]


def compare(reader, got, want):
    assert len(got) == ROWS, (reader, len(got))
    for a, b in zip(got, want):
        for name in a:
            assert a[name] == b[name], (reader, name, a[name], b[name])


def make():
    schema = struct("my-shop.Value", **{name: column[0] for name, column in COLUMNS.items()})
    with open("records.json", "w") as out:
        for row in rows("json"):
            print(json.dumps({"schema": schema, "payload": row}), file=out)


def check():
    import duckdb, fastavro, pyarrow, pyarrow.parquet
    db, want = duckdb.connect(config={"autoinstall_known_extensions": False}), rows("parquet")
    for codec in "none snappy gzip zstd lz4 brotli".split():
        file, table = pyarrow.parquet.ParquetFile(codec + ".parquet"), db.read_parquet(codec + ".parquet")
        assert file.metadata.row_group(1).column(0).compression.startswith(codec.upper().replace("NONE", "UNCOMPRESSED")), codec
        compare("pyarrow " + codec, file.read().drop_columns("endless").to_pylist(maps_as_pydicts="strict"), want)
        assert list(zip(table.columns, map(str, table.types))) == [(name, c[1]) for name, c in COLUMNS.items()], table.types
        read = pyarrow.table(table.select("* replace (endless::text as endless)"))
        compare("DuckDB " + codec, read.to_pylist(maps_as_pydicts="strict"), want)
    for name in "i8 i64 f64 word price d38 day".split():  # a filter uses the statistics
        for value in (c["parquet"] for c in COLUMNS[name][2]):
            found, = db.execute(f"select count(*) from 'snappy.parquet' where {name} = ?", [value]).fetchone()
            assert found == sum(row[name] == value for row in want), (name, value, found)
    for codec in "null deflate snappy zstandard".split():
        with open(codec + ".avro", "rb") as file:
            reader = fastavro.reader(file)
            assert reader.codec == codec and [f["name"] for f in reader.writer_schema["fields"]] == list(COLUMNS), codec
            compare("fastavro " + codec, list(reader), rows("avro"))


os.chdir(sys.argv[2])
{"make": make, "check": check}[sys.argv[1]]()
