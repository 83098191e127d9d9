package group

import (
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/classic"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/consumer"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams"
)

// Caller describes the client that sent a request.
type Caller struct {
	ClientID, Host string
	Version        int16
}

// waiting wraps done for a request that may wait in a group. respond gives the response, and otherwise gives one only if none was given
// before. Both are needed if the coordinator panics after the group has accepted a request, because that request is then also answered as
// one of the waiting ones.
func waiting[R any](done func(R, error)) (respond, otherwise func(R, error)) {
	responded := new(atomic.Bool)
	respond = func(response R, err error) {
		responded.Store(true)
		done(response, err)
	}
	return respond, func(response R, err error) {
		if !responded.Load() {
			done(response, err)
		}
	}
}

// JoinGroup adds a member to a group of the classic protocol. The answer comes when the rebalance has begun or, with an error, at
// once. An error comes with a response too, which has the member id for the next request.
func (c *Coordinator) JoinGroup(request *wire.JoinGroupRequest, caller Caller, done func(*wire.JoinGroupResponse, error)) {
	refuse := func(err error) {
		response := wire.NewJoinGroupResponse()
		response.MemberID = request.MemberID
		done(response, err)
	}
	timeout := time.Duration(request.SessionTimeoutMs) * time.Millisecond
	if low, high := c.o.Config.Classic.MinSessionTimeout, c.o.Config.Classic.MaxSessionTimeout; timeout < low || timeout > high {
		refuse(kafka.InvalidSessionTimeout.Errorf("the session timeout of %v is not between %v and %v (group.min.session.timeout.ms, group.max.session.timeout.ms)", timeout, low, high))
		return
	}
	done, otherwise := waiting(done)
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		switch g := s.find(request.GroupID).(type) {
		case *consumer.Group:
			if !g.Empty() {
				return s.joinConsumers(g, request, caller, done, now), nil
			}
		case *share.Group:
			return coordinator.Result{}, func(error) { done(wire.NewJoinGroupResponse(), ofAnotherKind(g)) }
		case *streams.Group:
			if !g.Empty() {
				return coordinator.Result{}, func(error) { done(wire.NewJoinGroupResponse(), ofAnotherKind(g)) }
			}
		}
		g, created, emptied, err := s.joinable(request.GroupID, request.MemberID)
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		res := g.Join(&classic.Join{JoinGroupRequest: request, Version: caller.Version, ClientID: caller.ClientID, Host: caller.Host, Created: created, Done: done}, now)
		if emptied != nil {
			res.Records, res.Undo = append(emptied.Tombstones(), res.Records...), s.swap(request.GroupID, emptied, g, now)
		}
		if created {
			s.mayDrop(request.GroupID, g, &res)
		}
		return res, nil
	}, func(err error) { otherwise(wire.NewJoinGroupResponse(), err) }) // the group has not seen the member
}

// ofAnotherKind is the error for a member of the classic protocol that would join a group of a kind that has no such members.
func ofAnotherKind(g Group) error {
	return kafka.InconsistentGroupProtocol.Errorf("the group is a %s group", g.Kind())
}

// joinConsumers adds a member of the classic protocol to a consumer group.
func (s *Shard) joinConsumers(g *consumer.Group, request *wire.JoinGroupRequest, caller Caller, done func(*wire.JoinGroupResponse, error), now time.Time) coordinator.Result {
	if s.c.o.Config.Migration == disabled {
		return coordinator.Reply(func(err error) {
			if err == nil {
				err = kafka.InconsistentGroupProtocol.Errorf("Cannot join the consumer group %s with the classic protocol because the group migration is disabled.", request.GroupID)
			}
			done(wire.NewJoinGroupResponse(), err)
		})
	}
	return g.ClassicJoin(&consumer.Join{JoinGroupRequest: request, Version: caller.Version, ClientID: caller.ClientID, Host: caller.Host, NewID: s.classic.NewID(), Done: done}, now)
}

// joinable finds the classic group that a member joins, and makes it for a new member. emptied is a group of another kind without
// members that makes way for it.
func (s *Shard) joinable(id, memberID string) (g *classic.Group, created bool, emptied convertible, err error) {
	found := s.find(id)
	if g, ok := found.(*classic.Group); ok {
		return g, false, nil, nil
	}
	if memberID != "" {
		return nil, false, nil, kafka.UnknownMemberID.Errorf("there is no group %q with members, and so no member %q of it", id, memberID)
	}
	g = s.newClassic(id)
	if emptied, ok := found.(convertible); ok {
		return g, true, emptied, nil
	}
	s.groups.Keep(id, g)
	return g, true, nil, nil
}

// mayDrop makes sure that requests waiting in a new group are answered if the records of that group cannot be stored. The group that
// it replaced is then back, as it was before it was deleted or changed its kind, and does not know these requests.
func (s *Shard) mayDrop(id string, g *classic.Group, res *coordinator.Result) {
	var callbacks []func()
	undo := res.Undo
	res.Undo = func() {
		if undo != nil {
			undo()
		}
		if s.find(id) != g {
			callbacks = g.Unloaded(kafka.CoordinatorNotAvailable.Errorf("a change of the group %q was rolled back", id))
		}
	}
	res.Then = append(res.Then, func(error) {
		for _, callback := range callbacks {
			callback()
		}
	})
}

// noMember is the error for a member of a group that does not exist.
func noMember(id, memberID string) error {
	return kafka.UnknownMemberID.Errorf("there is no group %q, and so no member %q of it", id, memberID)
}

// SyncGroup answers a member with its assignment.
func (c *Coordinator) SyncGroup(request *wire.SyncGroupRequest, done func(*wire.SyncGroupResponse, error)) {
	done, otherwise := waiting(done)
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		switch g := s.find(request.GroupID).(type) {
		case *classic.Group:
			return g.Sync(request, now, done), nil
		case *consumer.Group:
			return g.ClassicSync(request, now, done), nil
		}
		return coordinator.Result{}, func(error) { done(nil, noMember(request.GroupID, request.MemberID)) }
	}, func(err error) { otherwise(nil, err) })
}

// Heartbeat keeps a member of the classic protocol alive. While the group is being loaded every heartbeat succeeds: sessions begin
// after the load.
func (c *Coordinator) Heartbeat(request *wire.HeartbeatRequest, done func(error)) {
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		err := noMember(request.GroupID, request.MemberID)
		switch g := s.find(request.GroupID).(type) {
		case *classic.Group:
			err = g.Heartbeat(request, now)
		case *consumer.Group:
			err = g.ClassicHeartbeat(request, now)
		}
		return coordinator.Result{}, func(failed error) {
			if failed != nil {
				err = failed
			}
			done(err)
		}
	}, func(err error) {
		if kafka.CodeOf(err) == kafka.CoordinatorLoadInProgress {
			err = nil
		}
		done(err)
	})
}

// LeaveGroup removes members. The request lists them as in version 3; the single member of an older request is in that list too.
func (c *Coordinator) LeaveGroup(request *wire.LeaveGroupRequest, done func(*wire.LeaveGroupResponse, error)) {
	refuse := func(err error) { done(nil, err) }
	run(c, request.GroupID, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		switch g := s.find(request.GroupID).(type) {
		case *classic.Group:
			return g.Leave(request, now, done), nil
		case *consumer.Group:
			return g.ClassicLeave(request, now, done), nil
		}
		return coordinator.Result{}, func(error) { done(nobodyLeft(request), nil) }
	}, refuse)
}

// nobodyLeft is the response when the group does not exist: the error is that each member is unknown.
func nobodyLeft(request *wire.LeaveGroupRequest) *wire.LeaveGroupResponse {
	response := wire.NewLeaveGroupResponse()
	for _, who := range request.Members {
		response.Members = append(response.Members, wire.LeaveGroupResponseMembers{MemberID: who.MemberID, GroupInstanceID: who.GroupInstanceID, ErrorCode: kafka.UnknownMemberID})
	}
	return response
}
