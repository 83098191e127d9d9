package letterstore

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Query is a request about the letters of one group, and Letters is its result.
type (
	Query   = wire.DescribeClusterRequestLetterQuery
	Letters = []wire.DescribeClusterResponseLetters
)

const (
	// lane is separate because the requests wait for replication.
	lane peer.Lane = 62
	// addTimeout is how long new letters wait for the topic and its leader, and queryTimeout how long a client does.
	addTimeout   = time.Minute
	queryTimeout = 8 * time.Second
	// readBytes is how much of the log is read at a time.
	readBytes = 1 << 20
)

// Options are the options of a Store.
type Options struct {
	NodeID   int32
	Image    func() *metadata.Image
	Replicas *replica.Manager
	// Call sends a request to another node (peer.Pool.Call).
	Call func(ctx context.Context, to int32, lane peer.Lane, request wire.Message) (wire.Message, error)
	// CreateTopic requests the creation of the topic, and does not wait. It is called repeatedly until the topic exists.
	CreateTopic func()
}

// Store is a broker's access to the letters. It is safe for concurrent use, and has no goroutine.
type Store struct {
	o Options

	// unavailableAt is when Add last failed with a retriable error, or nil if it has had another result since.
	unavailableAt atomic.Pointer[time.Time]

	// turn has a token while a query runs at this leader, up to its commit. It guards what follows.
	turn chan struct{}
	// index has the committed records before the offset next, as they were read in one leader epoch of one topic.
	index index
	next  int64
	topic kafka.TopicID
	epoch int32
}

// New returns a store.
func New(o Options) *Store { return &Store{o: o, turn: make(chan struct{}, 1)} }

// Add implements sharepartition.LetterStore. Once it has waited for the topic in vain, it makes only one attempt while the failures continue.
// Without that: 1. rejected records hold all locks of their partition, 2. they are archived after addTimeout, 3. the next ones take the locks,
// so that the partition is almost stalled for the whole outage.
func (s *Store) Add(ctx context.Context, group string, letters []wire.DescribeClusterRequestAddedLetters) (err error) {
	q := &Query{GroupID: group, AddedLetters: letters}
	if at := s.unavailableAt.Load(); at != nil && time.Since(*at) < addTimeout {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		_, err = s.send(ctx, q)
	} else {
		_, err = s.retry(ctx, q, addTimeout)
	}
	if err != nil && kafka.CodeOf(err).Retriable() {
		s.unavailableAt.Store(new(time.Now()))
	} else {
		s.unavailableAt.Store(nil)
	}
	return err
}

// Do carries out a query that the caller has authorized. Every query may be repeated.
func (s *Store) Do(ctx context.Context, q *Query) (Letters, error) {
	if !q.Forwarded {
		return s.retry(ctx, q, queryTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return s.lead(ctx, q)
}

// retry sends a query to the leader until it succeeds, fails for good, or the time is over.
func (s *Store) retry(ctx context.Context, q *Query, timeout time.Duration) (Letters, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for backoff := retry.Between(20*time.Millisecond, time.Second); ; {
		letters, err := s.send(ctx, q)
		if err == nil || !kafka.CodeOf(err).Retriable() || backoff.Wait(ctx) != nil {
			return letters, err
		}
	}
}

func (s *Store) send(ctx context.Context, q *Query) (Letters, error) {
	p := s.o.Image().Topic(kafka.DeadLettersTopic).Partition(0)
	switch {
	case p == nil && len(q.AddedLetters) == 0:
		return nil, nil
	case p == nil:
		s.o.CreateTopic()
		return nil, kafka.UnknownTopicOrPartition.Errorf("the topic %s could not be created", kafka.DeadLettersTopic)
	case p.Leader == kafka.NoNode:
		return nil, kafka.LeaderNotAvailable.Errorf("the topic %s has no leader", kafka.DeadLettersTopic)
	case p.Leader == s.o.NodeID:
		return s.lead(ctx, q)
	}
	forwarded, request := *q, wire.NewDescribeClusterRequest()
	forwarded.Forwarded, request.LetterQuery = true, &forwarded
	ctx, cancel := context.WithTimeout(ctx, queryTimeout+time.Second)
	defer cancel()
	response, err := s.o.Call(ctx, p.Leader, lane, request)
	if err != nil {
		return nil, kafka.NetworkException.Errorf("node %d, which leads %s: %v", p.Leader, kafka.DeadLettersTopic, err)
	}
	switch list := response.(*wire.DescribeClusterResponse).LetterList; {
	case list == nil: // 0.10.0 skips the tag. The error is retriable, because a rolling upgrade soon moves the leadership.
		return nil, kafka.LeaderNotAvailable.Errorf("node %d leads %s, but runs an earlier release", p.Leader, kafka.DeadLettersTopic)
	case list.ErrorCode == kafka.None:
		return list.Letters, nil
	case list.ErrorMessage != nil:
		return nil, list.ErrorCode.Errorf("%s", *list.ErrorMessage)
	default:
		return nil, list.ErrorCode
	}
}

// lead carries out a query as the leader of the partition.
func (s *Store) lead(ctx context.Context, q *Query) (letters Letters, err error) {
	err = s.withIndex(ctx, func(log *replica.LeaderLog) error {
		if q.List {
			letters = s.index.list(q.GroupID)
		}
		changes, err := s.index.decide(q)
		if err != nil {
			return err
		}
		return write(ctx, log, changes)
	})
	return letters, err
}

// Backlogs returns the letters of each group that nobody has handled, if this node leads the partition.
func (s *Store) Backlogs(ctx context.Context) (all map[string][]Backlog, err error) {
	err = s.withIndex(ctx, func(*replica.LeaderLog) error {
		all = s.index.backlogs()
		return nil
	})
	if kafka.CodeOf(err) == kafka.NotLeaderOrFollower {
		return nil, nil
	}
	return all, err
}

// withIndex takes the turn, reads the committed records that the index lacks, and calls f.
func (s *Store) withIndex(ctx context.Context, f func(*replica.LeaderLog) error) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return kafka.RequestTimedOut.Errorf("earlier requests to %s have not ended", kafka.DeadLettersTopic)
	}
	t := s.o.Image().Topic(kafka.DeadLettersTopic)
	if p := t.Partition(0); p == nil || p.Leader != s.o.NodeID {
		s.index = index{}
		return kafka.NotLeaderOrFollower
	}
	log, err := s.o.Replicas.CurrentLeaderLog(t.ID, 0)
	if err != nil {
		return err
	}
	if s.index.groups == nil || s.topic != t.ID || s.epoch != log.Epoch() {
		s.index, s.next, s.topic, s.epoch = newIndex(), 0, t.ID, log.Epoch()
	}
	// A new leader's high watermark can be behind acknowledged letters. OffsetOf fails until it has caught up.
	end, err := log.OffsetOf(kafka.TimestampLatest)
	for s.next = max(s.next, log.LogStart()); err == nil && s.next < end; {
		err = s.read(ctx, log, end)
	}
	if err != nil {
		return err
	}
	return f(log)
}

// read replays the next batches, which begin before the offset end.
func (s *Store) read(ctx context.Context, log *replica.LeaderLog, end int64) error {
	if ctx.Err() != nil {
		return kafka.RequestTimedOut.Errorf("the leader is still reading %s", kafka.DeadLettersTopic)
	}
	slice, err := log.FetchBlocking(ctx, s.next, readBytes)
	if err != nil {
		return err
	}
	if slice.Range == nil { // compaction has left no record
		s.next = end
		return nil
	}
	defer slice.Range.Release()
	bytes := make([]byte, slice.Range.Len())
	_, err = slice.Range.ReadAt(bytes, 0)
	for err == nil && len(bytes) > 0 {
		bytes, err = s.replay(bytes)
	}
	if err != nil {
		return fmt.Errorf("read %s at offset %d: %w", kafka.DeadLettersTopic, s.next, err)
	}
	return nil
}

// replay applies the first of some batches, and returns the others.
func (s *Store) replay(batches []byte) ([]byte, error) {
	h, rest, err := record.SplitChecked(batches)
	if err != nil {
		return nil, err
	}
	for r, err := range record.RecordsOf(batches[:h.Length], nil) {
		if err != nil {
			return nil, err
		}
		s.index.replay(&r)
	}
	s.next = h.LastOffset() + 1
	return rest, nil
}

// write appends records, and waits until they are committed.
func write(ctx context.Context, log *replica.LeaderLog, changes []change) error {
	maxBytes, nowMs := log.MaxBatchBytes()/2, time.Now().UnixMilli()
	for len(changes) > 0 {
		b := record.NewBuilder(record.NewBuilderOptions())
		for ; len(changes) > 0 && (b.Count() == 0 || b.Len() < maxBytes); changes = changes[1:] {
			r, err := changes[0].encode(nowMs)
			if err != nil {
				return err
			}
			b.Append(r)
		}
		committed := make(chan error, 1)
		_, err := log.Append(b.Build(nil), func(err error) { committed <- err })
		if err == nil {
			select {
			case err = <-committed:
			case <-ctx.Done():
				err = kafka.RequestTimedOut.Errorf("%s has not committed the records in time", kafka.DeadLettersTopic)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
