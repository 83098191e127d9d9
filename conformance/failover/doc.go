// Package failover rehearses the failover of a whole application: a job queue, an exactly-once count, and a JDBC sink.
//
// A row is a way to replicate (routes_test.go): a mirror to a neighbour, a mirror across a ring, or a linked standby. Each meets a planned
// and a forced failover, and a planned failback. After a planned move, no job is skipped, the count is exact, and the sink repeats nothing.
// After a forced one, nothing that was copied is skipped. A region's own group, whose name a group in the other region has too, keeps its offsets.
//
// It needs PostgreSQL, and runs with WHOLE=1.
package failover
