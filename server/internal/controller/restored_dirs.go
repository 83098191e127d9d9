package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/planted"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A broker may start on a copy of a log directory from an earlier moment: a backup, or a snapshot of its volume. The copy has the
// directory's id, and looks whole. If its replicas were elected as complete, the others would cut what they lack. Three rules prevent that:
//
//  1. A registration that shows an earlier moment than the controller knows loses its places in the ISR and the ELR (restoredDirs).
//     So does one that asks for it (replication.UntrustedBrokerEpoch).
//  2. If no electable replica is left then, the partition waits until all replicas have reported where their logs end. The longest
//     log leads (electLongest). Until then it has no leader and is "recovering", which is how the next controller knows the state.
//     The longest log may have missed a deletion, so it first saves the highest log start offset of all replicas (missedStart).
//  3. A copy from the last seconds of a broker that crashed looks like the disk itself. So an electable follower never cuts below its
//     high watermark. It objects, and the leader loses its places (deposeLeaders). Above the watermark it objects to a leader that
//     has just started, and whose log is a beginning of its own (replication/unverified_leader.go).

// stampInterval is how often the metadata gets the stamps of a broker. Fencing saves them at once, so this matters only if the
// controller fails together with the broker.
const stampInterval = time.Minute

// logEnd is where a replica's log ended in a leader epoch without a leader.
type logEnd struct {
	broker      int32
	leaderEpoch int32
	// lastEpoch is the last leader epoch in the log. A log with a later one has all that was committed before that epoch.
	lastEpoch int32
	offset    int64
	// start decides between equal ends: the other log is from before a deletion.
	start int64
	// canAdvanceStart says that the replica advances its start on request. Brokers of 0.5.0 do not.
	canAdvanceStart bool
}

func (e logEnd) compare(other logEnd) int {
	return cmp.Or(cmp.Compare(e.lastEpoch, other.lastEpoch), cmp.Compare(e.offset, other.offset), cmp.Compare(e.start, other.start))
}

// storeLogReports keeps what a heartbeat says of the broker's logs. The first heartbeat only begins the session.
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
		e.logEnds[at] = logEnd{r.BrokerID, l.LeaderEpoch, l.LastEpoch, l.EndOffset, l.StartOffset, l.TakesStart}
	}
}

// stampOf returns the stamp of a directory, or 0.
func stampOf(stamps []metadata.DirectoryStamp, dir kafka.DirectoryID) int64 {
	for _, s := range stamps {
		if s.Directory == dir {
			return s.Stamp
		}
	}
	return 0
}

// mergeStamps returns the reported stamps, and the known ones of other directories. A directory that has failed is reported no more,
// and is the most likely to be replaced by a copy.
func mergeStamps(known, reported []metadata.DirectoryStamp) []metadata.DirectoryStamp {
	all := slices.Clone(reported)
	for _, s := range known {
		if !slices.ContainsFunc(reported, func(r metadata.DirectoryStamp) bool { return r.Directory == s.Directory }) {
			all = append(all, s)
		}
	}
	return all
}

// saveStamps returns the record that stores the stamps of a broker's last heartbeat, if one of them has risen.
func (v *view) saveStamps(id int32) []record {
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

// saveStamps stores the stamps that have risen, once in stampInterval. A heartbeat does not do that, because its response would wait for the
// commit, and a slow disk would make the broker look silent. The lock is held.
func (c *Controller) saveStamps(l *activeState, now time.Time) {
	if c.active != l || l.proposalFailed || now.Sub(l.stampsSavedAt) < stampInterval {
		return
	}
	v := c.view(now)
	var records []record
	for _, id := range slices.Sorted(maps.Keys(l.sessions)) {
		records = append(records, v.saveStamps(id)...)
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

// restoredDirs returns the directories of a registration that are from an earlier moment of the broker. old may be nil.
func (v *view) restoredDirs(old *metadata.Broker, r *wire.BrokerRegistrationRequest) (dirs []kafka.DirectoryID) {
	if old == nil || r.PreviousBrokerEpoch == old.Epoch || planted.Enabled && v.trustsRestored {
		return nil
	}
	if r.PreviousBrokerEpoch == replication.UntrustedBrokerEpoch {
		v.log.Warn("a broker may have lost records: it has started without its metadata log, or after an unclean shutdown with "+
			"unclean.shutdown.trust.enable=false. Its replicas leave the ISR and the eligible leader replicas (ELR). If a partition "+
			"now has an empty ISR and ELR, start all brokers that host the partition, so that the replica with the longest log can be "+
			"elected", "broker", r.BrokerID)
		return r.LogDirs
	}
	warn := func(evidence ...any) {
		v.log.Warn("a broker has started on an older copy of a log directory, such as a disk snapshot; its replicas leave the ISR and "+
			"the eligible leader replicas (ELR). If a partition now has an empty ISR and ELR, start all brokers that host the "+
			"partition, so that the replica with the longest log can be elected", append([]any{"broker", r.BrokerID}, evidence...)...)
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

// reportedLogs returns the logs that the replicas have reported, in the order of the assignment. silent are the registered
// brokers that have not: they are down, their logs are damaged, or they run an earlier release.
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
// rules out the logs that end before its start: they have only deleted records, and would use offsets a second time.
func longestLog(logs []logEnd) logEnd {
	outdated := func(e logEnd) bool {
		return slices.ContainsFunc(logs, func(other logEnd) bool {
			return other.lastEpoch == kafka.NoEpoch && e.offset < min(other.start, other.offset)
		})
	}
	return slices.MaxFunc(slices.DeleteFunc(slices.Clone(logs), outdated), logEnd.compare)
}

// missedStart returns the log whose start offset the longest log must save before it leads, if there is one.
//
// Electing that log instead could lose acknowledged records. Taking its start cannot: only DeleteRecords and retention advance a start,
// and a clean election of that replica would have the same effect. A start beyond the longest log is from before an unclean election.
func missedStart(longest logEnd, logs []logEnd) (highest logEnd, missed bool) {
	highest = longest
	for _, e := range logs {
		if highest.start < e.start && e.start <= longest.offset {
			highest = e
		}
	}
	return highest, longest.canAdvanceStart && highest.start > longest.start
}

// electLongest elects leaders for those partitions of a heartbeat whose logs can be compared now. It adds to the response the log
// start offsets that this broker must save first.
func (v *view) electLongest(r *wire.BrokerHeartbeatRequest, response *wire.BrokerHeartbeatResponse) (records []record) {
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
		if highest, missed := missedStart(longest, logs); missed {
			if longest.broker == r.BrokerID {
				response.LogStarts = append(response.LogStarts, wire.BrokerHeartbeatResponseLogStarts{
					TopicID: at.TopicID, PartitionIndex: at.Partition, LeaderEpoch: p.LeaderEpoch,
					LastEpoch: highest.lastEpoch, StartOffset: highest.start,
				})
			}
			continue
		}
		c := v.newPartitionChange(at, p)
		c.election, c.longest = electUnclean, []int32{longest.broker}
		if c.mayLead(longest.broker) {
			changed, _ := c.record()
			records = append(records, changed)
		}
	}
	if len(records) > 0 {
		v.log.Warn("elected the longest logs in an unclean recovery, because these partitions had neither in-sync nor eligible leader "+
			"replicas; records that only a replaced disk had are lost", "partitions", len(records))
	}
	return records
}

// deposeLeaders takes partitions from the leaders that a heartbeat objects to. That is safe even if the objection is wrong: the
// follower is electable, so it has all committed records.
func (v *view) deposeLeaders(r *wire.BrokerHeartbeatRequest) (records []record) {
	for _, o := range r.Objections {
		at := kafka.TopicIDPartition{TopicID: o.TopicID, Partition: o.PartitionIndex}
		p := v.image.Partition(at.TopicID, at.Partition)
		if p == nil || p.LeaderEpoch != o.LeaderEpoch || p.Leader == kafka.NoNode || p.Leader == r.BrokerID || !electable(p, r.BrokerID) {
			continue
		}
		c := v.newPartitionChange(at, p)
		c.markLost(p.Leader, lostRecent)
		c.election, c.successor = electSuccessor, r.BrokerID // another member may have copied this leader's log
		c.mayLead = v.mayLeadAssuming(p, p.Leader, kafka.NoNode)
		changed, _ := c.record()
		records = append(records, changed)
	}
	if len(records) > 0 {
		v.log.Warn("replacing partition leaders that lack records which an eligible follower has, as after a leader's disk was rolled "+
			"back; that follower becomes the leader. Check the former leader's disk, unless it was restored on purpose",
			"follower", r.BrokerID, "partitions", len(records))
	}
	return records
}

// newPartitionChange returns a change that leaves a partition as it is.
func (v *view) newPartitionChange(at kafka.TopicIDPartition, p *metadata.Partition) partitionChange {
	return partitionChange{
		Partition: p, topic: at.TopicID, partition: at.Partition, minISR: v.rules(v.image.TopicByID(at.TopicID).Name).minISR,
		elr: v.elr(), version: v.partitionVersion(), recovery: -1, mayLead: v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode),
		lastResort: v.lastResort,
	}
}
