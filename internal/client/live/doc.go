// Package live has the reader and the writer for clients that outlive a request. They go on through the events in a topic's life, which
// a plain client of kgo does not:
//
//	event                          Reader                                    Writer
//	deleted and created again      reads the new topic from its start        writes to the new topic
//	deleted                        waits                                     creates it again only for a record
//	partitions added               reads them                                uses them
//	records deleted unread         goes on at the start of the log           -
//	max.message.bytes changed      -                                         follows the new limit
//	a batch is refused             -                                         splits it, and fails only the record at fault
//	an error that lasts            returns the records first, then pauses    pauses, or fails the records
//	a login is refused             tries again                               tries again
//
// Both know a topic by its id, and report each event once to their owner as a [Notice]. With auto.offset.reset=latest, the reader
// looks up where a member begins, and commits that position if its owner commits (latest.go). [Place] has the rules of
// auto.offset.reset, for the reader and for owners that keep their positions themselves.
package live
