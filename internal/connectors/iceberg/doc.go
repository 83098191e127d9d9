// Package iceberg is the sink that appends records to tables of Apache Iceberg, exactly once.
//
// It has the class and the settings of Apache's sink, but neither a control topic nor a coordinator. Each table stores the next offset of
// each partition, in the same commit as the rows. A task
//
//  1. reads those offsets and rewinds to the lowest (position.go),
//  2. routes each record, and leaves out the tables that have it already (route.go),
//  3. creates or changes the table if the record needs that, and converts it (target.go, package rows),
//  4. collects the rows of each partition of each table in a Parquet file, within a bounded memory (files.go),
//  5. appends the files on the condition that the table's offsets are still those that it has read (commit.go, package table).
//
// After any failure the task drops its files and begins at step 1, so nothing depends on the class of an error. A task that has lost its
// partitions without knowing it cannot do harm: either its commit is the first, and the new owner rewinds, or it is refused.
//
// A table that has no offset for a partition cannot say where to begin. The offset of the consumer group applies then. It is safe, because
// the task reports a record as done only when all tables have it.
package iceberg
