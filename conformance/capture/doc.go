// Package capture tests change capture against real servers of PostgreSQL, MySQL and MariaDB, and beside Debezium in Apache Kafka's worker.
//
// The scripts in testdata/scripts are compared as JSON with schemas, and with LONG=1 also as plain JSON and as Avro.
// With -artifacts the records of both connectors are kept. POSTGRES_URL names a running server to use, which needs wal_level=logical,
// 100 slots and senders, and 300 connections.
//
//	go test -run '^$' -bench Changes -benchtime 1x ./capture
//
// measures the changes per CPU second and the memory of both workers. Two tests run only with LONG=1, or with their size:
//
//	PGBENCH_SECONDS=3600 go test -v -timeout 70m -run SlotKeeps ./capture
//	SNAPSHOT_ROWS=10000000 go test -v -timeout 40m -run LargeSnapshot ./capture
//
// The files mysql_*_test.go have the tests of MySQL and MariaDB. Each runs on one fixed product. LONG=1 adds the other
// products and the costly cases:
//
//	LONG=1 go test -v -timeout 60m -run MySQL ./capture
//	go test -run '^$' -bench MySQL -benchtime 1x ./capture
package capture
