// Package postgres copies records into tables, and rows of tables into topics. Its keys, offsets and class names are those of
// Confluent's JDBC connectors. connection.url selects the database: PostgreSQL, MySQL or MariaDB. See docs/connect/jdbc.md.
package postgres

import "github.com/millrace-io/millrace/internal/connectors/jdbc"

// Source polls tables, and makes a record of each row that is new or, with a column for the time of the last change, was changed.
// It does not see deletions.
var Source = jdbc.Source

// Sink writes the fields of each record into the columns of a table.
var Sink = jdbc.Sink

// DebeziumSink applies Debezium's change events to tables. It has the class name and the keys of Debezium's JDBC sink.
var DebeziumSink = jdbc.DebeziumSink
