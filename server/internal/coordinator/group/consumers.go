package group

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/classic"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/consumer"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
)

// ConsumerGroupHeartbeat is the only request of the consumer protocol (KIP-848): with it a member joins, stays, moves towards its
// assignment, and leaves. In version 0 the coordinator gives new members their id.
//
// describes reports whether the caller may describe a topic. Every heartbeat needs it, because each may refresh the regular expressions.
func (c *Coordinator) ConsumerGroupHeartbeat(request *wire.ConsumerGroupHeartbeatRequest, caller Caller, describes func(topic string) bool,
	done func(*wire.ConsumerGroupHeartbeatResponse, error)) {
	refuse := func(err error) { done(nil, err) }
	if request.MemberID == "" && request.MemberEpoch == 0 && caller.Version == 0 {
		request.MemberID = kafka.NewUUID().String()
	}
	if err := c.o.Config.Consumer.Check(request, caller.Version); err != nil {
		refuse(err)
		return
	}
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		g, records, from, err := s.heartbeatGroup(request)
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		step, err := g.Heartbeat(&consumer.Heartbeat{ConsumerGroupHeartbeatRequest: request, ClientID: caller.ClientID, Host: caller.Host}, now)
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		step.Records = append(records, step.Records...)
		if from != nil {
			s.upgraded(request.GroupID, from, g, step, &history.Member{ID: *step.Response.MemberID, Instance: text(request.InstanceID), ClientID: caller.ClientID, Host: caller.Host}, now)
		}
		return step.Result, func(err error) {
			done(step.Response, err)
			if len(step.Resolve) > 0 {
				c.resolve(request.GroupID, step.Resolve, describes)
			}
		}
	}, refuse)
}

// resolve finds the topics that the regular expressions of a group match, outside of all locks, and passes them to the group. As in
// Kafka, the permissions of the member whose heartbeat started it apply to all members.
func (c *Coordinator) resolve(id string, regexes []string, describes func(topic string) bool) {
	c.runtime.RunAsync(func() (then func()) {
		found := consumer.Resolve(regexes, c.image.Load(), describes, c.o.Now())
		return func() {
			run(c, id, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
				s.consumer.EndResolve(id)
				g, ok := s.find(id).(*consumer.Group)
				if !ok {
					return coordinator.Result{}, nil
				}
				return coordinator.Result{Records: g.Resolved(found, now)}, nil
			}, func(error) {}) // the shard is gone, and what it waited for with it
		}
	})
}

// heartbeatGroup finds the consumer group of a request. A joining member creates it. An empty classic group is deleted for that, with
// a tombstone; a classic group with members, returned as from, is upgraded.
func (s *Shard) heartbeatGroup(request *wire.ConsumerGroupHeartbeatRequest) (g *consumer.Group, records []coordinator.Record, from *classic.Group, err error) {
	switch found := s.find(request.GroupID).(type) {
	case *consumer.Group:
		return found, nil, nil, nil
	case *classic.Group:
		switch {
		case request.MemberEpoch != 0:
			return nil, nil, nil, kafka.GroupIDNotFound.Errorf("Group %s is not a consumer group.", request.GroupID)
		case found.Empty():
			return s.newConsumer(request.GroupID), found.Tombstones(), nil, nil
		}
		g, records, err = s.upgrade(request.GroupID, found)
		return g, records, found, err
	case Group:
		return nil, nil, nil, kafka.GroupIDNotFound.Errorf("Group %s is not a consumer group.", request.GroupID)
	}
	if request.MemberEpoch != 0 {
		return nil, nil, nil, notFound(request.GroupID)
	}
	// This group is temporary: replaying its first record creates the one that stays.
	return s.newConsumer(request.GroupID), nil, nil, nil
}

func (s *Shard) newConsumer(id string) *consumer.Group { return consumer.New(&s.consumer, id) }

// replayConsumer replays a record of a consumer group.
func (s *Shard) replayConsumer(id string, r coordinator.Record) error {
	g, ok := s.find(id).(*consumer.Group)
	if !ok {
		if r.Value == nil {
			return nil // of a group that is gone
		}
		g = s.newConsumer(id)
		s.groups.Set(id, g)
	}
	if err := g.Replay(r); err != nil {
		return err
	}
	if _, whole := r.Key.(*wire.ConsumerGroupMetadataKey); whole && r.Value == nil {
		s.groups.Delete(id)
	}
	return nil
}
