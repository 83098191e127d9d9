// Package jdbc copies records into tables of PostgreSQL, MySQL and MariaDB, and rows of tables into topics. Its keys, offsets and
// class names are those of Confluent's JDBC connectors and of Debezium's JDBC sink.
//
// dialect.go says what differs between databases; the files postgres_* and mysql_* implement it. The shared code has values in
// PostgreSQL's text form and types by PostgreSQL's names, and the dialect of MySQL translates both.
//
// # How the source avoids losing rows
//
// The source reads rows in the order of an id or a time, and stores the position of the last one. A database makes rows visible in the order of
// commits, which is a different order: a row can appear behind the stored position. So a poll has three steps:
//
//  1. Find the position of the newest visible row, the bound.
//  2. List the open transactions, and wait until these have ended (fence.go).
//  3. Read the rows up to the bound.
//
// A transaction that commits a row below the bound took its id or time before step 1, so it is in the list of step 2 or has ended. In PostgreSQL the
// list comes from pg_locks, which every user may read. It has a transaction from its first statement on, and nextval locks the sequence until the top-level
// transaction ends. The rows' xmin would not do: a transaction can take an id before it has a transaction id, the two can be in opposite order, and
// views have no xmin.
//
// A standby does not see the locks of the primary. There the source can only wait for transaction ids, which is weaker, so the user must
// accept that (missed_rows.go).
// mysql_fence.go describes MySQL's list.
package jdbc
