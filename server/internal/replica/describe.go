package replica

import (
	"cmp"
	"iter"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// DescribeLogDirs describes every log directory, in the order of the configuration. If the function wanted is not nil, only the
// replicas that it accepts are listed. The traffic figures of the replicas are those of the last call of MeasureTraffic.
func (m *Manager) DescribeLogDirs(wanted func(topic string, partition int32) bool) []DirInfo {
	traffic := m.meter.last()
	infos := make([]DirInfo, len(m.dirs))
	at := make(map[*logDir]*DirInfo, len(m.dirs))
	for i, d := range m.dirs {
		info := &infos[i]
		at[d] = info
		*info = DirInfo{Dir: d.identity(), TotalBytes: -1, UsableBytes: -1, Cordoned: d.cordoned.Load()}
		if d.Offline() {
			info.Err = kafka.KafkaStorageError
			continue
		}
		if usage, err := d.FS().Usage(d.Path); err == nil {
			info.TotalBytes, info.UsableBytes = usage.Total, usage.Free
		}
	}
	for p := range m.topics.replicas() {
		info := at[p.dir]
		if !p.disk.Online() || wanted != nil && !wanted(p.topic.name, p.index) {
			continue
		}
		info.Replicas = append(info.Replicas, DirReplica{
			Topic: p.topic.name, Partition: p.index, Size: p.log.Size(),
			OffsetLag: p.lag(), Compaction: p.compaction(), Traffic: traffic[p], Link: p.linkStatus(),
		})
		if x := m.moves.moveOf(p); x != nil {
			if c := x.copy.Load(); c != nil {
				info, future := at[x.to], c.Records()
				info.Replicas = append(info.Replicas, DirReplica{
					Topic: p.topic.name, Partition: p.index, Size: future.Size(), OffsetLag: max(0, p.log.EndOffset()-future.EndOffset()), Future: true,
				})
			}
		}
	}
	return infos
}

// lag returns how far this replica's log end offset is behind the high watermark.
func (p *Partition) lag() int64 { return max(0, p.highWatermark.Load()-p.log.EndOffset()) }

// DescribeProducers lists the producers known to this node's replica of a partition. Followers respond too, because tools can name a
// specific replica in order to compare it with the leader.
func (m *Manager) DescribeProducers(topic string, partition int32) ([]commitlog.ProducerInfo, error) {
	p, err := m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		return nil, err
	}
	role := p.currentRole()
	if err := p.checkReader(role, -1, false); err != nil {
		return nil, err
	}
	p.disk.Touch()
	return p.log.Producers(), nil
}

// Partitions yields a snapshot of every partition on this node by topic and number, for metrics.
func (m *Manager) Partitions() iter.Seq[PartitionStats] {
	return func(yield func(PartitionStats) bool) {
		for p := range m.topics.replicas() {
			if !yield(p.stats()) {
				return
			}
		}
	}
}

func (p *Partition) stats() PartitionStats {
	r := p.currentRole()
	s := PartitionStats{
		Topic: p.topic.name, Partition: p.index, Dir: p.dir.Path,
		Leader: r.leading, LeaderEpoch: r.epoch, Replicas: len(r.replicas), ISR: len(r.isr), UnderReplicated: len(r.isr) < r.replicationFactor(),
		UnderMinISR: r.leading && r.underMinISR(p.topic.settings.Load()), HighWatermark: p.highWatermark.Load(),
		AtMinISR: r.leading && len(r.isr) == r.minISR(p.topic.settings.Load()), Online: p.disk.Usable(), Link: p.linkStatus(),
	}
	if p.log != nil {
		s.Start, s.End, s.Flushed = p.logStart(), p.log.EndOffset(), p.log.Flushed()
		s.Size, s.Segments, s.Uncompacted = p.log.Size(), p.log.NumSegments(), -1
		s.ProducerIDs, s.SpillBytes = p.log.ProducerIDs()
		if c := p.compaction(); c != nil {
			s.Uncompacted = c.Uncompacted
		}
	}
	return s
}

// OfflinePartitions returns the replicas that are offline although their log directory is online, sorted by topic and partition.
// Their logs are corrupt or could not be created. The call reads a few flags of every partition.
func (m *Manager) OfflinePartitions() (broken []kafka.TopicPartition) {
	for p := range m.topics.replicas() {
		if !p.disk.Usable() && !p.dir.Offline() {
			broken = append(broken, p.tp())
		}
	}
	slices.SortFunc(broken, func(a, b kafka.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return broken
}

// Topics yields the counters of every topic on this node by name, for metrics.
func (m *Manager) Topics() iter.Seq[TopicStats] {
	return func(yield func(TopicStats) bool) {
		for _, t := range m.topics.all() {
			s := TopicStats{
				Topic: t.name, MessagesIn: t.messagesIn.Load(), BytesIn: t.bytesIn.Load(), BytesOut: t.bytesOut.Load(),
				ProduceRequests: t.produceRequests.Load(), FetchRequests: t.fetchRequests.Load(),
				FailedProduce: t.failedProduce.Load(), FailedFetch: t.failedFetch.Load(),
			}
			if !yield(s) {
				return
			}
		}
	}
}

// DirStats are the metrics of a log directory.
type DirStats struct {
	logdir.Stats
	Replicas int
	// Scrubbed counts the bytes that the scrubber has checked.
	Scrubbed int64
	// ScrubPassSeconds is how long the scrubber needs for all logs at its rate, or 0 before its first pass.
	ScrubPassSeconds float64
	// CommittedTruncations counts how often a follower has truncated records below its own high watermark, or has truncated
	// records for a leader that may be running on an older copy of its disk.
	CommittedTruncations int64
}

// Dirs returns the metrics of every directory, in the order of the configuration.
func (m *Manager) Dirs() []DirStats {
	stats := make([]DirStats, len(m.dirs))
	for i, d := range m.dirs {
		stats[i] = DirStats{Stats: d.Stats(), Replicas: int(d.replicas.Load()), Scrubbed: d.scrubber.CheckedBytes()}
		if rate := m.broker.ScrubBytesPerSecond; rate > 0 {
			stats[i].ScrubPassSeconds = float64(d.scrubBytes.Load()) / float64(rate)
		}
		stats[i].CommittedTruncations = d.strays.truncations.Load()
	}
	return stats
}

// FetchSessions returns how many incremental fetch sessions there are, and how many partitions they hold.
func (m *Manager) FetchSessions() (sessions, partitions int) { return m.sessions.Count() }
