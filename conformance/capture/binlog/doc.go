// Package binlog tests the reader of the binary log with real servers. It compares the reader with the server's own SELECT and
// SHOW BINLOG EVENTS, and with go-mysql.
//
// With -record it rewrites the logs in the reader's testdata.
package binlog
