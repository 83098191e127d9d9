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

	"github.com/millrace-io/millrace/internal/client/canary/check"
	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
)

const commitInterval = 500 * time.Millisecond

// committer stores the consumer's positions in a group. It checks each commit just before the next, so that a failover of the
// coordinator falls between the two.
type committer struct {
	*session
	client  replaceable // a client without retries may keep the address of a dead coordinator
	group   *check.Group
	pending []int64 // the commit that has not succeeded yet
}

func (s *session) newCommitter() worker {
	c := &committer{session: s, client: replaceable{session: s, options: s.options.committer}, group: s.ledger.NewGroup()}
	step := func(ctx context.Context) error {
		return s.timed(CommitOffsets, func() error { return c.attempt(ctx) })
	}
	return worker{CommitOffsets, commitInterval, step, step}
}

func (c *committer) attempt(ctx context.Context) error {
	if err := c.compare(ctx); err != nil {
		return err
	}
	return c.client.use(ctx, func(client *kgo.Client) error { return c.commit(ctx, client) })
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

func (c *committer) commit(ctx context.Context, client *kgo.Client) error {
	if c.pending == nil {
		c.locked(func(time.Time) { c.pending = c.ledger.Positions() })
	}
	plan := offsets.Map{}
	for log, offset := range c.pending {
		plan[c.partitionOf(int32(log))] = offset
	}
	refusals, err := groups.Commit(ctx, kadm.NewClient(client), &groups.Group{Name: c.name}, plan)
	if len(refusals) > 0 {
		err = refusals[0].Err
	}
	if err != nil {
		c.group.Fail(c.pending)
		return err
	}
	c.group.Acknowledge(c.pending)
	c.pending = nil
	return nil
}
