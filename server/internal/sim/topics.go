package sim

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// catalog is the topics of a run, and their incarnations. An incarnation lasts from the creation of a topic to its deletion.
type catalog struct {
	topics map[string]kafka.TopicID
	// incarnations numbers the incarnations of the existing topics from 1, by name. made is the last number.
	incarnations map[string]byte
	made         byte
	// former has the last id of each name: a link copies a deleted topic back with it.
	former map[string]kafka.TopicID
	// incarnationOf has the incarnation in which the coordinator got an offset, by the offset.
	incarnationOf map[int64]byte
}

func newCatalog() catalog {
	return catalog{
		topics: map[string]kafka.TopicID{}, incarnations: map[string]byte{}, former: map[string]kafka.TopicID{}, incarnationOf: map[int64]byte{},
	}
}

// outlived reports whether an offset is of another incarnation than the one that its topic has now, if it has any.
func (c *catalog) outlived(topic string, offset int64) bool {
	return c.incarnations[topic] != c.incarnationOf[offset]
}

// createTopic makes a topic, or lets it grow.
func (w *world) createTopic(name string, partitions int) {
	have := w.partitionsOf(name)
	if have == 0 {
		w.change(w.beginIncarnation(name, partitions)...)
		return
	}
	var records []wire.Message
	for p := range int32(partitions) {
		records = append(records, partitionRecord(w.topics[name], have+p, 1, 0))
	}
	w.logf("topic %s has %d partitions", name, int(have)+partitions)
	w.change(records...)
}

// beginIncarnation returns the records of a new topic. Half of those that had the name before are copies with the same id.
func (w *world) beginIncarnation(name string, partitions int) []wire.Message {
	w.made++
	id, generation := kafka.TopicID{0: 1, 15: w.made}, int64(0)
	if former, was := w.former[name]; was && w.chance(0.5) {
		id, generation = former, w.clock().UnixMilli()+int64(w.made)
	}
	if w.bug == HidesBirths {
		generation = 0
	}
	w.topics[name], w.former[name], w.incarnations[name] = id, id, w.made
	w.states.topicCreated(id)
	records := []wire.Message{&wire.TopicRecord{Name: name, TopicID: id}}
	for p := range int32(partitions) {
		r := partitionRecord(id, p, 1, 0)
		r.LinkGeneration, r.PartitionEpoch = generation, 0
		records = append(records, r)
	}
	w.logf("topic %s begins its life %d with the id %x and %d partitions", name, w.made, id[15], partitions)
	return records
}

// endIncarnation returns the record that deletes a topic.
func (w *world) endIncarnation(name string) wire.Message {
	w.logf("topic %s is deleted", name)
	id := w.topics[name]
	delete(w.topics, name)
	delete(w.incarnations, name)
	return &wire.RemoveTopicRecord{TopicID: id}
}

func (w *world) deleteTopic(name string) {
	incarnation := w.incarnations[name]
	w.change(w.endIncarnation(name))
	w.checkForgotten(incarnation)
}

// replaceTopic deletes a topic and creates it again before a coordinator can act: the node is down, or gets both in one delta or snapshot.
func (w *world) replaceTopic(name string) {
	records := append([]wire.Message{w.endIncarnation(name)}, w.beginIncarnation(name, 1+w.rng.IntN(4))...)
	if w.up && w.chance(0.5) {
		w.logf("the node loads a snapshot")
		w.records = append(w.records, records...)
		before := w.image
		w.image = w.wholeDelta().Image()
		w.c.Publish(w.image, metadata.Between(before, w.image))
		w.turn()
	} else {
		w.change(records...)
	}
	w.requestStartOffsets()
}

// restartCopy gives a copy a new generation, as `link restart` does. Its incarnation continues.
func (w *world) restartCopy(name string) {
	t := w.image.Topic(name)
	r := t.Partition(0).Record(t.ID, 0)
	if r.LinkGeneration == 0 {
		return
	}
	w.logf("the copy %s restarts", name)
	r.LinkGeneration, r.PartitionEpoch = max(w.clock().UnixMilli(), r.LinkGeneration+1), r.PartitionEpoch+1
	w.change(&r)
}

// requestStartOffsets fetches the offsets of all groups, as a member does that discovers a topic.
func (w *world) requestStartOffsets() {
	for _, g := range w.groups {
		w.fetchByID(&client{w: w, name: "admin", in: g})
	}
}

func (w *world) changeTopics() {
	if slices.Contains(w.protocols, streams) && w.chance(0.5) { // without all of its topics an application does nothing
		w.repair(pick(w, w.groups))
		return
	}
	name := pick(w, []string{"t0", "t1", "t2"})
	_, there := w.topics[name]
	switch {
	case !there:
		w.createTopic(name, 1+w.rng.IntN(4))
		w.requestStartOffsets()
	case w.partitionsOf(name) < 8 && w.chance(0.6):
		w.createTopic(name, 1+w.rng.IntN(2))
	default:
		w.deleteTopic(name)
	}
}

// linkTopics does what a link does to a topic. It needs no coordinator.
func (w *world) linkTopics() {
	names := w.sortedTopics()
	switch {
	case len(names) == 0:
	case w.chance(0.7):
		w.replaceTopic(pick(w, names))
	default:
		w.restartCopy(pick(w, names))
	}
}

// partitionsOf counts the partitions of a topic, 0 for an unknown topic.
func (w *world) partitionsOf(name string) int32 { return int32(w.image.Topic(name).NumPartitions()) }

func (w *world) sortedTopics() []string {
	var names []string
	for name := range w.topics {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
