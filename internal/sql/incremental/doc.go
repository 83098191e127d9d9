// Package incremental keeps the result of a statement current while records arrive. It reads and writes no topic, and has no expression or
// aggregate of its own: it pushes rows with weights through the closures of a [plan.Plan].
//
// # Rows and steps
//
// A weight of +1 inserts a row, and -1 retracts one that was inserted before. A stream only inserts. An update of a table inserts the new
// row and retracts the old one. [Engine.Push] takes records, and [Engine.Step] returns the net changes of the result since the last step.
//
//	lanes.go            records of a stream → rows → filters and projections, in several goroutines
//	select.go           the operators of one select, in the order of package query
//	join.go             inner and left joins on an equality
//	asof.go             the as-of join of events with the versions of a table
//	clock.go            bounds on now()
//	groups.go           groups over inserts, with one state for each aggregate
//	changing_groups.go  groups over changes, with a tree of states
//	sessions.go         session_start, fused with the groups above it
//	first.go            distinct over inserts, and distinct on without order by
//	ranking.go          top-N, distinct on, and window functions; top.go makes one of each clause
//	output.go           the check of the key, and the net changes
//
// # Errors
//
// A record of a stream that fails is a [BadRecord], and leaves no trace: its rows are computed before any operator sees one, and if it has
// several, all operators try them first without changing anything. Any other row that fails is counted with its weight, so its retraction
// cancels the failure. While one is counted, a step is [Blocked].
//
// # Stored state
//
// The rows of a stream are gone once they are read. So an operator that takes them directly stores its state as entries (journal.go), and
// all operators above it are rebuilt from the rows that it emits after loading. A plan can be stored if no other operator takes such rows.
//
// # Windows
//
// A key is a window if it is a function of a stream's time that never falls, such as date_bin. No record after the watermark can give less
// than that function gives for the watermark, so all lesser keys are closed (window.go). Closing frees state and retracts nothing.
package incremental
