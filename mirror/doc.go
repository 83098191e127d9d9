// Package mirror copies topics between Kafka clusters, with the properties files, internal topics and formats of MirrorMaker 2.
//
// [Parse] turns the properties into a [Layout]. Each enabled direction between two clusters is a [Flow], which copies records, topic
// settings, ACLs and the offsets of consumer groups, as the properties select.
//
// [Runner.Run] runs the flows until its context ends. [Runner.Status] reports the lag, [Runner.Verify] compares the records,
// [Runner.Assess] says whether each region is ready for a failover, and [Runner.Promote] fails over.
// They read the clusters, so another process can call them.
//
// By default a flow runs as MirrorMaker 2's three connectors, and [Classes] returns those for a Connect worker of your own. In provenance
// mode, a topic has one name in all regions, and each region gets each record once. A [Reader] consumes such a topic across failovers.
//
// A promotion prepares a cluster, which is also called a region, for a failover. A failback moves the clients back afterwards. The mirror
// also serves the failback of a cluster link, the broker feature that replicates topics with identical offsets: a flow with
// link.failback.enabled copies what was written since the failover back to the link's original source.
//
// Beside MirrorMaker 2's internal topics, the mirror keeps two kinds of its own. The offset index maps every copied offset of the source
// to its offset in the target. The sync state topics have an entry with the last seen value of each group offset, configuration and ACL,
// and the intent to change it, so that the mirror can tell a user's change from its own.
//
// [Maker] replaces MirrorMaker 1. The package mirror/handler filters or changes records on their way.
//
// The manual begins at docs/move/mirroring.md in the repository.
//
// # Terms
//
//   - A copier is the code that copies records: the source connector's tasks in connector mode, and provenanceCopier in provenance mode.
//   - A remote topic is the target's topic that gets a source topic's records, as in MirrorMaker 2. A copy is one record in it.
//   - A record's origin is the cluster and topic that a client first produced it to. In provenance mode, a header of each copy names it.
//   - A vector has the last position (leader epoch and offset) of each origin that a partition has received, or that a group has read.
//   - In provenance mode, a region's state topic has a partition state for each partition, which says how far each source was read and
//     which records have arrived. It is not one of the sync state topics.
//   - A region's writer is the one elected process that copies into it in provenance mode. Its copy plan has the sources and topics that
//     it currently copies.
//   - The primary is the region that provenance.initial.source names. Another region is a standby for a topic until its clients write
//     to that topic, and again after a failback.
//   - In the offset index, a run is a range of records that are consecutive in both clusters. A block is a record with one or more runs.
//   - A gap is a range of source offsets whose records the target will never have.
//   - A cutoff is the source's end offsets at the start of a command, which counts or waits for only the records below them.
//   - A sync pass is one round of replicating configurations, ACLs or group offsets.
//   - A cluster refuses a request if it responds with an error code that is not retriable, as for a missing permission.
//
// # Layers
//
// The first word of a file's name is its layer. A file refers only to its own layer and to those above it in this list, which a test in
// internal/dev/lint checks. The two copiers do not refer to each other.
//
//	internal/provenance  the header that names a record's origin
//	internal/offsetmap   the stored mappings between the offsets of two clusters
//	internal/reconcile   decides what the mirror may overwrite
//	internal/readiness   decides whether clients can fail over
//	state                the stored progress of flows
//	flow                 turns properties into validated flows
//	cluster              the clients of one cluster
//	session              a flow with the clients of both its clusters, and the topics that it copies
//	sync                 replicates topics, configurations, ACLs and the offsets of groups
//	connector            the copier of connector mode, which works as MirrorMaker 2 does
//	provenance           the copier of provenance mode, which copies each record once into each region
//	inspect              measures and compares the clusters, and changes nothing
//	run, promote, verdict, maker, reader   the entry points
//
// # Invariants
//
//  1. A translated offset skips no record that the group has not read. In doubt it is too low, and the group reads records again.
//  2. Stored progress is never ahead of the copies. In provenance mode, copies, index and progress are written in one transaction by the
//     region's only writer, so each region has each record once.
//  3. An offset belongs to a topic id, not to a name. No offset of a deleted topic is applied to its successor.
//  4. The mirror does not undo a client's or an operator's change, and does not change a group that has members in the target. It
//     moves no group forward that is a separate application in the target.
//  5. A loss in one region is not replicated. The mirror deletes no topic, and does not shorten the retention of the only copies.
//  6. The target gives no access that neither cluster has given, not even between two requests.
//  7. Records that will never be copied are reported as a gap.
//  8. State that was not checked never counts as ready. Only a lost source or the operator overrides that.
//
// # The order of reads
//
// The clusters change while they are read, and no request reads both. The invariants therefore rest on these orders:
//
//   - The sync state topics, then the values that they describe, and then the intent before each write (4). Otherwise the mirror takes its own
//     write for a client's. A value that differs from its entry counts only if the entry is still stored afterwards (5).
//   - A group's offset in the source, then the source's state and index, and the target's last (1). The target then has the copies of
//     all that the group has read.
//   - A region's partition states, then its index (1). What the states count as copied is then in the index.
//   - The target's topic ids before and after the offsets of its groups (3). Offsets that vanish with a topic are then no reset.
//   - A target topic's id before a record is sent, and again before a transaction commits (3).
//   - The stored progress, then the source's high watermarks, and then its last stable offsets (7, 8). In another order, a record that
//     is written in between looks like a loss or an open transaction.
//   - The target's Connect topics and the offset index before the source's logs (5). The source then has the originals of all copies.
//   - In a promotion: the end offsets, the wait for the records, the last sync of offsets and settings from the farthest flow to the
//     nearest, and last the records beyond those end offsets (1, 8). Each flow then translates offsets whose records it has copied, and
//     a forgotten producer has had the time to show itself.
package mirror
