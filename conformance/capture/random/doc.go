// Package random takes change capture through random lives of a database, and checks four invariants:
//
//  1. The topics, replayed, equal the tables, and so does the copy of a JDBC sink. No version of a row that was rolled back
//     appears, and with exactly-once no change is repeated.
//  2. The application never fails because of capture. Its statements are valid and its writers have keys of their own, so only the
//     connector can make one fail or wait.
//  3. A standstill is reported, and a lock or a copy of one table stops no other table.
//  4. The worker lives, its memory stays bounded, and an error that lasts names its row, or its place in the log, and
//     does not grow the topics.
//
// A seed chooses the settings, the tables, and five episodes. In each episode, the test writes rows, causes one event such as a
// restart, and compares the topics with the tables. The seed does not control timing: the test keeps writing until a snapshot ends.
// After a failure, the test prints its steps. Unless it timed out, it then runs again without each episode in turn.
//
// The model knows a database only through [engine] and [database]. PostgreSQL's are in postgres_*.go, and those of
// MySQL and MariaDB in mysql_*.go. With LONG=1, TestPlantedBugs shows that the seeds find three bugs in MySQL's connector.
//
// TestRandomMigrations (migration_*.go) checks the whole pipeline instead, with the settings of `capture add` and of the manual's
// sink, in JSON and Avro. After random DDL, every column of every row in the sink must equal the source, either by itself or after
// the command that a finding names. Without LONG and SEEDS it draws two of its pipelines, with a fixed seed and the common types.
// With LONG=1, TestDjangoMigrations does the same for a Django project, and TestRareMigrations follows the advice for rare losses.
//
// TestRandomPipelines (pipeline_*.go) draws masks, partitions and several consumers of one source: JDBC sinks that upsert, append, archive
// or share a table, Elasticsearch and S3 on mocks, and SQL's table(). Topics expire between its migrations. Some of those rename
// an excluded table, detach a partition, rename a column that a second sink hides, or add a table in another letter case.
// Other steps abort transactions, replace a row that has children, crash the worker, or write a value that has no form in a record.
// A long run has 70 seeds for each of its three servers.
//
// With LONG=1, TestRandomBreaks (breaks_test.go) draws changes that a topic lacks, gaps in what sinks read, replays and changes of settings.
// There a finding excuses nothing: each copy equals the table, or is paused or incomplete until its printed remedy makes it equal.
// Each seed runs on PostgreSQL, and every third on MariaDB too. TestPlantedBreaks shows that it notices four missing protections.
//
// Without LONG, SEEDS and EVENT, each server gets one seed of its own, which has no row of 250 MB and no upgrade of MySQL.
// A trial mostly waits, so all servers run at once.
//
//	SEED=N             the first seed; the others follow it
//	SEEDS=N            how many for each server; 200 with LONG=1
//	EVENT=NAME         only seeds that have this event, such as upgrade
//	TYPES=N            the seed draws so many types for the wide table of TestRandomMigrations; otherwise it has all
//	ROWS=N             of the smaller table of TestVerifyLargeTables: 1000000
//	LANES=N            how many run at once for each server: 2; for TestRandomBreaks, in all: 8
//	SHRINK=no          a failure is not run again
//	MILLRACE=FILE      the binary to judge, in place of one that is built from this tree
//	POSTGRES_18=DIR    the programs of a version of PostgreSQL; otherwise Debian's are used, or conda-forge's are installed
//	MYSQLD=FILE        the server of MySQL; otherwise conda-forge's are installed
//
// Servers keep their files in /dev/shm if that has room.
package random
