package metadata

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// LinkState says whether a link keeps a partition as a read-only copy of a partition in another cluster, the source. A promotion ends
// the copying, and makes the partition writable.
//
//	(new partition) ─────────────────► LinkCopying
//	LinkCopying ──────restart────────► LinkRestarting ─────────► LinkCopying
//	LinkCopying ──────promotion──────► LinkBecomingWritable ───► LinkNone
//	LinkNone ─────────linking────────► LinkBecomingReadOnly ───► LinkCopying
//
// The partition's leader requests the transitions in the right column. It leaves LinkRestarting when it has emptied the log,
// LinkBecomingWritable when it has opened the log for writes, and LinkBecomingReadOnly when the open transactions have ended.
type LinkState int8

// The states. Only a partition in LinkNone accepts writes from clients.
const (
	// LinkNone is the state of an ordinary partition.
	LinkNone LinkState = iota
	// LinkCopying replicates records from the source cluster.
	LinkCopying
	// LinkBecomingWritable has stopped replicating, and waits for the leader to open the log for writes.
	LinkBecomingWritable
	// LinkRestarting empties the log, so that the partition is replicated again from the beginning.
	LinkRestarting
	// LinkBecomingReadOnly turns a writable partition into a copy. It refuses records but still accepts transaction markers, because
	// a transaction whose commit was acknowledged must get its marker.
	LinkBecomingReadOnly
)

// ProducerIDBase returns the number that a cluster adds to the producer ids that it allocates. Every cluster counts from 0, and a
// producer that moves here from the source of a link keeps its id. If two producers had the same id, a partition would discard the
// batches of one as duplicates of the other's.
//
// So from its first link on, the cluster id chooses one of two million ranges of 2³² ids. The ranges lie above 2⁴⁰, which no cluster
// reaches by counting, and below 2⁵³, so that JavaScript reads the ids exactly.
func (i *Image) ProducerIDBase(clusterID string) int64 {
	if i.Feature(MillraceFeature) == 0 {
		return 0
	}
	const first, end = linkproto.MinUniqueProducerID >> 32, 1 << 21
	hash := sha256.Sum256([]byte(clusterID))
	return (first + int64(binary.BigEndian.Uint64(hash[:])%(end-first))) << 32
}

// MinProducerID returns the lowest producer id that the cluster can have allocated since its first link, or 0 without a link. A lower
// id is not unique, because a producer of the source cluster may have it too.
func (i *Image) MinProducerID() int64 {
	if i.Feature(MillraceFeature) == 0 {
		return 0
	}
	return linkproto.MinUniqueProducerID
}

// LinkCopy is what the leader and the replicas of a linked partition must know to keep it equal to the partition in the
// source cluster.
type LinkCopy struct {
	// Generation is the link generation: it changes whenever the partition is re-replicated from scratch. The topic id and the
	// leader epochs cannot show that, because they are the source's. The generation is kept when the partition is promoted (made
	// writable), since a replica with an older log may return later. It is 0 if the copying began while a node ran an earlier
	// release.
	Generation int64
	// A log that reaches the offset CompleteEnd has all records that the source had at the time CompleteMs, in milliseconds since
	// 1970. CompleteMs is 0 if it is unknown. In a promoted partition, the two say when and at which offset the copying ended.
	CompleteMs, CompleteEnd int64
	// Stale is true if copying has stopped because the link may have missed tombstones. The flag is cleared only when the partition
	// is re-replicated from scratch, or is promoted (made writable).
	Stale bool
	// Tiered is true if the partition used tiered storage while it was a copy. It stays true when the partition is re-replicated
	// from scratch, or is promoted (made writable).
	Tiered bool
}

// TierGeneration returns the link generation (LinkCopy.Generation) under which object storage has the partition's segments. It
// returns 0 if they are stored where those of an ordinary partition are.
func (c LinkCopy) TierGeneration() int64 {
	if !c.Tiered {
		return 0
	}
	return c.Generation
}

// LinkCopy returns the state that a link keeps for the partition. It is the zero value for a partition that was never linked.
func (p *Partition) LinkCopy() LinkCopy {
	if p.copy == nil {
		return LinkCopy{}
	}
	return *p.copy
}

// WriteToRecord stores c in the corresponding fields of a PartitionRecord.
func (c LinkCopy) WriteToRecord(r *wire.PartitionRecord) {
	r.LinkGeneration, r.LinkCompleteMs, r.LinkCompleteEnd, r.LinkStale = c.Generation, c.CompleteMs, c.CompleteEnd, c.Stale
	r.LinkTiered = c.Tiered
}

// LogOutdated reports whether a broker's log of a linked partition dates from before the last restart of the copy, which
// re-replicates the partition from scratch. Such a log must be replaced by an empty one. generation is the link generation
// (LinkCopy.Generation) with which the log is marked.
//
// A log has the generation 0 if an earlier release created it, or if its mark was lost in a crash. The controller's state decides
// then. A restart ends only when the members of the ISR have emptied their logs, and it clears the ELR. So every replica that can be
// elected cleanly has the current generation. In LinkNone and LinkBecomingReadOnly, where the records are this cluster's own, a log
// with any other generation is treated in the same way. The first ISR of a new copy is an exception, which the broker checks itself.
func (p *Partition) LogOutdated(broker int32, generation int64) bool {
	switch current := p.LinkCopy().Generation; {
	case current == 0 || current == generation:
		return false
	case p.Link == LinkRestarting, (p.Link == LinkCopying || p.Link == LinkBecomingWritable) && generation != 0:
		return true
	}
	return !p.electable(broker) && len(p.Replicas) > 1
}

// LogDisposable reports whether a log from before the last restart of the copy (LogOutdated) may be deleted. Any other outdated log
// may have the last intact records, because the link generation with which it is marked may be wrong: a crash can lose the mark, and
// an earlier release re-replicates without updating it.
func (p *Partition) LogDisposable(broker int32, generation int64) bool {
	if generation > p.LinkCopy().Generation {
		return false
	}
	return p.Link == LinkRestarting || p.Link == LinkCopying && generation != 0 && p.Leader != kafka.NoNode && !p.electable(broker)
}

func (p *Partition) electable(broker int32) bool {
	return slices.Contains(p.ISR, broker) || slices.Contains(p.ELR, broker) || slices.Contains(p.LastKnownELR, broker)
}

// Link returns the settings of a link, which copies topics from another cluster. It returns nil if there is no such link.
func (i *Image) Link(name string) map[string]string { return i.Config(kafka.ResourceLink, name) }

// LinkOf returns the name of the link that copies a topic, "" for none.
func (i *Image) LinkOf(topic string) string {
	return i.Config(kafka.ResourceTopic, topic)[kafka.TopicLink]
}

// LinkedTopics returns the topics that a link copies, ordered by name. It scans all topics that have settings.
func (i *Image) LinkedTopics(link string) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for e := range ascendFrom(i.configs, entry[ConfigResource, map[string]string]{key: ConfigResource{Type: kafka.ResourceTopic}}) {
			if e.key.Type != kafka.ResourceTopic {
				return
			}
			if name, linked := e.value[kafka.TopicLink]; !linked || name != link {
				continue
			}
			if t := i.Topic(e.key.Name); t != nil && !yield(t) {
				return
			}
		}
	}
}

// Linked reports whether any partition of the topic is in another state than LinkNone.
func (t *Topic) Linked() bool {
	return t != nil && slices.ContainsFunc(t.Partitions, func(p *Partition) bool { return p.Link != LinkNone })
}

// AwaitsSourcePromotion reports whether a topic is in the middle of a planned switchover between two clusters. The local topic was
// the original until the link was reversed, and the other cluster's topic is still a read-only copy of it. This state lasts until
// the other topic is promoted (made writable). remoteSettings are the settings of that other topic.
func (i *Image) AwaitsSourcePromotion(topic string, remoteSettings map[string]string) bool {
	since := func(settings map[string]string) int64 {
		ms, _ := strconv.ParseInt(settings[kafka.TopicLinkSince], 10, 64) // 0 where it is not set
		return ms
	}
	return remoteSettings[kafka.TopicLink] != "" && since(i.Config(kafka.ResourceTopic, topic)) > since(remoteSettings)
}
