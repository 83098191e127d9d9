package mirror

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// In provenance mode (active-active replication), a record can reach a region over several flows, and must be written only once. For each
// partition, the region therefore stores how far it has read each source, and the last record that it has from each origin (the cluster and
// topic that a record was first produced to). This file defines that state and its JSON form.

// stateTopic is the compacted topic of a region that has the state of its partitions.
//
//	key    {"topic":"orders","partition":0}
//	value  {"topicID":…, "last":17, "origin":"1/…", "read":{…}, "held":{…}, "begun":{…}, "outdated":{…}, "seen":{…}}
//
// One more record, with the key selectionKey, says which topics are copied.
const stateTopic = copyrules.ProvenanceTopic

// partitionState is the state of a partition of the target.
type partitionState struct {
	topicID string // the id of the topic that a stored state belongs to

	Read    map[provenance.Source]provenance.Position // by topic of a source: the next offset, and the epoch of the record before it
	Begun   map[provenance.Source]int64               // each source's log start offset when first seen, until Read has an entry
	Arrived provenance.Vector                         // the position of the last record that the partition has from each origin
	Last    int64                                     // the offset of the last copy, -1 for none
	Origin  []byte                                    // the provenance header of that copy
	Indexed bool                                      // the offset mapping covers all copies; false after an upgrade from a release without it
	// Outdated lists the topics of other regions that still have the records of this topic's deleted predecessor.
	Outdated []provenance.Source
	// Seen has the last known id of the topic of this name in each source, keyed by the id of that source's state topic. It reveals
	// deletions.
	Seen map[string]string

	firstSource    provenance.Source // the only source that a new partition reads at first; zero once all sources are read
	firstSourceEnd int64             // the offset in that source from which the other sources are read too

	log provenance.Log // reads and writes the provenance headers of this partition
}

// storedState is the JSON form of a partitionState. The maps that are keyed by source become lists, because JSON keys must be strings.
type storedState struct {
	TopicID  string            `json:"topicID"`
	Last     int64             `json:"last"`
	Origin   string            `json:"origin,omitempty"`
	Read     []storedOffset    `json:"read"`
	Held     []storedOffset    `json:"held"`
	Begun    []storedOffset    `json:"begun,omitempty"`
	First    *storedOffset     `json:"first,omitempty"`
	Indexed  bool              `json:"indexed,omitempty"`
	Outdated []storedOffset    `json:"outdated,omitempty"`
	Seen     map[string]string `json:"seen,omitempty"`
}

type storedOffset struct {
	Cluster string `json:"cluster"`
	TopicID string `json:"topicID"`
	Epoch   int32  `json:"epoch"`
	Offset  int64  `json:"offset"`
}

type storedKey struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func (p *partitionState) encode(topicID string) []byte {
	s := storedState{TopicID: topicID, Last: p.Last, Origin: string(p.Origin), Indexed: p.Indexed, Seen: p.Seen}
	for source, next := range p.Read {
		s.Read = append(s.Read, storedOffset{source.Cluster, source.TopicID, next.Epoch, next.Offset})
	}
	for source, start := range p.Begun {
		if _, read := p.Read[source]; !read {
			s.Begun = append(s.Begun, storedOffset{source.Cluster, source.TopicID, -1, start})
		}
	}
	for source, at := range p.Arrived {
		s.Held = append(s.Held, storedOffset{source.Cluster, source.TopicID, at.Epoch, at.Offset})
	}
	for _, source := range p.Outdated {
		s.Outdated = append(s.Outdated, storedOffset{Cluster: source.Cluster, TopicID: source.TopicID})
	}
	if p.firstSource != (provenance.Source{}) {
		s.First = &storedOffset{p.firstSource.Cluster, p.firstSource.TopicID, 0, p.firstSourceEnd}
	}
	b, _ := json.Marshal(s)
	return b
}

func decodePartitionState(value []byte) (state *partitionState, topicID string, err error) {
	var s storedState
	if err := json.Unmarshal(value, &s); err != nil {
		return nil, "", err
	}
	state = newPartitionState()
	state.topicID, state.Last, state.Origin, state.Indexed = s.TopicID, s.Last, []byte(s.Origin), s.Indexed
	maps.Copy(state.Seen, s.Seen)
	if s.First != nil {
		state.firstSource, state.firstSourceEnd = provenance.Source{Cluster: s.First.Cluster, TopicID: s.First.TopicID}, s.First.Offset
	}
	for _, o := range s.Read {
		state.Read[provenance.Source{Cluster: o.Cluster, TopicID: o.TopicID}] = provenance.Position{Epoch: o.Epoch, Offset: o.Offset}
	}
	for _, o := range s.Begun {
		state.Begun[provenance.Source{Cluster: o.Cluster, TopicID: o.TopicID}] = o.Offset
	}
	for _, o := range s.Held {
		state.Arrived[provenance.Source{Cluster: o.Cluster, TopicID: o.TopicID}] = provenance.Position{Epoch: o.Epoch, Offset: o.Offset}
	}
	for _, o := range s.Outdated {
		state.Outdated = append(state.Outdated, provenance.Source{Cluster: o.Cluster, TopicID: o.TopicID})
	}
	return state, s.TopicID, nil
}

func newPartitionState() *partitionState {
	return &partitionState{Read: map[provenance.Source]provenance.Position{}, Begun: map[provenance.Source]int64{}, Arrived: provenance.Vector{},
		Seen: map[string]string{}, Last: -1}
}

// next returns the offset at which a source's topic is read next. known is false if the copier has not seen that topic yet.
func (p *partitionState) next(from provenance.Source) (offset int64, known bool) {
	if read, known := p.Read[from]; known {
		return read.Offset, true
	}
	offset, known = p.Begun[from]
	return offset, known
}

// waitsForFirstSource reports whether the partition reads another source to its end first.
func (p *partitionState) waitsForFirstSource(from provenance.Source) bool {
	return p.firstSource != (provenance.Source{}) && p.firstSource != from
}

// sources returns the source topics that the provenance copier has read for the partition.
func (p *partitionState) sources() []provenance.Source {
	return slices.AppendSeq(slices.Collect(maps.Keys(p.Read)), maps.Keys(p.Begun))
}

// hasRead reports whether the provenance copier has read the partition from the cluster with this id.
func (p *partitionState) hasRead(cluster string) bool {
	return slices.ContainsFunc(p.sources(), func(s provenance.Source) bool { return s.Cluster == cluster })
}

// arrivedBelow returns the offset after the last record of an origin that the partition has.
func (p *partitionState) arrivedBelow(origin provenance.Source) int64 {
	if last, has := p.Arrived[origin]; has {
		return last.Offset + 1
	}
	return 0
}

// partitionStates has the states of a region's partitions. A state remains after its topic is deleted.
type partitionStates map[connect.TopicPartition]*partitionState

func decodeStates(table map[string][]byte) partitionStates {
	all := partitionStates{}
	for text, value := range table {
		var key storedKey
		if state, _, err := decodePartitionState(value); err == nil && json.Unmarshal([]byte(text), &key) == nil {
			all[connect.TopicPartition(key)] = state
		}
	}
	return all
}

// topicHistory summarizes the partition states of one topic in a region.
type topicHistory struct {
	// These are the source topics that were read, the origins whose records have arrived, and the topics in partitionState.Outdated.
	read, held, outdated map[provenance.Source]bool
}

// history summarizes the states of the topic with this name and id.
func (all partitionStates) history(topic, id string) topicHistory {
	h := topicHistory{map[provenance.Source]bool{}, map[provenance.Source]bool{}, map[provenance.Source]bool{}}
	for tp := (connect.TopicPartition{Topic: topic}); all[tp] != nil; tp.Partition++ {
		state := all[tp]
		if state.topicID != id {
			continue
		}
		for _, source := range state.sources() {
			h.read[source] = true
		}
		for source := range state.Arrived {
			h.held[source] = true
		}
		for _, source := range state.Outdated {
			h.outdated[source] = true
		}
	}
	return h
}

// provenanceHeader returns the value of a record's provenance header, or nil if it has none.
func provenanceHeader(r *kgo.Record) []byte {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == provenance.Header {
			return h.Value
		}
	}
	return nil
}
