// Package tool has what Kafka's tools share: one run with its streams, the two parsers of options, and the ways to end.
package tool
