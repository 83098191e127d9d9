// Package replication has the rules by which the replicas of a partition agree on a log. They are state machines without clocks,
// locks or I/O: the caller passes the time, and carries out the decisions.
//
//   - LeaderState decides for a leader which records are committed, and which ISR to propose to the controller.
//   - Follower decides what a follower fetches, and whether it appends, truncates or re-replicates after the response.
//   - LogComparison decides for a leader whether the log of a follower diverges from its own.
//   - LeaderYield and LeaderDispute protect acknowledged records from a leader that may have started on an older copy of its disk.
//   - FencingDetector decides whether a broker that has lost contact with the controller keeps serving clients.
//   - ValidateSource, CompareBoundary and CommonEnd decide what the leader of a linked partition accepts from another cluster.
//
// The transcripts in testdata show the rules for leaders and followers at work.
package replication
