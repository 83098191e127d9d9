// Package quorum makes Raft run: it persists the metadata log, elects, commits, takes snapshots and hands on what is
// agreed.
//
// Agreement is go.etcd.io/raft's RawNode, a pure machine. What surrounds it is Kafka's:
//
//	<dir>/__cluster_metadata-0/
//	  00000000000000000000.log …        v2 batches of Kafka's metadata records, in a log like any other
//	  <end offset>-<epoch>.checkpoint    snapshots, as Kafka writes them
//	  quorum-state                       JSON: leader, epoch, vote
//	  millrace-quorum                    what only Raft needs: see state.go
//	  millrace-quorum-reserve            room for the day when the disk is full: see disk_reserve.go
//	  millrace-quorum-voters             the voters of the last election: see membership.go
//
// One Raft entry is one batch: its index is the ordinal of the batch, its term the batch's leader epoch. The empty entry
// that begins a term is stored as Kafka's LeaderChange control batch, so offsets are those of records and never
// those of Raft.
//
// Three parts, each of which can be run without the others:
//
//	step.go   one voter's part of Raft: messages, proposals and time in; writes, messages and commits out. No I/O
//	store.go  the directory above
//	run.go    three goroutines around a step: it decides, the writer syncs, the applier feeds the state machine
//
// Raft trusts that no voter forgets, and that all nodes are of one cluster. history.go, epoch_starts.go and election_safety.go cover the disks and
// settings for which that is not true.
//
// All writes that arrive during a sync share the next one, and no sync delays a heartbeat. Heartbeats alone would therefore keep a
// leader with a hung disk in office, so a leader whose disk finishes no write for some seconds hands over to another voter.
// server/internal/sim/cluster runs steps and stores on disks that lose unsynced writes and a network that drops messages.
package quorum
