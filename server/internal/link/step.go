package link

import (
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// step has the inputs from which a round decides what to change: this cluster's metadata image and a survey of the source. Its methods are pure.
type step struct {
	link   string
	image  *metadata.Image
	source *survey
	// keys are the topic settings of this cluster, and defaults the layers that give them values.
	keys     *config.Table
	defaults []config.Layer
}

// copies is the state of linked partitions, as their leaders report it. A partition whose leader did not answer is missing.
type copies map[kafka.TopicPartition]*wire.DescribeLogDirsResponseLink

// topicsPlan is what a round does about topics.
type topicsPlan struct {
	changes []wire.CreateTopicsRequestTopics
	// notes has every topic that is linked or matches, with what is wrong with it.
	notes map[string]string
}

// topics compares the topics of the source with ours.
func (s *step) topics() topicsPlan {
	plan := topicsPlan{notes: make(map[string]string)}
	for t := range s.image.LinkedTopics(s.link) {
		plan.notes[t.Name] = "the source lacks it, or denies the link DESCRIBE on it; the copy stays"
		if linkproto.IsStandby(s.image.Link(s.link)) {
			plan.notes[t.Name] += ". If the source has lost it, fail over; if it was deleted on purpose, run `millrace topic delete`"
		}
	}
	role := s.role()
	for _, name := range s.source.names() {
		if skipped, note := s.skips(s.source.topics[name], role); skipped {
			if note != "" {
				plan.notes[name] = note
			}
			continue
		}
		change, note := s.topic(s.source.topics[name])
		if plan.notes[name] = note; change != nil {
			plan.changes = append(plan.changes, *change)
		}
	}
	return plan
}

// topic returns the request that brings the copy of a topic up to date, nil if it needs none or can have none.
func (s *step) topic(theirs *sourceTopic) (change *wire.CreateTopicsRequestTopics, note string) {
	ours, settings := s.image.Topic(theirs.name), s.image.Config(kafka.ResourceTopic, theirs.name)
	restart := config.IsTrue(settings[kafka.TopicLinkRestart]) && !s.isAhead(theirs) // else it deletes what the source has yet to copy
	switch other := settings[kafka.TopicLink]; {
	case other != "" && other != s.link:
		return nil, "not copied: the link " + other + " copies a topic of this name"
	case ours != nil && other == "":
		return nil, "not copied: " + linkproto.NameTaken
	case theirs.code != kafka.None || len(theirs.partitions) == 0:
		return nil, fmt.Sprintf("the source does not describe it: %s", theirs.code)
	case theirs.settingsCode == kafka.TopicAuthorizationFailed:
		return nil, "the source denies the link DESCRIBE_CONFIGS on it"
	case theirs.settingsCode != kafka.None:
		return nil, fmt.Sprintf("the source does not describe its settings: %s", theirs.settingsCode)
	case ours != nil && !restart && !s.same(theirs, ours):
		return nil, "the topic of this name at the source is another one; a restart replaces the copy"
	}
	wanted, note := s.settings(theirs)
	if s.isAhead(theirs) {
		wanted = settings
	}
	differs := slices.ContainsFunc(copyrules.SourceKeys(), func(key string) bool { return wanted[key] != settings[key] })
	if ours != nil && !restart && !differs && len(theirs.partitions) <= len(ours.Partitions) {
		return nil, note
	}
	id := theirs.id
	if !restart { // a new copy gets the source's id
		id = localID(s.image.Link(s.link), ours, id)
	}
	change = &wire.CreateTopicsRequestTopics{Name: theirs.name, NumPartitions: int32(len(theirs.partitions)),
		ReplicationFactor: int16(theirs.replicas()), Link: &wire.CreateTopicsRequestLink{Name: s.link, TopicID: id, Restart: restart}}
	for _, key := range copyrules.SourceKeys() {
		if value, set := wanted[key]; set {
			change.Configs = append(change.Configs, wire.CreateTopicsRequestConfigs{Name: key, Value: &value})
		}
	}
	if value, set := theirs.settings[minInSyncKey]; set && ours == nil {
		change.Configs = append(change.Configs, wire.CreateTopicsRequestConfigs{Name: minInSyncKey, Value: &value})
	}
	return change, note
}

// replicas returns the replication factor of a topic that has partitions. A partition has more replicas while it is reassigned.
func (t *sourceTopic) replicas() int {
	lowest := math.MaxInt16
	for _, p := range t.partitions {
		lowest = min(lowest, len(p.ReplicaNodes))
	}
	return lowest
}

// settings returns those that the copy of a topic gets, and names one that it cannot get.
func (s *step) settings(theirs *sourceTopic) (wanted map[string]string, note string) {
	wanted = make(map[string]string)
	for _, key := range copyrules.SourceKeys() {
		value, set := theirs.settings[key]
		k, known := s.keys.Lookup(key)
		if !set || !known || !theirs.own[key] && copyrules.PortabilityOf(key) != copyrules.Decisive {
			continue
		}
		if ours, _ := s.keys.Effective(key, s.defaults...); !theirs.own[key] && k.Canonical(ours) == k.Canonical(value) {
			continue
		}
		value = copyrules.NearestValue(key, value) // the comparison names the difference
		if err := k.Check(value); err != nil {
			note = fmt.Sprintf("a setting is not copied: %v", err)
			continue
		}
		wanted[key] = value
	}
	return wanted, note
}

// isAhead reports whether ours was the original until it was linked back, and the source is still its copy. This is so in a planned swap
// until the source is promoted. Meanwhile the settings and offsets of the source are old ones of ours.
func (s *step) isAhead(theirs *sourceTopic) bool {
	return s.image.AwaitsSourcePromotion(theirs.name, theirs.settings)
}

// takesOffsets reports whether the offsets that groups have in a topic of the source are offsets in our copy.
func (s *step) takesOffsets(topic string) bool {
	theirs, ours := s.source.topics[topic], s.image.Topic(topic)
	return theirs != nil && ours != nil && s.image.LinkOf(topic) == s.link && s.same(theirs, ours) && !s.isAhead(theirs)
}

// commit is what a round does about one group.
type commit struct {
	request *wire.OffsetCommitRequest
	// exact are the offsets in the request that are final: the source's own, or the source's end where an offset lies beyond that.
	exact map[kafka.TopicIDPartition]offset
	// pending counts the offsets that cannot be committed yet. note says why, or names an offset that was lowered.
	pending int32
	note    string
}

// commit turns offsets of a group into a request. No offset goes beyond our watermark: a consumer would take it for lost, and reset.
// ends has the source's ends, read after the offsets, of the partitions in which an offset may lie beyond that end.
func (s *step) commit(group string, offsets []offset, state copies, ends map[kafka.TopicPartition]int64) commit {
	c := commit{request: wire.NewOffsetCommitRequest(), exact: make(map[kafka.TopicIDPartition]offset)}
	c.request.GroupID, c.request.Link = group, s.link
	for _, o := range offsets {
		id, copied := s.image.Topic(o.Topic).ID, state[o.TopicPartition]
		end, known := ends[o.TopicPartition]
		one := wire.OffsetCommitRequestPartitions{PartitionIndex: o.Partition, CommittedOffset: o.at,
			CommittedLeaderEpoch: o.epoch, CommittedMetadata: &o.metadata}
		switch {
		case o.code == kafka.UnstableOffsetCommit:
			c.pending, c.note = c.pending+1, linkproto.InTransaction
			if o.at < 0 || !agrees(copied) {
				continue
			}
			if o.at > copied.HighWatermark {
				one.CommittedOffset, one.CommittedLeaderEpoch, one.CommittedMetadata = copied.HighWatermark, kafka.NoEpoch, new(string)
			}
		case o.code != kafka.None:
			c.pending, c.note = c.pending+1, fmt.Sprintf("the source does not give its offset in %s: %s", o.TopicPartition, o.code)
			continue
		case !agrees(copied):
			c.pending, c.note = c.pending+1, fmt.Sprintf("%s is not being copied", o.TopicPartition)
			continue
		case o.at > copied.HighWatermark && known && copied.HighWatermark >= end:
			if c.pending == 0 {
				c.note = fmt.Sprintf("its offset %d in %s is beyond the source's end, so it is %d here", o.at, o.TopicPartition, copied.HighWatermark)
			}
			one.CommittedOffset, one.CommittedLeaderEpoch = copied.HighWatermark, kafka.NoEpoch
			o.at = copied.HighWatermark // it differs from the source's, so each round sends it again
			c.exact[kafka.TopicIDPartition{TopicID: id, Partition: o.Partition}] = o
		case o.at > copied.HighWatermark:
			c.pending, c.note = c.pending+1, fmt.Sprintf("the copy of %s %s", o.TopicPartition, linkproto.NotReached)
			one.CommittedOffset, one.CommittedLeaderEpoch, one.CommittedMetadata = copied.HighWatermark, kafka.NoEpoch, new(string)
		default:
			c.exact[kafka.TopicIDPartition{TopicID: id, Partition: o.Partition}] = o
		}
		if n := len(c.request.Topics); n == 0 || c.request.Topics[n-1].TopicID != id {
			c.request.Topics = append(c.request.Topics, wire.OffsetCommitRequestTopics{TopicID: id, Name: o.Topic})
		}
		last := &c.request.Topics[len(c.request.Topics)-1]
		last.Partitions = append(last.Partitions, one)
	}
	if linkproto.IsStandby(s.image.Link(s.link)) {
		s.addDeletions(c.request, offsets)
	}
	return c
}

// addDeletions adds kafka.NoOffset for the partitions of a request's topics in which the group has no offset at the source. Without it:
// 1. a drill commits in such a partition, 2. its records are cut, 3. after a failover the group skips the records that took their place.
// It needs all offsets of the group, which each round of a standby sends.
func (s *step) addDeletions(request *wire.OffsetCommitRequest, offsets []offset) {
	has := make(map[kafka.TopicPartition]bool, len(offsets))
	for _, o := range offsets {
		has[o.TopicPartition] = true
	}
	for i := range request.Topics {
		t := &request.Topics[i]
		for p := range int32(len(s.image.Topic(t.Name).Partitions)) {
			if !has[kafka.TopicPartition{Topic: t.Name, Partition: p}] {
				t.Partitions = append(t.Partitions,
					wire.OffsetCommitRequestPartitions{PartitionIndex: p, CommittedOffset: kafka.NoOffset, CommittedLeaderEpoch: kafka.NoEpoch})
			}
		}
	}
}

// agrees reports whether a copy has heard of its source, and is not known to have other records.
func agrees(c *wire.DescribeLogDirsResponseLink) bool {
	if c == nil || metadata.LinkState(c.State) != metadata.LinkCopying || c.SourceEnd < 0 {
		return false
	}
	stop := linklead.StopCause(c.Stop)
	return stop != linklead.Diverged && stop != linklead.Recreated
}

// seemsComplete reports whether a copy runs, and has all that it has heard of. A copy that is throttled hears nothing for a long time.
func seemsComplete(c *wire.DescribeLogDirsResponseLink) bool {
	return agrees(c) && linklead.StopCause(c.Stop) == linklead.Running && c.HighWatermark >= c.SourceEnd
}

// truncationIsDone reports whether all partitions of a topic copy again, so that link.cut can go. It would allow later cuts, too.
func truncationIsDone(t *metadata.Topic, state copies) bool {
	return !slices.ContainsFunc(partitionsOf(t), func(tp kafka.TopicPartition) bool {
		return !agrees(state[tp]) || linklead.StopCause(state[tp].Stop) != linklead.Running
	})
}

func partitionsOf(t *metadata.Topic) []kafka.TopicPartition {
	all := make([]kafka.TopicPartition, len(t.Partitions))
	for i := range all {
		all[i] = kafka.TopicPartition{Topic: t.Name, Partition: int32(i)}
	}
	return all
}
