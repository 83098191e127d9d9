# The databases of capture-start.md and capture-mysql.md, and the trial of three copies. /var/lib is empty, and belongs to the page.
export PGHOST=127.0.0.1 PGUSER=postgres
PGBIN=$(ls -d /usr/lib/postgresql/*/bin | tail -1)
AS_POSTGRES='setpriv --reuid=postgres --regid=postgres --init-groups'

mysql() { mariadb --no-defaults --socket=/var/lib/mysql/socket "$@"; }

start_postgres() {
	$AS_POSTGRES "$PGBIN/postgres" -D /var/lib/postgres -h 127.0.0.1 -k '' -F & POSTGRES=$!
	until pg_isready -q; do kill -0 $POSTGRES || return 1; sleep 0.1; done
}

restart_postgres() { kill -INT $POSTGRES; wait $POSTGRES; start_postgres; }

start_mariadb() {
	local options='--no-defaults --datadir=/var/lib/mysql --user=root'
	mariadb-install-db $options --skip-test-db || return 1
	mariadbd $options --bind-address=127.0.0.1 --socket=/var/lib/mysql/socket "$@" &
	until mysql -e 'CREATE DATABASE shop'; do kill -0 $! || return 1; sleep 0.1; done
}

start_databases() {
	start_mariadb && mysql -e "CREATE USER copy IDENTIFIED BY 'secret'; GRANT ALL ON shop.* TO copy" &&
		$AS_POSTGRES "$PGBIN/initdb" -D /var/lib/postgres -A trust -E UTF8 --no-locale --no-sync &&
		sed -i '1i host all capture all scram-sha-256' /var/lib/postgres/pg_hba.conf &&
		start_postgres && createdb shop
}

# write_and_kill kills Millrace while two clients insert, update, delete, change keys and roll back. Some items are NULL
# despite their default, and some are too large for their row. It waits for the copies after each kill, so that
# the next one hits sinks that work.
write_and_kill() {
	cat > writes.sql <<-'SQL'
		\set id random(1, 2000) * 2 + :client_id
		\set n random(-99999, 99999)
		BEGIN;
		INSERT INTO orders VALUES (:id, nullif('item' || :n % 5, 'item0'), :n / 100.0) ON CONFLICT (id) DO UPDATE SET amount = excluded.amount;
		\if :n % 7 = 0
		UPDATE orders SET item = (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 200) i) WHERE id = :id;
		UPDATE orders SET amount = amount + 1 WHERE id = :id;
		\endif
		DELETE FROM orders WHERE id = :id + 2;
		UPDATE orders SET id = :id + 2 WHERE id = :id + 4;
		\if :n % 10 = 0
		ROLLBACK;
		\else
		COMMIT;
		\endif
	SQL
	local round writers
	for round in $(seq "$KILLS"); do
		pgbench -n -f writes.sql -c 2 -R 300 -T 3 --random-seed=$round shop & writers=$!
		sleep $((round % 3)).7
		kill -9 $UP; wait $UP; rm ~/.up
		find ~/ -name connect-crashes.json -delete # or the third kill would pause the connectors
		up && wait $writers && await_copies "$BLOCK" || return 1
	done
}

# await_copies waits until the three copies equal the table. Its argument is the query for the Parquet files.
await_copies() {
	local deadline=$((SECONDS + 150)) # the killed consumers keep their partitions for 45 s
	psql shop -At -F $'\t' -P null=NULL -c 'TABLE orders' | sort > table.rows
	[ "$(wc -l < table.rows)" -gt 100 ] || return 1
	until
		mysql shop -BNe 'SELECT * FROM orders' | sort > mysql.rows
		curl -s 'localhost:9200/shop.public.orders/_search?size=10000' | jq -r '.hits.hits[]._source | [.id, .item // "NULL", .amount] | @tsv' |
			awk '{ printf "%s\t%s\t%.2f\n", $1, $2, $3 }' | sort > search.rows
		curl -s localhost:9000/all.tar | tar x
		"$DUCKDB_PYTHON" -c 'import duckdb, sys; duckdb.sql(sys.argv[1]).write_csv("lake.csv", sep="\t", na_rep="NULL", header=False)' \
			"${1/s3:\/\/events/.}" && sort lake.csv > lake.rows
		diff -u0 --from-file table.rows mysql.rows search.rows lake.rows > differences
	do
		[ $SECONDS -lt $deadline ] || { head -20 differences | cut -c-100; millrace connect list; return 1; }
		sleep 1
	done
}
