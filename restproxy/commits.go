package restproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/groups"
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
	return !p.gained && p.At != live.NoOffset && (i.polled || p.At.Offset != p.stored)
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
	as, offsets := i.committer(), make(map[spot]commit)
	i.mu.Lock()
	for s, p := range i.positions {
		if p.heldBy(as) && p.due != live.NoOffset {
			offsets[s] = commit{at: p.due, id: p.id}
		}
	}
	i.mu.Unlock()
	if err := i.store(ctx, as, offsets, true); err != nil && !errors.Is(err, context.Canceled) {
		i.proxy.cfg.Log.Info("a consumer instance could not commit", "group", i.group, "instance", i.name, "err", err)
	}
}

// commitPositions commits where the instance is. The caller holds i.work.
func (i *instance) commitPositions(ctx context.Context) error {
	if len(i.snapshot(func(p *position) bool { return p.revoked != groups.Committer{} && p.failure != nil })) > 0 {
		i.place(ctx) // the positions keep the error
	}
	return i.commit(ctx, func(as groups.Committer) error {
		offsets, undecided := i.held(as)
		return cmp.Or(i.store(ctx, as, offsets, false), undecided)
	})
}

// held returns the positions that a member may commit, and an error if a rebalance has yet to return others that are not stored.
// The caller holds i.work.
func (i *instance) held(as groups.Committer) (offsets map[spot]commit, undecided error) {
	offsets = make(map[spot]commit)
	i.mu.Lock()
	defer i.mu.Unlock()
	for s, p := range i.positions {
		switch {
		case p.heldBy(as) && i.committable(p):
			offsets[s] = commit{at: p.At, id: p.id}
		case p.revoked != groups.Committer{} && p.At.Offset != p.stored:
			undecided = cmp.Or(p.failure, error(kerr.RebalanceInProgress))
		}
	}
	return offsets, undecided
}

// commitNamed commits offsets that the client has named. The caller holds i.work.
func (i *instance) commitNamed(ctx context.Context, offsets map[spot]commit) error {
	i.mu.Lock()
	for s, c := range offsets {
		if p := i.positions[s]; p != nil {
			c.id = p.id
		}
		c.id = cmp.Or(i.readIn[s], c.id)
		offsets[s] = c
	}
	i.mu.Unlock()
	err := i.commit(ctx, func(as groups.Committer) error { return i.store(ctx, as, offsets, false) })
	if err != nil || i.polled {
		return err
	}
	// Java's consumer looks for the group's offsets at its first poll, so it would begin at these.
	i.mu.Lock()
	defer i.mu.Unlock()
	for s := range offsets {
		if p := i.positions[s]; p != nil && !p.sought {
			p.gained, p.open, p.stored, p.failure = true, true, -1, nil
		}
	}
	return nil
}

// commit commits for a request. A member waits a while for a rebalance to end. The caller holds i.work.
func (i *instance) commit(ctx context.Context, attempt func(groups.Committer) error) error {
	for deadline := time.Now().Add(2 * askTimeout); ; {
		i.committing <- struct{}{}
		err := attempt(i.committer())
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

// store sends offsets to the coordinator. It refuses those of topics that are missing or were replaced: brokers before Kafka 4.2 take
// an offset by the topic's name, and the group would skip records of the new topic. The caller holds i.committing.
func (i *instance) store(ctx context.Context, as groups.Committer, offsets map[spot]commit, automatic bool) error {
	topics, err := live.Describe(ctx, i.proxy.client, topicsOf(offsets)...)
	if err != nil {
		return err
	}
	var refused error
	valid, ids := kadm.Offsets{}, live.IDs{}
	for s, c := range offsets {
		switch now := topics[s.Topic]; {
		case now.Err != nil:
			refused = now.Err
		case differ(c.id, now.ID):
			refused = fmt.Errorf("topic %s was deleted and created again: %w", s.Topic, kerr.UnknownTopicID)
		default:
			ids[s.Topic] = now.ID
			valid.Add(kadm.Offset{Topic: s.Topic, Partition: s.Partition, At: c.at.Offset, LeaderEpoch: c.at.Epoch, Metadata: c.metadata})
		}
	}
	if len(valid) == 0 {
		return refused
	}
	var observe groups.CommitObserver
	if automatic {
		observe = i.reportCommit
	}
	return cmp.Or(faults.Settled(ctx, func() error {
		stored, err := as.Commit(ctx, i.proxy.client, valid, ids, observe)
		i.mu.Lock()
		defer i.mu.Unlock()
		for _, tp := range stored {
			if p, at := i.positions[spot(tp)], offsets[spot(tp)].at; p != nil {
				p.stored = at.Offset
				if !automatic || p.due == at {
					p.due = live.NoOffset
				}
			}
		}
		return err
	}), refused)
}

// reportCommit passes a member's automatic commit to kgo.AutoCommitCallback.
func (i *instance) reportCommit(request *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
	i.mu.Lock()
	m := i.joined
	i.mu.Unlock()
	if m != nil && m.onCommit != nil {
		m.onCommit(m.reader.Client(), request, response, err)
	}
}

// committer returns the instance as the coordinator knows it now.
func (i *instance) committer() groups.Committer {
	i.mu.Lock()
	defer i.mu.Unlock()
	c := groups.Committer{Group: i.group, Generation: -1}
	if i.joined != nil {
		c.MemberID, c.Generation = i.joined.reader.Client().GroupMetadata()
	}
	return c
}
