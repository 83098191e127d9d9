// Package quorum implements the metadata quorum: it stores the metadata log, elects a leader, commits batches, takes snapshots, and
// passes what is committed to a state machine.
//
// Consensus comes from go.etcd.io/raft's RawNode, a state machine without I/O. The files on disk have Kafka's formats:
//
//	<dir>/__cluster_metadata-0/
//	  00000000000000000000.log …        v2 batches of Kafka's metadata records, in a log like any other
//	  <end offset>-<epoch>.checkpoint    snapshots, as Kafka writes them
//	  quorum-state                       JSON: leader, epoch, vote
//	  millrace-quorum                    state that only Raft needs: see state.go
//	  millrace-quorum-reserve            disk space that is released when the disk is full: see disk_reserve.go
//	  millrace-quorum-voters             the voters of the last election: see membership.go
//	  millrace-quorum-joined             marks a node that got its first metadata from others: see observer_fetch.go
//
// One Raft entry is one record batch. Its Raft index is the ordinal of the batch, and its term is the batch's leader
// epoch. The empty entry that begins a term is stored as Kafka's LeaderChange control batch. An offset always counts
// records, and is never a Raft index.
//
// The package has three parts, each of which can be run without the others:
//
//	step.go   Step, one node's Raft state machine: messages, proposals and time in; writes, messages and commits out. No I/O
//	store.go  Store, which reads and writes the directory above
//	run.go    Node, with three goroutines: the stepper drives the Step, the writer fsyncs, and the applier feeds the state machine
//
// Raft assumes that no voter loses its state, and that all nodes belong to one cluster. history.go, epoch_starts.go and
// election_safety.go handle the replaced disks and changed settings that break these assumptions.
//
// All writes that arrive during an fsync share the next one, and no fsync delays a heartbeat. So the heartbeats of a leader with a
// hung disk continue, and nobody would replace it. A leader whose disk finishes no write for some seconds therefore transfers the
// leadership to another voter. server/internal/sim/cluster runs Steps and Stores on disks that lose unsynced writes and on a network
// that drops messages.
package quorum
