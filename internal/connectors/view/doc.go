// Package view keeps the result of a query in a compacted topic: a materialized view.
//
// A view is a source connector with one task, and its topic has the connector's name. A refresh reads that topic, runs the query again,
// and writes the rows that differ, and a tombstone for each row that has vanished. There is one rule:
//
//	Once the inputs are quiet, one complete refresh makes table(view) equal to the query.
//
// What a refresh writes does not depend on earlier ones. So it also repairs what a crash has left unwritten, and what a former task
// has written late, without transactions. A refresh that cannot be complete writes nothing, because a missing row would become a deletion.
//
//	definition.go  the settings of the connector, and the manifest's fields that stand for them
//	columns.go     the declared types, and rows as texts
//	compare.go     the difference between the topic and the query, which `millrace view verify` also computes
//	topics.go      what the sources and the view's topic must be like
//	windows.go     which deleted records of a stream the last refresh has seen to be too old
//	inference.go   the types of the fields of plain JSON, which the offset keeps
//	connector.go   what a worker calls, and the checks against its other views
//	task.go        when a refresh runs, and its records
//	offset.go      the source offset, which describes the last refresh
//	status.go      what the commands and the console learn of a view from its worker
//	propose.go     the types that `millrace view create` proposes
package view
