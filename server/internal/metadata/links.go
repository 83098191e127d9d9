package metadata

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
)

// LinkState says whether a partition is a copy of a partition in another cluster.
//
//	                    a new copy
//	                        ▼
//	LinkClosing ─────► LinkCopying ──promote──► LinkOpening ─────► LinkNone ──link──► LinkClosing
//	                     │     ▲
//	               restart     │
//	                     ▼     │
//	                 LinkRestarting
//
// The leader asks for the steps without a name: when the open transactions have ended, when it has emptied the log, when it has opened it.
type LinkState int8

// The states. Only a partition in LinkNone takes writes of clients.
const (
	LinkNone LinkState = iota
	LinkCopying
	LinkOpening
	LinkRestarting
	// LinkClosing refuses records and still takes markers: a transaction whose commit was acknowledged must get its marker.
	LinkClosing
)

// LinkFeature is finalized at level 1 with the first link of a cluster. It keeps out brokers that would take copies for ordinary partitions.
const LinkFeature = "millrace.version"

// GenerationsLevel is the level of LinkFeature with which a broker registers if it stores generations beside its logs. It is never
// finalized, so that a broker can be rolled back.
const GenerationsLevel = 2

// RulesLevel is the level with which a broker registers if it copies ACLs and quotas. It is never finalized either: earlier releases keep
// the marks of rules as they keep any setting. The controller requires it of all brokers while a link has link.sync.
const RulesLevel = 3

// TieredLevel is finalized with the first tiered copy or link.tiered. It keeps out nodes that would not find the objects of such a copy.
const TieredLevel = 4

// SafeguardsLevel is the level with which a broker registers if it destroys no copy of a record on one node's word. Among other things, it
// stores its incarnations, and keeps each period of tiered storage in a directory of its own. The level is finalized only with a change
// that an earlier release would get wrong, so that a cluster can be rolled back until then.
const SafeguardsLevel = 5

// StandbyLevel is the level with which a broker registers if it knows link.standby and link.sync.hold. It is never finalized.
// The controller requires it of all brokers when one of them is set.
const StandbyLevel = 6

// ProtectionLevel is the level of a node that enforces deletion.protection.enable. It is never finalized, so that a node can be rolled
// back. All nodes need it when the setting is added.
const ProtectionLevel = 7

// ProducerIDBase returns what a cluster adds to its count of producer ids. Every cluster counts from 0, and a producer that moves here from
// the source of a link keeps its id. A partition would take its batches for duplicates of another producer's.
//
// So from its first link on, the cluster id chooses one of two million ranges of 2³² ids. The ranges lie above 2⁴⁰, which no cluster
// reaches by counting, and below 2⁵³, so that JavaScript reads the ids exactly.
func (i *Image) ProducerIDBase(clusterID string) int64 {
	if i.Feature(LinkFeature) == 0 {
		return 0
	}
	const first, end = minLinkedProducerID >> 32, 1 << 21
	hash := sha256.Sum256([]byte(clusterID))
	return (first + int64(binary.BigEndian.Uint64(hash[:])%(end-first))) << 32
}

const minLinkedProducerID = 1 << 40

// MinProducerID returns the bound below which an id is from before the first link, so that a producer of a source may have it too.
func (i *Image) MinProducerID() int64 {
	if i.Feature(LinkFeature) == 0 {
		return 0
	}
	return minLinkedProducerID
}

// LinkCopy is what any leader or replica of a linked partition must know to keep it equal to its source.
type LinkCopy struct {
	// Generation changes whenever the copy begins from nothing. The topic id and the leader epochs are the source's, so they cannot show
	// that. It outlasts the promotion, since a replica may return later. It is 0 if the copy began while a node ran an earlier release.
	Generation int64
	// A log that reaches CompleteEnd has all that the source had at CompleteMs, in milliseconds since 1970. That is 0 if it is unknown.
	// In a promoted partition, they say when and at which offset the copy ended.
	CompleteMs, CompleteEnd int64
	// Stale says that the copy has stopped because it may have missed tombstones. Only a restart or a promotion ends that.
	Stale bool
	// Tiered says that the partition was tiered as a copy. It outlasts restarts and the promotion.
	Tiered bool
}

// TierGeneration returns the generation under which object storage has the partition, or 0 for the place of an ordinary partition.
func (c LinkCopy) TierGeneration() int64 {
	if !c.Tiered {
		return 0
	}
	return c.Generation
}

// Copy returns the zero value for a partition that was never linked.
func (p *Partition) Copy() LinkCopy {
	if p.copy == nil {
		return LinkCopy{}
	}
	return *p.copy
}

// Put sets the fields of a record.
func (c LinkCopy) Put(r *wire.PartitionRecord) {
	r.LinkGeneration, r.LinkCompleteMs, r.LinkCompleteEnd, r.LinkStale = c.Generation, c.CompleteMs, c.CompleteEnd, c.Stale
	r.LinkTiered = c.Tiered
}

// LogOutdated reports whether a broker's log of a generation belongs to an earlier copy, and must be replaced by an empty one.
//
// A log has the generation 0 if an earlier release made it, or a crash took its mark. The controller then decides: a restart ends only
// when the ISR has emptied its logs, and it clears the ELR. So every replica that may be elected cleanly has the current generation.
// The same holds for any mark while the records are this cluster's own. The first ISR of a new copy is an exception, which the broker checks.
func (p *Partition) LogOutdated(broker int32, generation int64) bool {
	switch current := p.Copy().Generation; {
	case current == 0 || current == generation:
		return false
	case p.Link == LinkRestarting, (p.Link == LinkCopying || p.Link == LinkOpening) && generation != 0:
		return true
	}
	return !p.electable(broker) && len(p.Replicas) > 1
}

// LogDisposable reports whether an outdated log may be deleted. Any other may have the last good records, because its mark may be wrong: a
// crash can take the mark, and an earlier release copies anew without changing it.
func (p *Partition) LogDisposable(broker int32, generation int64) bool {
	if generation > p.Copy().Generation {
		return false
	}
	return p.Link == LinkRestarting || p.Link == LinkCopying && generation != 0 && p.Leader != kafka.NoNode && !p.electable(broker)
}

func (p *Partition) electable(broker int32) bool {
	return slices.Contains(p.ISR, broker) || slices.Contains(p.ELR, broker) || slices.Contains(p.LastKnownELR, broker)
}

// Link returns the settings of a link, nil if there is no such link.
func (i *Image) Link(name string) map[string]string { return i.Config(kafka.ResourceLink, name) }

// LinkOf returns the name of the link that copies a topic, "" for none.
func (i *Image) LinkOf(topic string) string {
	return i.Config(kafka.ResourceTopic, topic)[kafka.TopicLink]
}

// LinkedTopics returns the topics that a link copies, by name. It looks at all topics that have settings.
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

// AheadOf reports whether a topic here was the original until it was linked back, and the topic with the settings theirs is still its copy.
// This is so in a planned swap until the other side is promoted.
func (i *Image) AheadOf(topic string, theirs map[string]string) bool {
	since := func(settings map[string]string) int64 {
		ms, _ := strconv.ParseInt(settings[kafka.TopicLinkSince], 10, 64) // 0 where it is not set
		return ms
	}
	return theirs[kafka.TopicLink] != "" && since(i.Config(kafka.ResourceTopic, topic)) > since(theirs)
}
