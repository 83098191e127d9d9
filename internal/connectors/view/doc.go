// Package view keeps the result of a query in a topic: a materialized view.
//
// A view is a source connector, and its topic has the connector's name. It has one of three plans:
//
//   - A rerun reads that topic, runs the query again, and writes the rows that differ, and a tombstone for each row that has vanished.
//   - A resident view reads its whole input into the operators of package incremental, compares their result with its topic in the same
//     way, and then writes only the changes of each step. If anyone else writes to its topic, it starts again.
//   - A stored view commits the rows of each step in one transaction with its changed state and a checkpoint, so its streams may expire.
//
// The first two need no transactions, because of one rule:
//
//	Once the inputs are quiet, one complete refresh makes table(view) equal to the query.
//
// What their first refresh writes does not depend on earlier ones. So it also repairs what a crash has left unwritten, and what a former
// task has written late. A refresh that cannot be complete writes nothing, because a missing row would become a deletion.
//
// A stored view has another rule:
//
//	It goes on only if its checkpoint fits its input and its output, and it gives up no row that it cannot compute again, unless a user asks.
//
// After any error of a write it drops its memory, fences its own producer, and starts from the last checkpoint. Its source offsets only
// serve the status, and carry the request for a rebuild.
//
//	definition.go         the settings of the connector, and the manifest's fields that stand for them
//	stored_definition.go  those of a stored view
//	columns.go            the declared types, and rows as texts
//	inference.go          the types of the fields of plain JSON
//	choice.go             the plan that a query allows
//	connector.go          what a worker calls, and the checks against its other views
//	task.go, shard.go     when a shard advances, and what it reports
//	offset.go, status.go  the source offset, and what the commands and the console learn from it
//	skip.go               a record that blocks the view
//	topics.go             what the sources must be like
//	windows.go            which deleted records of a stream the last refresh has seen to be too old
//	own_topics.go         the topics that a view creates
//	records.go            the records of the view's topic
//	compare.go, rerun.go  the difference between the topic and the query, and the plan that writes it
//
//	follower.go, input.go  how the other plans read their sources
//	rows.go, appended.go   the rows that they have yet to write
//	memory.go, writer.go   their share of view.state.bytes, and their producer
//	resident.go            the resident plan
//	stored.go, journal.go  the steps of a stored view, and their transactions
//	recovery.go            its start
//	agreement.go           whether a checkpoint fits the input and the output
//	generation.go          whether the state is kept or computed again; guard.go asks that before a change is accepted
//	rebuild.go             a user's request for that
//	placement.go           what shards need of their streams
//	state                  the format of the state topic
//
//	propose.go, verify.go  what `millrace view create` and `millrace view verify` compute
//	verify_doubts.go       why a row may be right although the rerun has another
//	find.go, readers.go    the views of a worker or a cluster, and what the removal of a topic's records means for them
//	observe.go             what the commands check beside the status
package view
