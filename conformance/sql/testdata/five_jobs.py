"""five_jobs.py DIR compares the rows of the five views in DIR with DuckDB's answers over the copies of their input."""
import os, sys

import duckdb

os.chdir(sys.argv[1])
db = duckdb.connect(config={"autoinstall_known_extensions": False, "memory_limit": "2GB"})
db.execute("""
create table events as from read_csv('events.csv', columns = {
    rowtime: bigint, id: bigint, uid: bigint, page: text, country: text, cents: bigint, clicked: bigint});
create table profiles as from read_csv('profiles.csv', columns = {rowtime: bigint, uid: bigint, max_cents: bigint})""")

answers = {
    "top_ten": "select page, count(*) as clicks, max(id) as id from events group by page order by clicks desc, page limit 10",
    "fraud": """select p.id, p.uid, p.cents from events p asof join profiles r on r.uid = p.uid and r.rowtime <= p.rowtime
        where p.cents > r.max_cents""",
    "sessions": """select uid, min(clicked) as began, max(clicked) as ended, count(*) as clicks, max(id) as id
        from (select *, count(*) filter (pause > 30 * 60000) over (partition by uid order by clicked) as session
              from (select id, uid, clicked, clicked - lag(clicked) over (partition by uid order by clicked) as pause from events))
        group by uid, session""",
    "deduplicated": "select distinct id, uid, page, cents, clicked from events",
    "daily": """select clicked // 86400000 * 86400000 as began, country, count(*) as clicks, sum(cents) as cents, max(id) as id
        from events group by 1, 2""",
}

wrong = False
for job, answer in answers.items():
    db.execute(f"create or replace table want as {answer}")
    names = db.table("want").columns
    types = {name: "timestamptz" if name in ("began", "ended", "clicked") else "text" if name in ("page", "country") else "bigint" for name in names}
    columns = ", ".join(f"epoch_ms({name})" if types[name] == "timestamptz" else name for name in names)
    db.execute(f"create or replace table got as select {columns} from read_json('{job}.json', format = 'newline_delimited', columns = {types})")
    rows = db.sql("select count(*) from want").fetchall()[0][0]
    print(job, "has", rows, "rows")
    wrong |= rows == 0
    for label, first, second in ("lacks", "want", "got"), ("must not have", "got", "want"):
        if difference := db.sql(f"select count(*) over (), * from (from {first} except all from {second}) limit 5").fetchall():
            print(job, label, difference[0][0], "rows of", names, "such as", [row[1:] for row in difference])
            wrong = True
sys.exit(wrong)
