"""sql.py MILLRACE BROKER DIR reads the answers of `millrace sql -o parquet`."""
import os, subprocess, sys
from datetime import date, datetime, timezone
from decimal import Decimal

import duckdb, pyarrow, pyarrow.parquet

binary, broker, directory = sys.argv[1:]
db = duckdb.connect(config={"autoinstall_known_extensions": False})


def millrace(*args, text="", code=0):
    done = subprocess.run([binary, *args, "-b", broker], input=text.encode(), capture_output=True)
    assert done.returncode == code, (args, done.stderr)
    return done.stdout


def answer(statement, want, code=0):
    name = os.path.join(directory, f"{len(os.listdir(directory))}.parquet")
    with open(name, "wb") as file:
        file.write(millrace("sql", "-o", "parquet", statement, code=code))
    for table in pyarrow.parquet.read_table(name), pyarrow.table(db.read_parquet(name)):
        assert list(table.to_pydict().items()) == list(want.items()), (statement, table.to_pydict())
    return pyarrow.parquet.read_metadata(name).metadata or {}


millrace("topic", "create", "orders", "--partitions", "1")
millrace("produce", "orders", text='{"id":1,"amount":5,"mixed":1,"paid":true}\n{"id":2,"amount":-0.25,"mixed":"a","tags":[1]}\n')
assert not answer("select id, amount, mixed, paid, tags from orders", {
    "id": [1, 2], "amount": [5, Decimal("-0.25")], "mixed": ["1", "a"], "paid": [True, None], "tags": [None, "[1]"]})
answer("select sum(id), sum(amount) from orders", {"sum": [3], "sum_2": [Decimal("4.75")]})
answer("select id from orders where id > 2", {"id": []})
at = "'2024-05-06T07:00:00Z'::timestamptz"
answer(f"select {at} as a, {at} at time zone 'Europe/Berlin' as b, '1969-12-31'::date as c, 0.1::float as d, {10**30} as e, {10**38} as f", {
    "a": [datetime(2024, 5, 6, 7, tzinfo=timezone.utc)], "b": [datetime(2024, 5, 6, 9)], "c": [date(1969, 12, 31)], "d": [0.1],
    "e": [10**30], "f": [str(10**38)]})
millrace("produce", "orders", text='{"id": 3, "cut\n')
assert b"millrace.incomplete" in answer("select sum(amount) from orders", {"sum": [Decimal("4.75")]}, code=3)
