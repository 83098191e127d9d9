package canary

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
)

const commitInterval = 500 * time.Millisecond

// committer stores the consumer's positions in a group. It checks each commit just before the next, so that a failover of the
// coordinator falls between the two.
type committer struct {
	*session
	coordinator *kgo.Broker // nil after an error
	group       *check.Group
	pending     []int64 // the commit that has not succeeded yet
}

func (s *session) newCommitter() worker {
	c := &committer{session: s, group: s.ledger.NewGroup()}
	step := func(ctx context.Context) error {
		return s.timed(CommitOffsets, func() error { return c.attempt(ctx) })
	}
	return worker{CommitOffsets, commitInterval, step, step}
}

func (c *committer) attempt(ctx context.Context) error {
	if err := c.compare(ctx); err != nil {
		return err
	}
	if c.pending == nil {
		c.locked(func(time.Time) { c.pending = c.ledger.Positions() })
	}
	if err := c.commit(ctx); err != nil {
		c.group.Fail(c.pending)
		c.coordinator = nil
		return err
	}
	c.group.Acknowledge(c.pending)
	c.pending = nil
	return nil
}

// compare names the partitions in its request. A response for all partitions would silently omit those that an ACL hides.
func (c *committer) compare(ctx context.Context) error {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = c.name
	var partitions []int32
	for partition := range c.config.Partitions {
		partitions = append(partitions, partition)
	}
	for _, topic := range c.topics {
		request.Topics = append(request.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: partitions})
	}
	response, err := request.RequestWith(ctx, c.admin)
	if err != nil {
		return err
	}
	if response.ErrorCode != kerr.GroupIDNotFound.Code {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	stored := slices.Repeat([]int64{check.NoOffset}, int(c.logs()))
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			if !slices.Contains(c.topics, topic.Topic) || p.Partition < 0 || p.Partition >= c.config.Partitions {
				return cmp.Or(err, errors.New("the coordinator has returned the offset of an unknown partition"))
			}
			stored[c.logOf(topic.Topic, p.Partition)] = p.Offset
		}
	}
	if err != nil {
		return err
	}
	c.locked(func(now time.Time) { c.group.Compare(now, stored) })
	return nil
}

// commitByName excludes the versions that need topic ids.
type commitByName struct{ *kmsg.OffsetCommitRequest }

func (commitByName) MaxVersion() int16 { return 9 }

// commit addresses the coordinator itself. The client would otherwise retry, and check.Group must learn of every failed attempt.
func (c *committer) commit(ctx context.Context) error {
	if c.coordinator == nil {
		found := kadm.NewClient(c.admin).FindGroupCoordinators(ctx, c.name)[c.name]
		if found.Err != nil {
			return found.Err
		}
		c.coordinator = c.admin.Broker(int(found.NodeID))
	}
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = c.name
	for _, name := range c.topics {
		topic := kmsg.OffsetCommitRequestTopic{Topic: name}
		for partition := range c.config.Partitions {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset = partition, c.pending[c.logOf(name, partition)]
			topic.Partitions = append(topic.Partitions, p)
		}
		request.Topics = append(request.Topics, topic)
	}
	response, err := c.coordinator.Request(ctx, commitByName{request})
	if err != nil {
		return err
	}
	for _, topic := range response.(*kmsg.OffsetCommitResponse).Topics {
		for _, p := range topic.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}
