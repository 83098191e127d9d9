package live

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/unpack"
)

// Opener returns a client with these options after its own.
type Opener func(more ...kgo.Opt) (*kgo.Client, error)

// ConsumerConfig configures a consumer. Each function may be nil.
type ConsumerConfig struct {
	// Group stores the offsets of a consumer that assigns its partitions itself; "" for none. A group member uses the group of its client.
	Group string
	// Policy configures the consumer's behaviour. If its Reset is zero, auto.offset.reset comes from the options of the member's client.
	Policy cursor.Policy

	// Assigned gets the partitions that a rebalance adds, before anything is looked up for them. None of them is the owner's already.
	Assigned func(partitions []cursor.Partition)
	// Revoked gets the partitions that a rebalance takes, which may be none. Unless they are lost, the owner can still finish and
	// commit their records.
	Revoked func(partitions []cursor.Partition, lost bool)
	// Prepare gets partitions before their first lookup, and again if that fails.
	Prepare func(ctx context.Context, partitions []cursor.Partition) Prepared
	// Inherit gets the metadata of the group's offset in a partition before its first record.
	Inherit func(p cursor.Partition, metadata string)
	// Metadata returns the metadata for a commit.
	Metadata func(p cursor.Partition) string
	// CommitFailed gets the errors of automatic commits.
	CommitFailed func(error)
	// Discover returns the topics for Follow. It is called at the start, and then at the interval of metadata.max.age.ms.
	Discover func(ctx context.Context, client *kgo.Client) ([]string, error)
}

// Prepared is what an owner remembers of partitions from earlier processes.
type Prepared struct {
	Young map[cursor.Partition]bool // they are read from their start if the group has no offset
	Err   error                     // partitions without an offset wait until it is nil
	// Begun gets those of the partitions for which the group has an offset, once their starts are committed. It may be nil.
	Begun func(ctx context.Context, stored []cursor.Partition)
}

// Consumer reads partitions from positions that it owns, and commits them. A [cursor.Table] decides; this type sends the requests.
//
//	member.go    a client that joins the group, and fetches nothing
//	fetcher.go   a client without a group, which fetches from exact offsets and never resets them
//	poll.go      on the owner's goroutine: from the fetcher to the owner
//	attend.go    on a goroutine of its own: lookups, the watch of the topics, automatic commits
//
// One goroutine at a time calls Open, Join, Leave, Close, Poll and Wait. Any may call the other methods.
type Consumer struct {
	config ConsumerConfig

	fetcher    atomic.Pointer[fetcher]
	member     atomic.Pointer[kgo.Client] // nil without a membership
	membership Membership
	stop       func()        // ends attend, and waits for it; nil while it does not run
	nudge      chan struct{} // has a token when attend should look at the table

	// These channels are locks, which have a token while they are held. Unlike with a mutex, waiting for them can be cancelled by a context.
	gate       chan struct{} // by a revocation, or by the owner while it works on the batches of a poll
	placing    chan struct{} // by a round of lookups; guards begun
	committing chan struct{} // by a commit, which keeps commits in order
	entered    atomic.Bool   // the owner holds the gate
	begun      []func(context.Context)

	mu        sync.Mutex // guards what follows; it is held neither during a request nor during a call of the owner
	table     *cursor.Table
	group     string
	waiting   []fetched         // in the order of their fetches
	notices   []Notice          // in addition to those of the table
	errors    []kgo.FetchError  // for the next poll; at most one for each topic
	reported  map[string]string // the last error of each topic that had a notice
	interrupt func()            // ends the wait of a poll
	watchAt   time.Time
}

// NewConsumer returns a consumer without clients. Open or Join follows.
func NewConsumer(config ConsumerConfig) *Consumer {
	return &Consumer{config: config, table: cursor.New(config.Policy), group: config.Group, reported: map[string]string{},
		interrupt: func() {}, nudge: make(chan struct{}, 1),
		gate: make(chan struct{}, 1), placing: make(chan struct{}, 1), committing: make(chan struct{}, 1)}
}

// Open opens the client that fetches. Its options have no group and no topics. Assign, Follow or Join may follow.
func (c *Consumer) Open(open Opener) error {
	client, err := open(append(fetcherOptions(), kgo.WithHooks(onRefusedLogin(c.loginRefused)))...)
	if err != nil {
		return err
	}
	c.fetcher.Store(newFetcher(client))
	c.launch()
	return nil
}

// Close leaves the group, and closes the clients. It commits only with cursor.Automatic.
func (c *Consumer) Close() {
	c.Release()
	c.halt()
	c.closeMember()
	if f := c.fetcher.Load(); f != nil {
		f.client.Close()
	}
}

// Client returns a client for other requests. That of a member is replaced with a topic, so the caller does not keep it.
func (c *Consumer) Client() *kgo.Client {
	if member := c.member.Load(); member != nil {
		return member
	}
	return c.fetcher.Load().client
}

// update runs f with the mutex, and wakes those that wait for a change of the table.
func (c *Consumer) update(f func(t *cursor.Table)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.table.Version()
	f(c.table)
	if c.table.Version() != before {
		c.interrupt()
		signal(c.nudge)
	}
}

// Assign sets the partitions of a consumer without a membership. Those that it had keep their positions. The others begin at these
// offsets, at the group's, or where the policy says.
func (c *Consumer) Assign(partitions []cursor.Partition, from map[cursor.Partition]int64) {
	c.update(func(t *cursor.Table) {
		t.Assign(partitions)
		for p, offset := range from {
			t.Seek(p, offset)
		}
		t.Accept()
	})
}

// Follow makes a consumer without a membership read all partitions of these topics, also those that are added.
func (c *Consumer) Follow(topics ...string) {
	c.update(func(t *cursor.Table) {
		t.Follow(topics)
		c.watchAt = time.Time{}
	})
}

// Expect tells the consumer what its owner has found of a topic before Assign, so that it notices a change since then.
func (c *Consumer) Expect(name string, found cursor.Topic) {
	c.update(func(t *cursor.Table) {
		t.Track(name)
		t.Described(time.Now(), t.Version(), cursor.Topics{name: found})
	})
}

// Assigned returns the partitions, in order.
func (c *Consumer) Assigned() (partitions []cursor.Partition) {
	c.update(func(t *cursor.Table) { partitions = t.Assigned() })
	return partitions
}

// Cursor is that of the table.
func (c *Consumer) Cursor(p cursor.Partition) (cursor.Cursor, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.table.Cursor(p)
}

// Policy returns the policy, with the Reset of a member's client.
func (c *Consumer) Policy() cursor.Policy {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.table.Policy
}

// SetPolicy is for an owner that learns its policy in Open. It comes before the consumer has partitions or a membership.
func (c *Consumer) SetPolicy(policy cursor.Policy) {
	c.update(func(t *cursor.Table) { t.Policy = policy })
}

// Holds is that of the table.
func (c *Consumer) Holds(lease cursor.Lease) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.table.Holds(lease)
}

// Seek moves partitions to offsets of whichever topics have their names. If one is not assigned, it moves none and returns that one.
func (c *Consumer) Seek(to map[cursor.Partition]int64) (unassigned *cursor.Partition) {
	c.update(func(t *cursor.Table) {
		for p := range to {
			if _, assigned := t.Cursor(p); !assigned {
				unassigned = &p
				return
			}
		}
		for p, offset := range to {
			t.Seek(p, offset)
		}
	})
	return unassigned
}

// Rewind is that of the table.
func (c *Consumer) Rewind(p cursor.Partition, offset int64) {
	c.update(func(t *cursor.Table) { t.Rewind(p, offset) })
}

// PutBack is that of the table.
func (c *Consumer) PutBack(before cursor.Cursor) {
	c.update(func(t *cursor.Table) { t.PutBack(before) })
}

// Reload is that of the table.
func (c *Consumer) Reload(p cursor.Partition) { c.update(func(t *cursor.Table) { t.Reload(p) }) }

// Pause is that of the table.
func (c *Consumer) Pause(p cursor.Partition, paused bool) {
	c.update(func(t *cursor.Table) { t.Pause(p, paused) })
}

// StuckAt returns the batch at which a partition is stuck, or nil.
func (c *Consumer) StuckAt(p cursor.Partition) *unpack.Oversized {
	if at, _ := c.Cursor(p); at.State == cursor.Stuck {
		return unpack.OversizedOf(p.Topic, p.Partition, at.Err)
	}
	return nil
}

// Pass moves a partition behind the batch at which it is stuck.
func (c *Consumer) Pass(batch *unpack.Oversized) (lease cursor.Lease, passed bool) {
	c.update(func(t *cursor.Table) {
		p := cursor.Partition{Topic: batch.Topic, Partition: batch.Partition}
		lease, passed = t.Pass(p, cursor.Position{Offset: batch.NextOffset, Epoch: batch.Epoch})
	})
	return lease, passed
}

// Finish is that of the table.
func (c *Consumer) Finish(lease cursor.Lease, at cursor.Position) {
	c.update(func(t *cursor.Table) { t.Finish(lease, at) })
}

// FinishAll is that of the table.
func (c *Consumer) FinishAll(scope cursor.Scope) {
	c.update(func(t *cursor.Table) { t.FinishAll(scope) })
}

// fail keeps an error for the next poll, and gives a notice if it is new for its topic. The mutex is held.
func (c *Consumer) fail(e kgo.FetchError) {
	c.errors = slices.DeleteFunc(c.errors, func(old kgo.FetchError) bool { return old.Topic == e.Topic })
	c.errors = append(c.errors, e)
	c.report(e.Topic, e)
	c.interrupt()
}

// report gives a notice of an error, unless it is the last one under this key. The mutex is held.
func (c *Consumer) report(key string, e kgo.FetchError) {
	if text := e.Err.Error(); c.reported[key] != text {
		c.reported[key] = text
		c.notices = append(c.notices, Notice{Kind: Failing, Topic: e.Topic, Partition: e.Partition, Err: e.Err})
		c.notices = c.notices[max(len(c.notices)-maxNotices, 0):]
	}
}

const (
	// maxNotices bounds the notices of errors that wait for an owner that does not poll.
	maxNotices = 100
	// loginKey stands for a refused login among the names of topics, which have no spaces.
	loginKey = "refused login"
)

// loginRefused leaves one notice for all refusals until records arrive again.
func (c *Consumer) loginRefused(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reported[loginKey] == "" {
		c.report(loginKey, kgo.FetchError{Partition: -1, Err: err})
		c.interrupt()
	}
}

// acquire takes a token, unless ctx ends first. A free token is taken also after that.
func acquire(ctx context.Context, token chan struct{}) error {
	select {
	case token <- struct{}{}:
		return nil
	default:
	}
	select {
	case token <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// WithReset returns a policy with auto.offset.reset as kgo has it. An offset that the setting cannot name counts as earliest.
func WithReset(policy cursor.Policy, reset kgo.Offset) cursor.Policy {
	switch at := reset.EpochOffset().Offset; reset {
	case kgo.NewOffset().AtEnd():
		policy.Reset = cursor.Latest
	case kgo.NewOffset().AfterMilli(at):
		policy.Reset, policy.Since = cursor.ByTime, time.UnixMilli(max(at, 0))
	case kgo.NoResetOffset(), kgo.NoResetOffset().At(at), kgo.NewOffset().AtCommitted():
		policy.Reset = cursor.None
	default:
		policy.Reset = cursor.Earliest
	}
	return policy
}

// ReadsCommitted reports whether a consumer has isolation.level=read_committed.
func ReadsCommitted(consumer *kgo.Client) bool {
	level, _ := consumer.OptValue(kgo.FetchIsolationLevel).(int8)
	return level != 0
}
