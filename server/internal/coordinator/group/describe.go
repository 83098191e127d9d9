package group

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/classic"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/consumer"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams"
)

// DescribeGroup describes a classic group. As with the other kinds, the error is GROUP_ID_NOT_FOUND when there is no such group.
func (c *Coordinator) DescribeGroup(id string, done func(wire.DescribeGroupsResponseGroups, error)) {
	describe(c, id, Classic, func(g *classic.Group, _ time.Time) wire.DescribeGroupsResponseGroups { return g.Describe() }, done)
}

// ConsumerGroupDescribe describes a group of the consumer protocol.
func (c *Coordinator) ConsumerGroupDescribe(id string, done func(wire.ConsumerGroupDescribeResponseGroups, error)) {
	describe(c, id, Consumer, (*consumer.Group).Describe, done)
}

// ShareGroupDescribe describes a share group.
func (c *Coordinator) ShareGroupDescribe(id string, done func(wire.ShareGroupDescribeResponseGroups, error)) {
	describe(c, id, Share, (*share.Group).Describe, done)
}

// StreamsGroupDescribe describes a streams group.
func (c *Coordinator) StreamsGroupDescribe(id string, done func(wire.StreamsGroupDescribeResponseGroups, error)) {
	describe(c, id, Streams, (*streams.Group).Describe, done)
}

// describe calls done with the description of a group, or with an error and an empty description.
func describe[G Group, D any](c *Coordinator, id, kind string, of func(g G, now time.Time) D, done func(D, error)) {
	refuse := func(err error) {
		var none D
		done(none, err)
	}
	run(c, id, func(s *Shard, now time.Time) (coordinator.Result, func(error)) {
		g, err := existing[G](s, id, kind)
		if err != nil {
			return coordinator.Result{}, func(error) { refuse(err) }
		}
		one := of(g, now)
		return coordinator.Result{}, func(err error) {
			if err != nil {
				refuse(err)
				return
			}
			done(one, nil)
		}
	}, refuse)
}
