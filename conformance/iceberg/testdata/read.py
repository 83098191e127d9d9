"""read.py ENGINE JAR reads requests from stdin: a JSON list of [a line that opens a table, [[column, operator, value], ...], a query or ""].

For each it prints a line with the rows, ordered by id, and the number of rows that each filter finds. The engines skip files by
their statistics and partitions for those. Both engines print equal values alike.
"""
import datetime, decimal, json, os, sys, tempfile, time, uuid

engine, jar = sys.argv[1:]
os.environ.update(TZ="UTC", SPARK_LOCAL_IP="127.0.0.1", PYSPARK_PYTHON=sys.executable)
time.tzset()


def plain(value):
    if isinstance(value, dict):
        return {name: plain(member) for name, member in sorted(value.items())}
    if isinstance(value, list):
        return [plain(item) for item in value]
    if isinstance(value, datetime.datetime):
        return value.replace(tzinfo=None).isoformat()
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, decimal.Decimal):
        return format(value, "f")
    if isinstance(value, (bytes, bytearray)):
        return value.hex()
    return str(value) if isinstance(value, uuid.UUID) else value


def with_pyiceberg(table, filters, query):
    import duckdb
    from pyiceberg.expressions import EqualTo, GreaterThan

    operators = {"=": EqualTo, ">": GreaterThan}
    counts = [table.scan(row_filter=operators[o](column, value), selected_fields=("id",)).to_arrow().num_rows for column, o, value in filters]
    rows = table.scan().to_arrow()
    if query:
        rows = duckdb.connect().register("changes", rows).execute(query).to_arrow_table()
    return rows.to_pylist(maps_as_pydicts="strict"), counts


def with_spark(table, filters, _):
    counts = [table.filter(f"{column} {o} {value!r}").count() for column, o, value in filters]
    return [row.asDict(recursive=True) for row in table.collect()], counts


spark = None
if engine == "Spark":
    from pyspark.sql import SparkSession

    scratch = tempfile.TemporaryDirectory()
    spark = SparkSession.builder.master("local[1]").config(map={
        "spark.driver.extraClassPath": jar, "spark.ui.enabled": "false", "spark.driver.host": "127.0.0.1", "spark.local.dir": scratch.name,
        "spark.sql.warehouse.dir": scratch.name, "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
        "spark.sql.iceberg.vectorization.enabled": "false",  # that reader's Netty fails on Java 25
        "spark.sql.shuffle.partitions": "1", "spark.sql.catalog.default_iceberg": "org.apache.iceberg.spark.SparkCatalog",
        "spark.sql.catalog.default_iceberg.type": "hadoop", "spark.sql.catalog.default_iceberg.warehouse": scratch.name}).getOrCreate()
    spark.sparkContext.setLogLevel("OFF")

for line, filters, query in json.load(sys.stdin):
    try:
        opened = {"spark": spark}
        exec(line, opened)
        rows, counts = (with_spark if spark else with_pyiceberg)(opened["table"], filters or [], query)
        print(json.dumps(sorted(map(plain, rows), key=lambda row: row["id"] or 0), separators=(",", ":"), ensure_ascii=False), counts)
    except Exception as e:
        print(f"error: {e!s:.600}".replace("\n", " "))
