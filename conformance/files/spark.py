"""spark.py DIR SCRATCH has Spark read and write again each Parquet file of DIR. pyarrow must find the same values in both."""
import glob, os, sys

import pyarrow as pa, pyarrow.parquet as pq

directory, scratch = sys.argv[1:]
os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
os.environ["PYSPARK_PYTHON"] = sys.executable
from pyspark.sql import SparkSession

spark = SparkSession.builder.master("local[1]").config(map={  # none of these acts on reading
    "spark.ui.enabled": "false", "spark.driver.host": "127.0.0.1", "spark.local.dir": scratch, "spark.sql.warehouse.dir": scratch,
    "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    "spark.sql.parquet.outputTimestampType": "TIMESTAMP_MICROS"}).getOrCreate()
spark.sparkContext.setLogLevel("OFF")


def with_leaves(kind, leaf):
    if pa.types.is_struct(kind):
        return pa.struct([(f.name, with_leaves(f.type, leaf)) for f in kind])
    if pa.types.is_map(kind):
        return pa.map_(with_leaves(kind.key_type, leaf), with_leaves(kind.item_type, leaf))
    if pa.types.is_list(kind):
        return pa.list_(with_leaves(kind.value_type, leaf))
    return leaf(kind)


def micros(kind):
    return pa.timestamp("us", kind.tz) if pa.types.is_timestamp(kind) and kind.unit == "ms" else kind


def number(kind):
    return {32: pa.int32(), 64: pa.int64()}[kind.bit_width] if pa.types.is_temporal(kind) else kind


def values(path):
    """The columns as text, with times as numbers: Python's own end in the year 9999."""
    table, found = pq.read_table(path), {}
    for name, column in zip(table.column_names, table.columns):
        for leaf in micros, number:
            column = column.cast(with_leaves(column.type, leaf))
        found[name] = repr(column.to_pylist())
    return found


paths, faults, filters = sorted(glob.glob(os.path.join(directory, "*.parquet"))), [], 0
for path in paths:
    name = os.path.basename(path)
    try:
        rows, copy = spark.read.parquet(path), os.path.join(scratch, name)
        rows.write.parquet(copy)
        rows.selectExpr("cast(struct(*) as string)").collect()
        want, got = values(path), values(copy)
        faults += [f"{name}, {column}: {got.get(column)!s:.1000}, want {want[column]:.1000}" for column in want if got.get(column) != want[column]]
        table = pq.read_table(path).flatten()
        for column, data in zip(table.column_names, table.columns):  # a filter is pushed down to the file
            if pa.types.is_time(data.type) and data.null_count < len(data):
                numbers = data.cast(number(data.type)).drop_null().to_pylist()
                filters += 1
                assert rows.filter(f"{column} = {numbers[0]}").count() == numbers.count(numbers[0]), column
    except Exception as e:
        faults.append(f"{name}: {e!s:.1000}")
print(f"Spark {spark.version}: {len(paths)} files, {filters} filters, {len(faults)} faults", *faults, sep="\n")
sys.exit(bool(faults or not paths))
