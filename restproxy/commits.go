package restproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/retry"
)

// commit is an offset for the group.
type commit struct {
	at       kgo.EpochOffset
	id       kadm.TopicID // of the topic in which it is an offset; zero: the one that has the name
	metadata string
}

// committed returns the offsets of a group.
func (p *Proxy) committed(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	var all kadm.OffsetResponses
	err := faults.Settled(ctx, func() (err error) {
		all, err = p.admin.FetchOffsets(ctx, group)
		return err
	})
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	return all, err
}

// commitInterval returns auto.commit.interval.ms.
func (i *instance) commitInterval() time.Duration {
	interval, _ := i.reader.Client().OptValue(kgo.AutoCommitInterval).(time.Duration)
	return interval
}

// committable reports whether a position is the instance's own. Before the first request for records, one that only repeats the
// group's offset is not. The caller holds i.work.
func (i *instance) committable(p *position) bool {
	return p.owned && !p.gained && p.At != live.NoOffset && (i.polled || p.At.Offset != p.stored)
}

// mark makes the positions due for the automatic commit, as the client has come back after their records. The caller holds i.work.
func (i *instance) mark() {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, p := range i.positions {
		if i.auto && i.committable(p) {
			p.due = p.At
		}
	}
}

// commitDue makes the automatic commit. After a failure the offsets stay due.
func (i *instance) commitDue(ctx context.Context) {
	i.committing <- struct{}{}
	defer func() { <-i.committing }()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	offsets := make(map[spot]commit)
	for s, p := range i.snapshot(func(p *position) bool { return p.due != live.NoOffset }) {
		offsets[s] = commit{at: p.due, id: p.id}
	}
	if err := i.store(ctx, offsets, true); err != nil && !errors.Is(err, context.Canceled) {
		i.proxy.cfg.Log.Info("a consumer instance could not commit", "group", i.group, "instance", i.name, "err", err)
	}
}

// commitPositions commits where the instance is. The caller holds i.work.
func (i *instance) commitPositions(ctx context.Context) error {
	offsets := make(map[spot]commit)
	for s, p := range i.snapshot(i.committable) {
		offsets[s] = commit{at: p.At, id: p.id}
	}
	return i.commit(ctx, offsets)
}

// commitNamed commits offsets that the client has named. The caller holds i.work.
func (i *instance) commitNamed(ctx context.Context, offsets map[spot]commit) error {
	i.mu.Lock()
	for s, c := range offsets {
		if p := i.positions[s]; p != nil {
			c.id = cmp.Or(p.readIn, p.id)
			offsets[s] = c
		}
	}
	i.mu.Unlock()
	return i.commit(ctx, offsets)
}

// commit commits for a request. A member waits a while for a rebalance to end. The caller holds i.work.
func (i *instance) commit(ctx context.Context, offsets map[spot]commit) error {
	for deadline := time.Now().Add(2 * askTimeout); ; {
		i.committing <- struct{}{}
		err := i.store(ctx, offsets, false)
		<-i.committing
		if i.joined == nil || !rebalancing(err) || time.Now().After(deadline) || retry.Sleep(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

func rebalancing(err error) bool {
	code, _ := errors.AsType[*kerr.Error](err)
	return slices.Contains([]*kerr.Error{kerr.RebalanceInProgress, kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.StaleMemberEpoch}, code)
}

// store sends offsets to the coordinator. The caller holds i.committing.
func (i *instance) store(ctx context.Context, offsets map[spot]commit, automatic bool) error {
	topics, err := live.Describe(ctx, i.proxy.client, topicsOf(offsets)...)
	if err != nil {
		return err
	}
	request, refused := i.commitRequest(offsets, topics)
	if len(request.Topics) == 0 {
		return refused
	}
	names := make(map[kadm.TopicID]string) // newer brokers answer with ids
	for name, t := range topics {
		names[t.ID] = name
	}
	return cmp.Or(faults.Settled(ctx, func() error {
		response, err := request.RequestWith(ctx, i.proxy.client)
		if err != nil {
			return err
		}
		i.mu.Lock()
		defer i.mu.Unlock()
		for _, t := range response.Topics {
			for _, part := range t.Partitions {
				s := spot{cmp.Or(t.Topic, names[t.TopicID]), part.Partition}
				err = cmp.Or(err, kerr.ErrorForCode(part.ErrorCode))
				if p := i.positions[s]; p != nil && part.ErrorCode == 0 {
					if p.stored = offsets[s].at.Offset; !automatic || p.due == offsets[s].at {
						p.due = live.NoOffset
					}
				}
			}
		}
		return err
	}), refused)
}

// commitRequest leaves out the offsets of topics that are missing or were replaced: brokers before Kafka 4.2 take an offset by the
// topic's name, and the group would skip records of the new topic.
func (i *instance) commitRequest(offsets map[spot]commit, topics map[string]live.Topic) (_ *kmsg.OffsetCommitRequest, refused error) {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = i.group
	i.mu.Lock()
	if i.joined != nil {
		request.MemberID, request.Generation = i.joined.reader.Client().GroupMetadata()
	}
	i.mu.Unlock()
	for _, s := range slices.SortedFunc(maps.Keys(offsets), compareSpots) {
		c, now := offsets[s], topics[s.Topic]
		if differ(c.id, now.ID) {
			now.Err = fmt.Errorf("topic %s was deleted and created again: %w", s.Topic, kerr.UnknownTopicID)
		}
		if now.Err != nil {
			refused = now.Err
			continue
		}
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != s.Topic {
			request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{Topic: s.Topic, TopicID: now.ID})
		}
		t, part := &request.Topics[len(request.Topics)-1], kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset, part.LeaderEpoch, part.Metadata = s.Partition, c.at.Offset, c.at.Epoch, &c.metadata
		t.Partitions = append(t.Partitions, part)
	}
	return request, refused
}
