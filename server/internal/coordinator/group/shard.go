package group

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/classic"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/consumer"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/rebalance"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams"
)

// Shard is the state of one partition of __consumer_offsets; it is a coordinator.Machine.
type Shard struct {
	c         *Coordinator
	partition int32
	journal   *coordinator.Journal
	timers    *coordinator.Timers

	groups  coordinator.Map[string, Group]
	offsets offsets
	// admissions are the producers whose transactions are being verified.
	admissions admissions
	classic    classic.Env
	consumer   consumer.Env
	share      share.Env
	streams    streams.Env

	// histories are of groups in which something happened since the shard was loaded.
	histories map[string]*history.Ring
	loaded    time.Time
	// presumed has the ids that topics had at the load, by name, for the offsets that were stored without one. They are zero for topics
	// that did not exist.
	presumed map[string]kafka.TopicID
}

// The kinds of timers of a shard. Each group type has a range of kinds, which begins at its constant.
const (
	timerExpireOffsets uint8 = iota
	timerForget
	timerClassic
	timerConsumer = timerClassic + classic.Timers
	timerShare    = timerConsumer + consumer.Timers
	timerStreams  = timerShare + rebalance.Timers
	timerEnd      = timerStreams + streams.Timers
)

func newShard(c *Coordinator, s coordinator.Shard) *Shard {
	shard := &Shard{
		c: c, histories: map[string]*history.Ring{}, presumed: map[string]kafka.TopicID{},
		partition: s.Partition, journal: s.Journal, timers: s.Timers, admissions: admissions{},
		groups: coordinator.NewMap[string, Group](s.Journal), offsets: newOffsets(s.Journal),
		classic:  classic.Env{Config: &c.o.Config.Classic, Timers: s.Timers, NewID: c.o.NewID, TimerKinds: timerClassic, Image: c.image.Load},
		consumer: consumer.Env{Config: &c.o.Config.Consumer, NewTopics: c.newTopics.Load},
		share:    share.Env{Config: &c.o.Config.Share},
		streams:  streams.Env{Config: &c.o.Config.Streams, Settings: c.streamsSettings},
	}
	shard.classic.Note = shard.note(Classic)
	shard.consumer.Env = shard.rebalances(timerConsumer, &c.o.Config.ConsumerTimings)
	shard.share.Env = shard.rebalances(timerShare, &c.o.Config.ShareTimings)
	shard.streams.Env = shard.rebalances(timerStreams, &c.o.Config.StreamsTimings)
	shard.consumer.Downgrade = shard.downgrade
	return shard
}

// rebalances returns the environment for the groups of a kind whose assignments the coordinator makes.
func (s *Shard) rebalances(timers uint8, of *Timings) rebalance.Env {
	return rebalance.Env{Journal: s.journal, Timers: s.timers, TimerKinds: timers, Image: s.c.image.Load, Timing: s.c.timing(of), Note: s.note(of.Kind)}
}

// find returns a group, or nil.
func (s *Shard) find(id string) Group {
	g, _ := s.groups.Get(id)
	return g
}

// Replay implements coordinator.Machine.
func (s *Shard) Replay(offset int64, by coordinator.Producer, r coordinator.Record) error {
	switch key := r.Key.(type) {
	case *wire.LegacyOffsetCommitKey:
		value, err := valueOf[*wire.LegacyOffsetCommitValue](r)
		if err != nil {
			return err
		}
		var as *wire.OffsetCommitValue
		if value != nil {
			as = wire.NewOffsetCommitValue()
			as.Offset, as.Metadata, as.CommitTimestamp = value.Offset, value.Metadata, value.CommitTimestamp
		}
		return s.replayOffset(offset, by, (*wire.OffsetCommitKey)(key), as)
	case *wire.OffsetCommitKey:
		value, err := valueOf[*wire.OffsetCommitValue](r)
		if err != nil {
			return err
		}
		if value != nil && r.Version == expiringCommitVersion {
			value.TopicID, value.TopicStamp = topicIn(r.Headers)
		}
		return s.replayOffset(offset, by, key, value)
	case *wire.GroupMetadataKey:
		value, err := valueOf[*wire.GroupMetadataValue](r)
		if err != nil {
			return err
		}
		return s.replayClassic(key.Group, value)
	}
	if id, ok := consumer.GroupOf(r); ok {
		return s.replayConsumer(id, r)
	}
	if id, ok := share.GroupOf(r); ok {
		s.replayShare(id, r)
	} else if id, ok := streams.GroupOf(r); ok {
		s.replayStreams(id, r)
	}
	return nil // of a kind of group that is not coordinated here
}

// valueOf returns the value of a record, nil for a tombstone.
func valueOf[V wire.Message](r coordinator.Record) (V, error) {
	var none V
	if r.Value == nil {
		return none, nil
	}
	v, ok := r.Value.(V)
	if !ok {
		return none, fmt.Errorf("the value %T does not belong to the key %T", r.Value, r.Key)
	}
	return v, nil
}

func (s *Shard) replayOffset(offset int64, by coordinator.Producer, key *wire.OffsetCommitKey, value *wire.OffsetCommitValue) error {
	if value == nil {
		s.offsets.remove(key.Group, key.Topic, key.Partition)
		return nil
	}
	// A commit from a client that is not a member still creates a group: an empty classic one without a protocol type.
	if s.find(key.Group) == nil {
		s.groups.Keep(key.Group, s.newClassic(key.Group))
	}
	s.offsets.put(offset, by, key, value)
	return nil
}

func (s *Shard) replayClassic(id string, value *wire.GroupMetadataValue) error {
	if value == nil {
		if g := s.find(id); g != nil && g.Kind() == Classic {
			s.groups.Delete(id)
		}
		return nil
	}
	g := s.newClassic(id)
	g.Restore(value)
	s.groups.Set(id, g)
	return nil
}

func (s *Shard) newClassic(id string) *classic.Group { return classic.New(&s.classic, id, s.c.o.Now()) }

// EndTxn implements coordinator.Machine: the offsets that a transaction has sent count from now on, or never.
func (s *Shard) EndTxn(_ int64, by coordinator.Producer, commit bool) error {
	s.offsets.end(by.ID, commit)
	s.admissions.end(by)
	return nil
}

// Loaded implements coordinator.Machine.
func (s *Shard) Loaded(now time.Time) {
	s.loaded = now
	s.timers.Set(coordinator.Timer{Kind: timerExpireOffsets}, now.Add(s.c.o.Config.OffsetsRetentionCheckInterval))
	s.presumeIDs()
	s.forgetSoon(now)
	for _, id := range s.sortedGroups() {
		switch g := s.find(id).(type) {
		case *classic.Group:
			g.Loaded(now)
		case *consumer.Group:
			g.Loaded(now)
		case *streams.Group:
			g.Loaded(now)
		case *share.Group:
			g.Loaded(now)
		}
	}
}

// Expire implements coordinator.Machine.
func (s *Shard) Expire(t coordinator.Timer, now time.Time) coordinator.Result {
	switch {
	case t.Kind == timerExpireOffsets:
		return s.expireOffsets(t, now)
	case t.Kind == timerForget:
		return s.forget()
	case t.Kind < timerConsumer:
		if g, ok := s.find(t.Group).(*classic.Group); ok {
			return g.Expire(t, now)
		}
	case t.Kind < timerShare:
		if g, ok := s.find(t.Group).(*consumer.Group); ok {
			return g.Expire(t, now)
		}
	case t.Kind < timerStreams:
		if g, ok := s.find(t.Group).(*share.Group); ok {
			return g.Expire(t, now)
		}
	case t.Kind < timerEnd:
		if g, ok := s.find(t.Group).(*streams.Group); ok {
			return g.Expire(t, now)
		}
	}
	return coordinator.Result{}
}

// Unloaded implements coordinator.Machine.
func (s *Shard) Unloaded(why error) []func() {
	var callbacks []func()
	for _, id := range s.sortedGroups() {
		if g, ok := s.find(id).(*classic.Group); ok {
			callbacks = append(callbacks, g.Unloaded(why)...)
		}
	}
	return callbacks
}

// existing finds a group of one kind. It returns an error if the group does not exist or is of another kind.
func existing[G Group](s *Shard, id, kind string) (G, error) {
	found := s.find(id)
	g, ok := found.(G)
	switch {
	case ok:
		return g, nil
	case found == nil:
		return g, notFound(id)
	}
	return g, kafka.GroupIDNotFound.Errorf("Group %s is not a %s group.", id, kind)
}

// notFound is the error for an unknown group.
func notFound(id string) error {
	return kafka.GroupIDNotFound.Errorf("Group %s not found.", id)
}
