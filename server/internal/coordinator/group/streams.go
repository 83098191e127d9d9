package group

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/classic"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams"
)

// StreamsGroupHeartbeat is the one request by which a member of a streams group joins, stays, gets its tasks and leaves. The response
// comes with the internal topics that the application lacks, for the caller to create.
func (c *Coordinator) StreamsGroupHeartbeat(request *wire.StreamsGroupHeartbeatRequest, caller Caller, done func(response *wire.StreamsGroupHeartbeatResponse, missing []wire.CreateTopicsRequestTopics, err error)) {
	refuse := func(err error) { done(nil, nil, err) }
	heartbeat, err := streams.Read(request, caller.ClientID, caller.Host, caller.Version)
	if err != nil {
		refuse(err)
		return
	}
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		g, records, err := s.streamsGroup(request)
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		step, err := g.Heartbeat(heartbeat, now)
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		step.Records = append(records, step.Records...)
		return step.Result, func(err error) { done(step.Response, step.Missing, err) }
	}, refuse)
}

// streamsGroup finds the streams group of a heartbeat. A joining member creates it. An empty classic group is deleted for that, and
// its tombstones are returned.
func (s *Shard) streamsGroup(request *wire.StreamsGroupHeartbeatRequest) (*streams.Group, []coordinator.Record, error) {
	found, joins := s.find(request.GroupID), request.MemberEpoch == 0
	switch g := found.(type) {
	case *streams.Group:
		return g, nil, nil
	case *classic.Group:
		if joins && g.Empty() {
			return s.newStreams(request.GroupID), g.Tombstones(), nil
		}
	case nil:
		if joins { // this group is temporary: replaying its first record creates the one that stays
			return s.newStreams(request.GroupID), nil, nil
		}
		return nil, nil, kafka.GroupIDNotFound.Errorf("Streams group %s not found.", request.GroupID)
	}
	return nil, nil, kafka.GroupIDNotFound.Errorf("Group %s is not a streams group.", request.GroupID)
}

func (s *Shard) newStreams(id string) *streams.Group { return streams.New(&s.streams, id) }

// replayStreams replays a record of a streams group.
func (s *Shard) replayStreams(id string, r coordinator.Record) {
	g, ok := s.find(id).(*streams.Group)
	if !ok {
		if r.Value == nil {
			return // the group was deleted
		}
		g = s.newStreams(id)
		s.groups.Set(id, g)
	}
	g.Replay(r)
	if _, whole := r.Key.(*wire.StreamsGroupMetadataKey); whole && r.Value == nil {
		s.groups.Delete(id)
	}
}

// StreamsHeartbeatInterval is how often the members of a streams group send heartbeats while nothing changes.
func (c *Coordinator) StreamsHeartbeatInterval(group string) time.Duration {
	return c.timing(&c.o.Config.StreamsTimings)(group).HeartbeatInterval
}
