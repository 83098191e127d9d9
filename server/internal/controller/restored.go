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
//     So does one that asks for it (replication.UnvouchedEpoch).
//  2. If no electable replica is left then, the partition waits until all replicas have reported where their logs end. The longest
//     log leads (electLongest). Until then it has no leader and is "recovering", which is how the next controller knows the state.
//  3. A copy from the last seconds of a broker that crashed looks like the disk itself. So an electable follower never cuts below its
//     high watermark. It objects, and the leader loses its places (deposeLeaders). Above the watermark it objects to a leader that
//     has just started, and whose log is a beginning of its own (replication/doubt.go).

// stampInterval is how often the metadata gets the stamps of a broker. Fencing saves them at once, so this matters only if the
// controller fails together with the broker.
const stampInterval = time.Minute

// logEnd is where a replica's log ended in a leader epoch without a leader.
type logEnd struct {
	leaderEpoch int32
	// lastEpoch is the last leader epoch in the log. A log with a later one has all that was committed before that epoch.
	lastEpoch int32
	offset    int64
	// start decides between equal ends: the other log is from before a deletion.
	start int64
}

func (e logEnd) compare(other logEnd) int {
	return cmp.Or(cmp.Compare(e.lastEpoch, other.lastEpoch), cmp.Compare(e.offset, other.offset), cmp.Compare(e.start, other.start))
}

// takeReports keeps what a heartbeat says of the broker's logs. The first heartbeat only begins the session.
func (s sessions) takeReports(r *wire.BrokerHeartbeatRequest) {
	e := s[r.BrokerID]
	if e == nil {
		return
	}
	e.stamps, e.logEnds = mergeStamps(e.stamps, metadata.ConvertStamps[metadata.Stamp](r.Stamps)), nil
	if len(r.LogEnds) > 0 {
		e.logEnds = make(map[kafka.TopicIDPartition]logEnd, len(r.LogEnds))
	}
	for _, l := range r.LogEnds {
		at := kafka.TopicIDPartition{TopicID: l.TopicID, Partition: l.PartitionIndex}
		e.logEnds[at] = logEnd{l.LeaderEpoch, l.LastEpoch, l.EndOffset, l.StartOffset}
	}
}

// stampOf returns the stamp of a directory, or 0.
func stampOf(stamps []metadata.Stamp, dir kafka.DirectoryID) int64 {
	for _, s := range stamps {
		if s.Directory == dir {
			return s.Stamp
		}
	}
	return 0
}

// mergeStamps returns the reported stamps, and the known ones of other directories. A directory that has failed is reported no more,
// and is the most likely to be replaced by a copy.
func mergeStamps(known, reported []metadata.Stamp) []metadata.Stamp {
	all := slices.Clone(reported)
	for _, s := range known {
		if !slices.ContainsFunc(reported, func(r metadata.Stamp) bool { return r.Directory == s.Directory }) {
			all = append(all, s)
		}
	}
	return all
}

// saveStamps returns the record that stores the stamps of a broker's last heartbeat, if one of them has risen.
func (v *view) saveStamps(id int32) []record {
	b, s := v.image.Broker(id), v.sessions[id]
	risen := func(now metadata.Stamp) bool { return now.Stamp > stampOf(b.Stamps, now.Directory) }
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
func (c *Controller) saveStamps(l *leadership, now time.Time) {
	if c.lead != l || l.broken || now.Sub(l.stampedAt) < stampInterval {
		return
	}
	v := c.view(now)
	var records []record
	for _, id := range slices.Sorted(maps.Keys(l.sessions)) {
		records = append(records, v.saveStamps(id)...)
	}
	if len(records) == 0 || v.room() != nil {
		return
	}
	if err := c.propose(records, nil); err != nil {
		c.log.Debug("the stamps of log directories were not saved; retrying", "err", err)
		return
	}
	l.stampedAt = now
}

// restoredDirs returns the directories of a registration that are from an earlier moment of the broker. old may be nil.
func (v *view) restoredDirs(old *metadata.Broker, r *wire.BrokerRegistrationRequest) (dirs []kafka.DirectoryID) {
	if old == nil || r.PreviousBrokerEpoch == old.Epoch || planted.Enabled && v.trustsRestored {
		return nil
	}
	if r.PreviousBrokerEpoch == replication.UnvouchedEpoch {
		v.log.Warn("a broker does not vouch for its logs: it has started without its metadata, or after an unclean stop with "+
			"unclean.shutdown.trust.enable=false. Its replicas leave the ISR and the ELR. "+
			"A partition without another such replica waits for all its brokers, and elects the longest log", "broker", r.BrokerID)
		return r.LogDirs
	}
	warn := func(evidence ...any) {
		v.log.Warn("a broker has started on an older copy of a log directory; its replicas leave the ISR and the ELR. "+
			"A partition without another such replica waits for all its brokers, and elects the longest log",
			append([]any{"broker", r.BrokerID}, evidence...)...)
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

// longestLog returns the replica with the longest log among those that have reported one, or nothing. silent are the registered
// brokers that have not: they are down, their logs are damaged, or they run an earlier release.
func (v *view) longestLog(at kafka.TopicIDPartition, p *metadata.Partition) (longest, silent []int32) {
	var best logEnd
	for _, id := range p.Replicas {
		var end logEnd
		reported := false
		if s := v.sessions[id]; s != nil {
			end, reported = s.logEnds[at]
		}
		switch {
		case !reported || end.leaderEpoch != p.LeaderEpoch:
			if v.image.Broker(id) != nil {
				silent = append(silent, id)
			}
		case longest == nil || end.compare(best) > 0:
			longest, best = []int32{id}, end
		}
	}
	return longest, silent
}

// electLongest elects leaders for those partitions of a heartbeat whose logs can be compared now.
func (v *view) electLongest(r *wire.BrokerHeartbeatRequest) (records []record) {
	for _, l := range r.LogEnds {
		at := kafka.TopicIDPartition{TopicID: l.TopicID, Partition: l.PartitionIndex}
		p := v.image.Partition(at.TopicID, at.Partition)
		if p == nil || p.Leader != kafka.NoNode || p.RecoveryState != recovering || len(p.ISR)+len(p.ELR)+len(p.LastKnownELR) > 0 {
			continue
		}
		longest, silent := v.longestLog(at, p)
		if len(silent) > 0 || longest == nil {
			continue
		}
		c := v.changeOf(at, p)
		c.election, c.longest = electUnclean, longest
		if c.mayLead(longest[0]) {
			changed, _ := c.record()
			records = append(records, changed)
		}
	}
	if len(records) > 0 {
		v.log.Warn("elected the longest logs, since no replica was known to be complete; records that only a replaced disk had are lost",
			"partitions", len(records))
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
		c := v.changeOf(at, p)
		c.lose(p.Leader, lostRecent)
		c.election, c.successor = electSuccessor, r.BrokerID // another member may have copied this leader's log
		c.mayLead = v.mayLeadBut(p, p.Leader, kafka.NoNode)
		changed, _ := c.record()
		records = append(records, changed)
	}
	if len(records) > 0 {
		v.log.Warn("leaders lack records that an electable follower has, and are replaced", "follower", r.BrokerID, "partitions", len(records))
	}
	return records
}

// changeOf returns a change that leaves a partition as it is.
func (v *view) changeOf(at kafka.TopicIDPartition, p *metadata.Partition) partitionChange {
	return partitionChange{
		Partition: p, topic: at.TopicID, partition: at.Partition, minISR: v.rules(v.image.TopicByID(at.TopicID).Name).minISR,
		elr: v.elr(), version: v.partitionVersion(), recovery: -1, mayLead: v.mayLeadBut(p, kafka.NoNode, kafka.NoNode),
	}
}
