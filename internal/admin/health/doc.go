// Package health gives the one list of a cluster's findings, and the state of its nodes.
//
//	each broker, and through one of them the controllers ── findings ──▸ merged by code and subject ─┐
//	metadata, quorum, log directories, settings ── the client's checks ──▸ what has lasted ──────────┴─▸ Report
//
// The nodes have the history, so their finding takes precedence where the client has the same. The client still runs the rules about metadata:
// Apache Kafka and earlier releases report nothing, and a node reports an error only after the delay of its code. What could not be asked is
// the finding check.unknown. Front ends only print the report.
package health
