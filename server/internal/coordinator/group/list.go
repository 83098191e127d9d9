package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// ListGroups lists the groups that this node coordinates, those of given states and kinds when such are named (KIP-518,
// 848); case does not matter.
func (c *Coordinator) ListGroups(request *wire.ListGroupsRequest, done func([]wire.ListGroupsResponseGroups, error)) {
	ofShard := func(s *Shard, now time.Time) []wire.ListGroupsResponseGroups { return s.list(request, now) }
	coordinator.Gather(runtimeOf(c), ofShard, func(list []wire.ListGroupsResponseGroups, err error) {
		slices.SortFunc(list, byID)
		done(list, err)
	})
}

// ErrSilent is the error for a partition whose coordinator has not answered in time.
var ErrSilent = kafka.CoordinatorNotAvailable.Errorf("the coordinator does not answer; it is still loading its log, or the disk of that log hangs")

// retryInterval is the pause before KnownGroups asks a partition again that this node coordinates and has not loaded.
const retryInterval = 100 * time.Millisecond

// KnownGroups lists the groups of the partitions that answer until ctx ends. The error says whose are missing, and why.
func (c *Coordinator) KnownGroups(ctx context.Context) (list []wire.ListGroupsResponseGroups, err error) {
	type response struct {
		partition int32
		groups    []wire.ListGroupsResponseGroups
		err       error
	}
	missing := c.runtime.Partitions()
	responses := make(chan response, len(missing))
	query := func(p int32) {
		runtimeOf(c).Query(ctx, p, func(s *Shard, now time.Time) coordinator.Result {
			groups := s.list(&wire.ListGroupsRequest{}, now)
			return coordinator.Reply(func(err error) { responses <- response{p, groups, err} })
		}, func(err error) { responses <- response{p, nil, err} })
	}
	for _, p := range missing {
		query(p)
	}
	late := ErrSilent
	for waits := len(missing); waits > 0; waits-- {
		select {
		case a := <-responses:
			switch code := kafka.CodeOf(a.err); {
			case a.err == nil:
				list = append(list, a.groups...)
			case code != kafka.NotCoordinator && code != kafka.CoordinatorLoadInProgress:
				err = a.err
				continue
			case slices.Contains(c.runtime.Partitions(), a.partition): // it has not moved away, so its load has failed or was put off
				late = a.err
				waits++
				time.AfterFunc(retryInterval, func() { query(a.partition) })
				continue
			}
			missing = slices.DeleteFunc(missing, func(p int32) bool { return p == a.partition })
		case <-ctx.Done():
			err = late
		}
	}
	slices.SortFunc(list, byID)
	if err != nil {
		err = fmt.Errorf("the groups of the partitions %v of %s are missing: %w", missing, Topic, err)
	}
	return list, err
}

func byID(a, b wire.ListGroupsResponseGroups) int { return strings.Compare(a.GroupID, b.GroupID) }

func (s *Shard) list(request *wire.ListGroupsRequest, now time.Time) []wire.ListGroupsResponseGroups {
	var list []wire.ListGroupsResponseGroups
	var states []string
	for _, s := range request.StatesFilter {
		states = append(states, strings.TrimSpace(s)) // as Kafka does, of states and not of kinds
	}
	for id, g := range s.groups.All() { // sorted when all are there
		state := g.State(now)
		if named(states, state) && named(request.TypesFilter, g.Kind()) {
			list = append(list, wire.ListGroupsResponseGroups{GroupID: id, ProtocolType: g.ProtocolType(), GroupState: state, GroupType: g.Kind()})
		}
	}
	return list
}

// named reports whether a word is in a filter; an empty filter lets everything through.
func named(filter []string, word string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, word) })
}

// sortedGroups lists the ids of all groups, in order.
func (s *Shard) sortedGroups() []string { return slices.Sorted(s.groups.Keys()) }
