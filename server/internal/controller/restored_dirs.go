package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A broker may start on an older copy of a log directory, such as a backup or a volume snapshot. The copy has the directory's id,
// and appears to be complete. If one of its replicas were elected, the followers would truncate the committed records that it
// lacks. Three rules prevent that:
//
//  1. A broker whose registration shows an older state than the controller knows leaves the ISR and the ELR (restoredDirs). The
//     evidence is its previous broker epoch, or a directory's stamp: a timestamp that only rises while the directory is in use. A
//     broker can also request this treatment (replication.UntrustedBrokerEpoch).
//  2. If no electable replica is left, the partition waits until all replicas have reported where their logs end, and the longest
//     log is elected (electLongestLogs). Until then the partition has no leader and is in the state "recovering", which tells the next
//     controller to continue. The longest log may have missed a deletion, so it first saves the highest log start offset of all
//     replicas (missedLogStartAdvance).
//  3. A copy from the last seconds before a crash cannot be told from the real disk. So an electable follower never truncates below
//     its high watermark. It sends an objection in its heartbeat instead, and the leader leaves the ISR and the ELR
//     (replaceIncompleteLeaders). Above the high watermark, the follower objects to a leader that has just started and whose log is a
//     prefix of its own (replication/unverified_leader.go).

// stampInterval is how often the directory stamps from heartbeats, which say when each log directory was last in use, are written to
// the metadata. Fencing a broker writes them at once, so the interval matters only if the controller fails together with the broker.
const stampInterval = time.Minute

// logEnd is a replica's report of where its log ends, made while the partition had no leader. The report is valid only as long as the
// partition's leader epoch equals leaderEpoch.
type logEnd struct {
	broker      int32
	leaderEpoch int32
	// lastEpoch is the last leader epoch in the log. It is compared first, because a log with a later epoch has everything that was
	// committed before that epoch. It may lack older records that a still later leader has committed (distrusted.go).
	lastEpoch int32
	offset    int64
	// start is the log start offset, which breaks ties: the log with the lower start has missed a deletion.
	start int64
	// canAdvanceStart is true if the replica advances its log start offset when the controller requests it.
	canAdvanceStart bool
	// damaged is true if a part of the log cannot be read.
	damaged bool
}

func (e logEnd) compare(other logEnd) int {
	return cmp.Or(cmp.Compare(e.lastEpoch, other.lastEpoch), cmp.Compare(e.offset, other.offset), cmp.Compare(e.start, other.start))
}

// storeLogReports saves the directory stamps and log ends of a heartbeat in the broker's session. It ignores a broker's first
// heartbeat, because the session does not exist yet.
func (s sessions) storeLogReports(r *wire.BrokerHeartbeatRequest) {
	e := s[r.BrokerID]
	if e == nil {
		return
	}
	e.stamps, e.logEnds = mergeStamps(e.stamps, metadata.ConvertStamps[metadata.DirectoryStamp](r.Stamps)), nil
	if len(r.LogEnds) > 0 {
		e.logEnds = make(map[kafka.TopicIDPartition]logEnd, len(r.LogEnds))
	}
	for _, l := range r.LogEnds {
		at := kafka.TopicIDPartition{TopicID: l.TopicID, Partition: l.PartitionIndex}
		e.logEnds[at] = logEnd{r.BrokerID, l.LeaderEpoch, l.LastEpoch, l.EndOffset, l.StartOffset, l.TakesStart, false}
	}
}

// stampOf returns the stamp of a log directory, the time at which it was last in use, or 0 if the list lacks the directory.
func stampOf(stamps []metadata.DirectoryStamp, dir kafka.DirectoryID) int64 {
	for _, s := range stamps {
		if s.Directory == dir {
			return s.Stamp
		}
	}
	return 0
}

// mergeStamps returns the reported directory stamps (times of last use), plus the known stamps of directories that were not
// reported. A failed directory is no longer reported, but it is the one that is most likely to be replaced by an older copy.
func mergeStamps(known, reported []metadata.DirectoryStamp) []metadata.DirectoryStamp {
	all := slices.Clone(reported)
	for _, s := range known {
		if !slices.ContainsFunc(reported, func(r metadata.DirectoryStamp) bool { return r.Directory == s.Directory }) {
			all = append(all, s)
		}
	}
	return all
}

// dirStampRecords returns the record that writes the directory stamps (times of last use) in a broker's session to the metadata, if any
// of them has risen.
func (v *view) dirStampRecords(id int32) []record {
	b, s := v.image.Broker(id), v.sessions[id]
	risen := func(now metadata.DirectoryStamp) bool { return now.Stamp > stampOf(b.Stamps, now.Directory) }
	if b == nil || s == nil || !slices.ContainsFunc(s.stamps, risen) {
		return nil
	}
	r := &wire.BrokerRegistrationChangeRecord{}
	r.SetDefaults()
	r.BrokerID, r.BrokerEpoch = id, b.Epoch
	r.Stamps = metadata.ConvertStamps[wire.BrokerRegistrationChangeRecordStamps](mergeStamps(b.Stamps, s.stamps))
	return []record{{r, v.registrationChangeVersion()}}
}

// saveDirStamps writes the directory stamps (times of last use) that have risen to the metadata, at most once in stampInterval.
// Heartbeats do not write them, because the response would wait for the commit, and a slow controller disk would make the broker
// appear silent. The caller holds c.mu.
func (c *Controller) saveDirStamps(l *activeState, now time.Time) {
	if c.active != l || l.proposalFailed || now.Sub(l.stampsSavedAt) < stampInterval {
		return
	}
	v := c.view(now)
	var records []record
	for _, id := range slices.Sorted(maps.Keys(l.sessions)) {
		records = append(records, v.dirStampRecords(id)...)
	}
	if len(records) == 0 || v.checkFreeSpace() != nil {
		return
	}
	if err := c.propose("saving the stamps of log directories", records, nil); err != nil {
		c.log.Debug("the stamps of log directories were not saved; retrying", "err", err)
		return
	}
	l.stampsSavedAt = now
}

// restoredDirs returns the log directories in a registration that are older copies of what the broker last used. old is the broker's
// previous registration, or nil.
func (v *view) restoredDirs(old *metadata.Broker, r *wire.BrokerRegistrationRequest) (dirs []kafka.DirectoryID) {
	// trustsRestored is a deliberate bug that only builds with the tag "planted" have, to test that the simulator finds it.
	if old == nil || r.PreviousBrokerEpoch == old.Epoch || planted.Enabled && v.trustsRestored {
		return nil
	}
	if r.PreviousBrokerEpoch == replication.UntrustedBrokerEpoch {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		v.log.Warn("a broker may have lost records: it has started without its metadata log. "+
			"Its replicas leave the ISR and the eligible leader replicas (ELR). If a partition "+
			"now has an empty ISR and ELR, start all brokers that host the partition, so that the replica with the longest log can be "+
			"elected", "broker", r.BrokerID)
		return r.LogDirs
	}
	warn := func(evidence ...any) {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		v.log.Warn("a broker has started on an older copy of a log directory, such as a disk snapshot; its replicas leave the ISR and "+
			"the eligible leader replicas (ELR). If a partition now has an empty ISR and ELR, start all brokers that host the "+
			"partition, so that the replica with the longest log can be elected",
			append([]any{logged.OlderLogDirectory, "broker", r.BrokerID}, evidence...)...)
	}
	if 0 <= r.PreviousBrokerEpoch && r.PreviousBrokerEpoch < old.Epoch {
		warn("stopped_in_epoch", r.PreviousBrokerEpoch, "last_epoch", old.Epoch)
		return r.LogDirs
	}
	for _, has := range r.Stamps {
		known := stampOf(old.Stamps, has.Directory)
		if s := v.sessions[r.BrokerID]; s != nil {
			known = max(known, stampOf(s.stamps, has.Directory))
		}
		if has.Stamp < known {
			warn("directory", has.Directory, "copy_of", time.UnixMilli(has.Stamp), "used_until", time.UnixMilli(known))
			dirs = append(dirs, has.Directory)
		}
	}
	return dirs
}

// reportedLogs returns the log ends that a partition's replicas have reported, in replica order. unreported are the registered
// brokers without a report: they are down, or their logs are damaged.
func (v *view) reportedLogs(at kafka.TopicIDPartition, p *metadata.Partition) (logs []logEnd, unreported []int32) {
	for _, id := range p.Replicas {
		var end logEnd
		reported := false
		if s := v.sessions[id]; s != nil {
			end, reported = s.logEnds[at]
		}
		switch {
		case reported && end.leaderEpoch == p.LeaderEpoch:
			logs = append(logs, end)
		case v.image.Broker(id) != nil:
			unreported = append(unreported, id)
		}
	}
	return logs, unreported
}

// longestLog returns the longest of one or more logs. A log whose records are all deleted may have no leader epoch left. It still
// rules out the logs that end before its start offset, because they have only deleted records and would reuse offsets.
func longestLog(logs []logEnd) logEnd {
	outdated := func(e logEnd) bool {
		return slices.ContainsFunc(logs, func(other logEnd) bool {
			return other.lastEpoch == kafka.NoEpoch && e.offset < min(other.start, other.offset)
		})
	}
	return slices.MaxFunc(slices.DeleteFunc(slices.Clone(logs), outdated), logEnd.compare)
}

// missedLogStartAdvance reports whether the longest log of a leaderless partition has missed an advance of the log start offset. If
// so, it returns the log with the highest start offset. The longest log must adopt that offset before its replica is elected.
//
// Electing that other log instead could lose acknowledged records. Adopting its start offset cannot: only DeleteRecords and
// retention advance a start offset, and a clean election of that replica would have the same effect. A start offset beyond the end
// of the longest log dates from before an unclean election, and is ignored.
func missedLogStartAdvance(longest logEnd, logs []logEnd) (highest logEnd, missed bool) {
	highest = longest
	for _, e := range logs {
		if highest.start < e.start && e.start <= longest.offset {
			highest = e
		}
	}
	return highest, longest.canAdvanceStart && highest.start > longest.start
}

// requestLogStart reports whether the winner of a comparison must advance its log start offset before it is elected. If the winner
// is the sender of the heartbeat, the request is added to the response.
func requestLogStart(at kafka.TopicIDPartition, winner logEnd, logs []logEnd, sender int32, response *wire.BrokerHeartbeatResponse) bool {
	highest, missed := missedLogStartAdvance(winner, logs)
	if missed && winner.broker == sender {
		response.LogStarts = append(response.LogStarts, wire.BrokerHeartbeatResponseLogStarts{
			TopicID: at.TopicID, PartitionIndex: at.Partition, LeaderEpoch: winner.leaderEpoch,
			LastEpoch: highest.lastEpoch, StartOffset: highest.start,
		})
	}
	return missed
}

// electLongestLogs elects the replica with the longest log for each leaderless partition in a heartbeat whose replicas
// have now all reported. If this broker has the longest log but must first advance its log start offset, that offset
// is added to the response instead.
func (v *view) electLongestLogs(r *wire.BrokerHeartbeatRequest, response *wire.BrokerHeartbeatResponse) (records []record) {
	for _, l := range r.LogEnds {
		at := kafka.TopicIDPartition{TopicID: l.TopicID, Partition: l.PartitionIndex}
		p := v.image.Partition(at.TopicID, at.Partition)
		if p == nil || p.Leader != kafka.NoNode || p.RecoveryState != recovering || len(p.ISR)+len(p.ELR)+len(p.LastKnownELR) > 0 {
			continue
		}
		logs, unreported := v.reportedLogs(at, p)
		if len(unreported) > 0 || len(logs) == 0 {
			continue
		}
		longest := longestLog(logs)
		if requestLogStart(at, longest, logs, r.BrokerID, response) {
			continue
		}
		c := v.newPartitionChange(at, p)
		c.election, c.longestLogReplica = electUnclean, []int32{longest.broker}
		if c.mayLead(longest.broker) {
			changed, _ := c.record()
			records = append(records, changed)
		}
	}
	if len(records) > 0 {
		// Verdict: exception: After all replicas have crashed, the election stays as it is, because each other rule loses acknowledged records
		// too.
		v.log.Warn("elected the longest logs in an unclean recovery, because these partitions had neither in-sync nor eligible leader "+
			"replicas; records that only a replaced disk had are lost", logged.UncleanRecovery, "partitions", len(records))
	}
	return records
}

// replaceIncompleteLeaders handles the objections in a follower's heartbeat. An objection says that a partition's leader lacks
// records that the follower has, and the follower then becomes the leader. That is safe even if the objection is wrong: the follower
// is in the ISR or ELR, so it has all committed records.
func (v *view) replaceIncompleteLeaders(r *wire.BrokerHeartbeatRequest) (records []record) {
	for _, o := range r.Objections {
		at := kafka.TopicIDPartition{TopicID: o.TopicID, Partition: o.PartitionIndex}
		p := v.image.Partition(at.TopicID, at.Partition)
		if p == nil || p.LeaderEpoch != o.LeaderEpoch || p.Leader == kafka.NoNode || p.Leader == r.BrokerID || !electable(p, r.BrokerID) {
			continue
		}
		c := v.newPartitionChange(at, p)
		c.markLost(p.Leader, lostSinceBackup)
		c.trust(r.BrokerID)                                  // the objection is a comparison of two eligible logs
		c.election, c.successor = electSuccessor, r.BrokerID // another ISR member may have replicated the leader's incomplete log
		c.mayLead = v.mayLeadAssuming(p, p.Leader, kafka.NoNode)
		changed, _ := c.record()
		records = append(records, changed)
	}
	if len(records) > 0 {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		v.log.Warn("replacing partition leaders that lack records which an eligible follower has, as after a leader's disk was rolled "+
			"back; that follower becomes the leader. Check the former leader's disk, unless it was restored on purpose",
			"follower", r.BrokerID, "partitions", len(records))
	}
	return records
}

// newPartitionChange returns a partitionChange with the partition's current state, for the caller to modify.
func (v *view) newPartitionChange(at kafka.TopicIDPartition, p *metadata.Partition) partitionChange {
	return partitionChange{
		Partition: p, topic: at.TopicID, partition: at.Partition, minISR: v.electionRules(v.image.TopicByID(at.TopicID).Name).minISR,
		elrEnabled: v.elrEnabled(), version: v.partitionVersion(), recovery: -1, mayLead: v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode),
		lastResort: v.lastResortRank, witness: v.requiredWitness,
	}
}
