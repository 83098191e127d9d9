package group

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
)

// OffsetDelete deletes a group's offsets in topics that none of its members subscribes to (KIP-496).
func (c *Coordinator) OffsetDelete(request *wire.OffsetDeleteRequest, done func(*wire.OffsetDeleteResponse, error)) {
	run(c, request.GroupID, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
		g := s.find(request.GroupID)
		err := notFound(request.GroupID)
		if g != nil {
			err = g.CheckOffsetDelete()
		}
		if err != nil {
			return coordinator.Result{}, func(error) { done(nil, err) }
		}
		response, res := &wire.OffsetDeleteResponse{}, coordinator.Result{Split: true}
		for _, t := range request.Topics {
			topic := wire.OffsetDeleteResponseTopics{Name: t.Name}
			subscribed := g.Subscribed(t.Name)
			for _, p := range t.Partitions {
				one := wire.OffsetDeleteResponsePartitions{PartitionIndex: p.PartitionIndex}
				where := groupPartition{request.GroupID, t.Name, p.PartitionIndex}
				if subscribed {
					one.ErrorCode = kafka.GroupSubscribedToTopic
				} else if _, committed := s.offsets.get(where); committed || s.offsets.unstable(where) {
					res.Records = append(res.Records, where.tombstone())
				}
				topic.Partitions = append(topic.Partitions, one)
			}
			response.Topics = append(response.Topics, topic)
		}
		return res, func(err error) { done(response, err) }
	}, func(err error) { done(nil, err) })
}

// DeleteGroup deletes a group that has no members, with its offsets or, for a share group, with its state in the share coordinators.
func (c *Coordinator) DeleteGroup(id string, done func(error)) {
	c.deleteGroup(id, c.o.ForgetConfigured != nil && c.image.Load().ShareConfiguredMs(id) != 0, done)
}

// deleteGroup first deletes the time of a share group's configuration if forget is set. Otherwise a new group of that name would start
// there, and repeat the finished jobs.
func (c *Coordinator) deleteGroup(id string, forget bool, done func(error)) {
	run(c, id, func(s *Shard, _ time.Time) (coordinator.Result, func(error)) {
		g := s.find(id)
		err := notFound(id)
		if g != nil {
			err = g.CheckDelete()
		}
		if err != nil {
			return coordinator.Result{}, func(error) { done(err) }
		}
		if g, ok := g.(*share.Group); ok {
			if forget {
				return coordinator.Result{}, func(error) {
					c.o.ForgetConfigured(id, func(err error) {
						if err != nil {
							done(err)
							return
						}
						c.deleteGroup(id, false, done)
					})
				}
			}
			version := g.RequestVersion()
			if records, request := g.DeleteAllStates(); request != nil {
				return coordinator.Result{Records: records}, func(err error) {
					if err != nil {
						done(err)
						return
					}
					deleteShareGroup(c, request, version, done)
				}
			}
		}
		return coordinator.Result{Records: s.deletion(g, id), Split: true}, done
	}, done)
}

// deletion is the records that delete a group with its offsets: the group goes last, so that a deletion that was cut
// short is found and can be asked for again.
func (s *Shard) deletion(g Group, id string) []coordinator.Record {
	var records []coordinator.Record
	for _, where := range s.offsets.partitionsOf(id) {
		records = append(records, where.tombstone())
	}
	return append(records, g.Tombstones()...)
}
