package group

import (
	"cmp"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// ShareState calls the share coordinators, which store the state of share groups in partitions (KIP-932). Each method calls done once, from any
// goroutine and maybe before it returns, with an error code for every partition of the request.
type ShareState interface {
	Initialize(r *wire.InitializeShareGroupStateRequest, done func(*wire.InitializeShareGroupStateResponse))
	Delete(r *wire.DeleteShareGroupStateRequest, done func(*wire.DeleteShareGroupStateResponse))
	Summary(r *wire.ReadShareGroupStateSummaryRequest, done func(*wire.ReadShareGroupStateSummaryResponse))
}

// checkShares returns an error if this node cannot serve share groups, because it has no client for the share coordinators.
func (c *Coordinator) checkShares() error {
	if c.o.ShareState == nil {
		return kafka.CoordinatorNotAvailable.Errorf("this node has no way to the share coordinators")
	}
	return nil
}

// ShareGroupHeartbeat is the one request by which a member of a share group joins, stays, gets its assignment and leaves.
func (c *Coordinator) ShareGroupHeartbeat(request *wire.ShareGroupHeartbeatRequest, caller Caller, done func(*wire.ShareGroupHeartbeatResponse, error)) {
	refuse := func(err error) { done(nil, err) }
	if err := cmp.Or(c.checkShares(), share.Check(request)); err != nil {
		refuse(err)
		return
	}
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		g, err := s.shareGroup(request.GroupID)
		if g == nil && err == nil {
			if err = notFound(request.GroupID); request.MemberEpoch == 0 {
				// This group is temporary: replaying its first record creates the one that stays.
				g, err = s.newShare(request.GroupID), nil
			}
		}
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		step, err := g.Heartbeat(&share.Heartbeat{ShareGroupHeartbeatRequest: request, ClientID: caller.ClientID, Host: caller.Host}, now)
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		return step.Result, func(err error) {
			done(step.Response, err)
			if err == nil && step.ForgetConfigured && c.o.ForgetConfigured != nil {
				c.o.ForgetConfigured(request.GroupID, func(error) {}) // the next heartbeat repeats it
			}
			if err == nil && step.Initialize != nil {
				initializeShare(c, step.Initialize, func(*wire.InitializeShareGroupStateResponse, bool, error) {})
			}
		}
	}, refuse)
}

// initializeShare asks the share coordinators to initialize the states of partitions, passes the answer to the group, and then calls
// done. counts is false if the states were deleted, or requested again, before the answer came. An error means that the group could
// not store the answer.
func initializeShare(c *Coordinator, request *share.Initialization,
	done func(response *wire.InitializeShareGroupStateResponse, counts bool, err error)) {
	c.o.ShareState.Initialize(request.InitializeShareGroupStateRequest, func(response *wire.InitializeShareGroupStateResponse) {
		for _, t := range response.Results {
			for _, p := range t.Partitions {
				if p.ErrorCode != kafka.None {
					// Verdict: harmless.
					c.o.Log.Warn("the share coordinator did not initialize a partition's state, so the share group is not assigned that "+
						"partition yet; will retry. Check that __share_group_state is available", logged.ShareStateNotInitialized,
						"group", request.GroupID, "topic id", t.TopicID, "partition", p.Partition, "error", p.ErrorCode)
				}
			}
		}
		run(c, request.GroupID, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
			g, ok := s.find(request.GroupID).(*share.Group)
			if !ok { // it was deleted meanwhile
				return coordinator.Result{}, func(err error) { done(response, false, err) }
			}
			records, counts := g.Initialized(request, response)
			return coordinator.Result{Records: records}, func(err error) { done(response, counts, err) }
		}, func(err error) { done(response, false, err) })
	})
}

// shareGroup finds a share group, nil when there is no group of that name. The error says that it is of another kind.
func (s *Shard) shareGroup(id string) (*share.Group, error) {
	if s.find(id) == nil {
		return nil, nil
	}
	return existing[*share.Group](s, id, Share)
}

func (s *Shard) newShare(id string) *share.Group { return share.New(&s.share, id) }

// replayShare replays a record of a share group.
func (s *Shard) replayShare(id string, r coordinator.Record) {
	g, ok := s.find(id).(*share.Group)
	if !ok {
		if r.Value == nil {
			return // the group was deleted
		}
		g = s.newShare(id)
		s.groups.Set(id, g)
	}
	g.Replay(r)
	if _, whole := r.Key.(*wire.ShareGroupMetadataKey); whole && r.Value == nil {
		s.groups.Delete(id)
		s.share.Forget(id)
	}
}

// deleteShareGroup deletes a share group without members: first its states, then itself. When a state cannot be deleted the group
// stays, and can be deleted again. asked is from when the deletion began.
func deleteShareGroup(c *Coordinator, request *wire.DeleteShareGroupStateRequest, version share.RequestVersion, done func(error)) {
	if err := c.checkShares(); err != nil {
		done(err)
		return
	}
	c.o.ShareState.Delete(request, func(response *wire.DeleteShareGroupStateResponse) {
		for _, t := range response.Results {
			for _, p := range t.Partitions {
				if p.ErrorCode != kafka.None {
					done(p.ErrorCode.Errorf("the share coordinator did not delete the state of partition %d of the topic %s", p.Partition, t.TopicID))
					return
				}
			}
		}
		run(c, request.GroupID, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
			g, err := existing[*share.Group](s, request.GroupID, Share)
			if err == nil {
				err = g.CheckDelete() // a member may have joined meanwhile
			}
			if err != nil {
				return coordinator.Result{}, func(error) { done(err) }
			}
			if g.RequestVersion() != version { // a member came meanwhile, and left, or an offset was set
				return coordinator.Result{}, func(error) { c.DeleteGroup(request.GroupID, done) }
			}
			return coordinator.Result{Records: s.deletion(g, request.GroupID), Split: true}, done
		}, done)
	})
}
