package live

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// commitAttempts bounds the attempts of a commit that fails only because the member has a later epoch by now.
	commitAttempts = 10
	commitBackoff  = 100 * time.Millisecond
)

// commitObserver is the argument of kgo.AutoCommitCallback.
type commitObserver = func(*kgo.Client, *kmsg.OffsetCommitRequest, *kmsg.OffsetCommitResponse, error)

// CommitInterval returns auto.commit.interval.ms, as the client that fetches has it.
func (c *Consumer) CommitInterval() time.Duration {
	return c.fetcher.Load().client.OptValue(kgo.AutoCommitInterval).(time.Duration)
}

// Due reports whether Commit has something to commit.
func (c *Consumer) Due() (due bool) {
	c.update(func(t *cursor.Table) { due = len(t.DueTopics()) > 0 })
	return due
}

// Unstored calls cursor.Table.Unstored for the current member.
func (c *Consumer) Unstored() (err error) {
	as := c.identity()
	c.update(func(t *cursor.Table) { err = t.Unstored(as) })
	return err
}

// Commit commits what the owner has finished. After a failure the offsets stay due.
func (c *Consumer) Commit(ctx context.Context) error { return c.commitDue(ctx, nil) }

// AutoCommit makes an automatic commit now, if the policy has them. A member passes it to kgo.AutoCommitCallback.
func (c *Consumer) AutoCommit(ctx context.Context) {
	if c.Policy().Commits != cursor.Automatic {
		return
	}
	var observe commitObserver
	if member := c.member.Load(); member != nil {
		observe, _ = member.OptValue(kgo.AutoCommitCallback).(commitObserver)
	}
	limited, cancel := context.WithTimeout(ctx, 2*lookupTimeout)
	defer cancel()
	if err := c.commitDue(limited, observe); err != nil && ctx.Err() == nil && c.config.CommitFailed != nil {
		c.config.CommitFailed(err)
	}
}

func (c *Consumer) commitDue(ctx context.Context, observe commitObserver) error {
	return c.commit(ctx, plan{topics: (*cursor.Table).DueTopics, choose: (*cursor.Table).Due, stored: (*cursor.Table).Stored,
		metadata: c.config.Metadata, observe: observe})
}

// Named is an offset that the owner has chosen.
type Named struct {
	Offset   int64
	Metadata string
}

// CommitNamed commits offsets that the owner has chosen, in any partitions.
func (c *Consumer) CommitNamed(ctx context.Context, offsets map[cursor.Partition]Named) error {
	var commits []cursor.Commit
	var names []string
	for _, p := range slices.SortedFunc(maps.Keys(offsets), cursor.Compare) {
		commits = append(commits, cursor.Commit{Partition: p, At: cursor.Position{Offset: offsets[p].Offset, Epoch: -1}})
		names = append(names, p.Topic)
	}
	names = slices.Compact(names)
	return c.commit(ctx, plan{
		topics: func(*cursor.Table) []string { return names },
		choose: func(t *cursor.Table, _ cursor.Member, topics cursor.Topics) ([]cursor.Commit, error) {
			return t.Named(commits, topics)
		},
		stored: (*cursor.Table).StoredNamed, metadata: func(p cursor.Partition) string { return offsets[p].Metadata },
	})
}

// plan has the steps in which the kinds of commits differ.
type plan struct {
	topics   func(*cursor.Table) []string
	choose   func(*cursor.Table, cursor.Member, cursor.Topics) ([]cursor.Commit, error)
	stored   func(*cursor.Table, cursor.Commit)
	metadata func(cursor.Partition) string // may be nil
	observe  commitObserver                // may be nil
}

// commit repeats an attempt while the coordinator moves, or the member's epoch does. The table chooses the offsets again each time.
func (c *Consumer) commit(ctx context.Context, p plan) error {
	if err := acquire(ctx, c.committing); err != nil {
		return err
	}
	defer func() { <-c.committing }()
	for attempt := 1; ; attempt++ {
		var as cursor.Member
		err := kafkaerr.Settled(ctx, func() (err error) {
			as, err = c.attempt(ctx, p)
			return err
		})
		overtaken := errors.Is(err, kerr.StaleMemberEpoch) || cursor.Rebalancing(err) && c.identity() != as
		if !overtaken || attempt == commitAttempts || retry.Sleep(ctx, commitBackoff) != nil {
			return err
		}
	}
}

// attempt asks for the ids of the topics, and sends the offsets that the table then allows. It returns the member that has sent them.
func (c *Consumer) attempt(ctx context.Context, p plan) (as cursor.Member, err error) {
	var names []string
	c.update(func(t *cursor.Table) { names = p.topics(t) })
	if len(names) == 0 {
		return as, nil
	}
	topics, _, err := c.describe(ctx, names)
	if err != nil { // perhaps that broker is away, and kgo asks another next
		topics, _, _ = c.describe(ctx, names)
	}
	as = c.identity()
	request := kmsg.NewPtrOffsetCommitRequest()
	request.MemberID, request.Generation = as.ID, as.Generation
	var commits []cursor.Commit
	var withheld error
	c.update(func(t *cursor.Table) {
		request.Group = c.group
		commits, withheld = p.choose(t, as, topics)
	})
	if len(commits) == 0 {
		return as, withheld
	}
	if as != cursor.NoMember {
		request.InstanceID = instanceID(c.Client())
	}
	stored, err := send(ctx, c.Client(), request, commits, p)
	c.update(func(t *cursor.Table) {
		for _, commit := range stored {
			p.stored(t, commit)
		}
	})
	return as, cmp.Or(err, withheld)
}

// send sends commits that are in order. It returns those that the coordinator took, and the first error.
func send(ctx context.Context, client *kgo.Client, request *kmsg.OffsetCommitRequest, commits []cursor.Commit,
	p plan) (stored []cursor.Commit, err error) {
	sent, names := map[cursor.Partition]cursor.Commit{}, map[cursor.TopicID]string{} // newer brokers answer with ids
	for _, commit := range commits {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != commit.Topic {
			request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{Topic: commit.Topic, TopicID: commit.TopicID})
		}
		t, part, metadata := &request.Topics[len(request.Topics)-1], kmsg.NewOffsetCommitRequestTopicPartition(), ""
		if p.metadata != nil {
			metadata = p.metadata(commit.Partition)
		}
		part.Partition, part.Metadata = commit.Partition.Partition, &metadata
		part.Offset, part.LeaderEpoch = commit.At.Offset, commit.At.Epoch
		t.Partitions = append(t.Partitions, part)
		sent[commit.Partition], names[commit.TopicID] = commit, commit.Topic
	}
	response, err := request.RequestWith(ctx, client)
	if p.observe != nil {
		defer p.observe(client, request, response, err)
	}
	if err != nil {
		return nil, err
	}
	for i := range response.Topics {
		t := &response.Topics[i]
		t.Topic = cmp.Or(t.Topic, names[t.TopicID])
		for _, part := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(part.ErrorCode))
			if commit, was := sent[cursor.Partition{Topic: t.Topic, Partition: part.Partition}]; was && part.ErrorCode == 0 {
				stored = append(stored, commit)
			}
		}
	}
	return stored, err
}
