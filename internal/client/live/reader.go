package live

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Offsets are the offsets at which partitions begin to be read.
type Offsets = map[string]map[int32]kgo.Offset

// ReaderConfig configures a reader.
type ReaderConfig struct {
	// Open returns a consumer that reads whole topics, gets partitions by Assign, or is a member. The reader calls Open again for a
	// member of a share group whose topic was replaced, after it has closed the last client.
	Open Opener
	Mode Mode
}

// Mode says what a reader does when another topic gets the name of one of its topics.
type Mode uint8

// The modes of a reader.
const (
	Following Mode = iota // it reads the new topic from its start; not for a member
	Staying               // it reads nothing of the new topic, since the owner's state was built from the old one
	Sharing               // it is a member of a share group, and joins again
)

// Polled is the result of a poll. Its owner handles the notices, then the records, then the errors: the client has moved past the
// records, whatever else has happened.
type Polled struct {
	Notices []Notice
	Fetches kgo.Fetches      // without errors, and with the markers of transactions
	Errors  []kgo.FetchError // without that of the poll's context; they come again as long as they last, while their notice comes once
	// Leaderless are the errors of partitions without a leader, also of those that others read. The client goes on by itself, so
	// they are only for a status.
	Leaderless []kgo.FetchError
}

// Reader reads topics, and leaves the positions to kgo. One goroutine at a time calls Poll, Renew and Close; any may call the
// other methods.
type Reader struct {
	config ReaderConfig
	client atomic.Pointer[kgo.Client]
	pause  time.Duration // before the next poll
	resume time.Time     // when that pause ends

	stop    context.CancelFunc
	stopped chan struct{} // the watch has ended
	nudge   chan struct{} // has a token when the watch should look at once

	mu        sync.Mutex
	inlets    map[string]*inlet
	notices   []Notice           // for the next poll
	interrupt context.CancelFunc // of the poll under way
	reported  map[string]string  // the last error of each topic
	refused   []kadm.TopicID     // by the coordinator, in its last response about offsets
}

// inlet is a reader's state for one topic.
type inlet struct {
	id         kadm.TopicID    // under which kgo fetches; zero: not known yet
	partitions int32           // 0: not known yet
	next       map[int32]int64 // the offsets that come next, where they are known
	assigned   []int32         // by Assign
	whole      bool            // Follow: partitions that are added are assigned, too
	grown      bool            // the watch found more partitions when it last looked
	fate       fate
	successor  *Topic         // has the name now
	dropped    bool           // kgo got no offsets for partitions of this member; it keeps them, and never reads them
	refused    []kadm.TopicID // of the response that made kgo drop them
}

// fate is how far a reader is with a topic that was deleted.
type fate uint8

const (
	present   fate = iota
	unknown        // brokers do not know the id
	announced      // the owner knows of the successor, so the next poll begins it
)

// NewReader opens a reader.
func NewReader(config ReaderConfig) (*Reader, error) {
	r := &Reader{config: config, inlets: map[string]*inlet{}, reported: map[string]string{},
		stopped: make(chan struct{}), nudge: make(chan struct{}, 1)}
	if err := r.open(); err != nil {
		return nil, err
	}
	if config.Mode == Sharing { // kgo has no ids in the fetches of a share group, so the watch learns them at once
		for _, topic := range r.Client().GetConsumeTopics() {
			r.inlet(topic)
		}
		signal(r.nudge)
	}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	go r.watch(ctx)
	return r, nil
}

func (r *Reader) open() error {
	// Without the retriable errors, kgo hides for many seconds that a topic was replaced.
	more := []kgo.Opt{kgo.WithHooks(opened{r}, onRefusedLogin(r.loginRefused)), kgo.KeepRetryableFetchErrors()}
	if r.config.Mode != Sharing {
		// kgo takes the leader epoch of its position from the last record that it keeps. If it dropped the markers, it could pass a change
		// of leader with the old epoch, and later report a truncation that never was.
		more = append(more, kgo.KeepControlRecords(), kgo.AdjustFetchOffsetsFn(r.adjust), kgo.OnOffsetsFetched(r.offsetsFetched))
	}
	client, err := r.config.Open(more...)
	if err == nil {
		r.client.Store(client)
	}
	return err
}

// opened makes a new client known before the callbacks of its group run.
type opened struct{ *Reader }

func (o opened) OnNewClient(client *kgo.Client) { o.client.Store(client) }

// Client returns the client, for commits and other requests. A poll may replace it, so the caller does not keep it.
func (r *Reader) Client() *kgo.Client { return r.client.Load() }

// Close leaves the group, and closes the client.
func (r *Reader) Close() {
	r.stop()
	<-r.stopped
	closeClient(r.Client())
}

// isMember reports whether the client is in a group of any kind.
func (r *Reader) isMember() bool {
	return r.config.Mode == Sharing || r.Client().OptValue(kgo.ConsumerGroup) != ""
}

// inlet returns the state of a topic. The mutex is held.
func (r *Reader) inlet(topic string) *inlet {
	in := r.inlets[topic]
	if in == nil {
		in = &inlet{next: map[int32]int64{}}
		r.inlets[topic] = in
	}
	return in
}

// begin notes where a partition is read from. A negative offset stands for the start or the end.
func (in *inlet) begin(partition int32, offset int64) {
	if in.next[partition] = offset; offset < 0 {
		delete(in.next, partition)
	}
}

// Assign adds partitions to a reader without a group.
func (r *Reader) Assign(from Offsets) {
	r.mu.Lock()
	for topic, partitions := range from {
		in := r.inlet(topic)
		for p, at := range partitions {
			in.assigned = append(in.assigned, p)
			in.begin(p, at.EpochOffset().Offset)
		}
	}
	r.mu.Unlock()
	r.Client().AddConsumePartitions(from)
}

// Renew drops what a reader without a group knows of some topics, and assigns their partitions. It is for a Staying owner that has
// found a topic replaced.
func (r *Reader) Renew(from Offsets) {
	r.mu.Lock()
	for topic := range from {
		delete(r.inlets, topic)
		delete(r.reported, topic)
	}
	r.notices = slices.DeleteFunc(r.notices, func(n Notice) bool { return from[n.Topic] != nil })
	r.mu.Unlock()
	r.pause, r.resume = 0, time.Time{}
	r.Client().PurgeTopicsFromClient(slices.Collect(maps.Keys(from))...)
	r.Assign(from)
}

// Follow makes a reader without a group read the partitions that a topic gets beyond those it has now, each from its start.
func (r *Reader) Follow(topic string, partitions int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	in := r.inlet(topic)
	in.whole, in.partitions = true, partitions
}

// offsetsFetched notes the ids that the coordinator refuses, for adjust. kgo may have forgotten their names.
func (r *Reader) offsetsFetched(_ context.Context, _ *kgo.Client, resp *kmsg.OffsetFetchResponse) error {
	refused := func(p kmsg.OffsetFetchResponseGroupTopicPartition) bool {
		return p.ErrorCode == kerr.UnknownTopicID.Code || p.ErrorCode == kerr.TopicAuthorizationFailed.Code
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused = nil
	for _, group := range resp.Groups {
		for _, t := range group.Topics {
			if t.TopicID != [16]byte{} && slices.ContainsFunc(t.Partitions, refused) {
				r.refused = append(r.refused, t.TopicID)
			}
		}
	}
	return nil
}

// adjust sees the offsets at which a member of a group begins.
func (r *Reader) adjust(_ context.Context, from Offsets) (Offsets, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for topic, partitions := range from {
		in := r.inlet(topic)
		if len(partitions) == 0 { // the coordinator has refused them
			in.dropped, in.refused = true, r.refused
			signal(r.nudge)
		}
		for p, at := range partitions {
			in.begin(p, at.EpochOffset().Offset)
		}
	}
	return from, nil
}

// Poll waits for up to maxRecords records, or for all that are fetched if maxRecords is 0. It may return nothing before ctx has ended.
//
// After a notice of the kind Replaced, the owner drops what it keeps by offsets of that topic, and commits none of them. The next poll
// begins the new topic; a member of a share group leaves and joins again for that.
func (r *Reader) Poll(ctx context.Context, maxRecords int) (p Polled) {
	if err := r.beginReplaced(); err != nil {
		r.pause = longer(r.pause)
		retry.Sleep(ctx, r.pause)
		return Polled{Errors: []kgo.FetchError{{Partition: -1, Err: err}}}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.mu.Lock()
	r.interrupt = cancel
	if len(r.notices) > 0 {
		cancel()
	}
	r.mu.Unlock()
	if left := time.Until(r.resume); left > 0 {
		retry.Sleep(ctx, left)
	}
	fetches := r.Client().PollRecords(ctx, maxRecords) // also after ctx has ended: with BlockRebalanceOnPoll, each poll blocks rebalances

	r.mu.Lock()
	r.interrupt = nil
	p.Fetches = fetches
	for _, fetch := range fetches {
		for i := range fetch.Topics {
			r.inspect(ctx, &fetch.Topics[i], &p)
		}
	}
	p.Notices, r.notices = append(p.Notices, r.notices...), nil
	added := r.apply(&p)
	r.mu.Unlock()
	failed := len(p.Errors) > 0
	p.Errors = slices.DeleteFunc(p.Errors, routine)
	if len(added) > 0 {
		r.Assign(added)
	}
	switch {
	case p.Fetches.NumRecords() > 0:
		r.pause = 0
	case failed:
		r.pause = longer(r.pause)
		r.resume = time.Now().Add(r.pause)
	}
	return p
}

// routine reports whether an error is one of a change of leader, after which kgo continues by itself. The owner does not get it.
func routine(e kgo.FetchError) bool {
	code, _ := errors.AsType[*kerr.Error](e.Err)
	return e.Topic != "" && code != nil && code.Retriable &&
		code != kerr.UnknownTopicID && code != kerr.CorruptMessage && code != kerr.KafkaStorageError
}

// inspect follows the positions in a fetched topic, and moves its errors out of it. The mutex is held.
func (r *Reader) inspect(ctx context.Context, t *kgo.FetchTopic, p *Polled) {
	in := r.inlet(t.Topic)
	if id := kadm.TopicID(t.TopicID); id != (kadm.TopicID{}) && id != in.id {
		if cursor.Differ(id, in.id) { // kgo forgets a deleted topic that a pattern matched, and has found the new one by itself
			p.Notices = append(p.Notices, Notice{Kind: Replaced, Topic: t.Topic})
			in.partitions, in.successor = 0, nil
		}
		in.id, in.fate = id, present
	}
	for i := range t.Partitions {
		part := &t.Partitions[i]
		if n := len(part.Records); n > 0 {
			if next, known := in.next[part.Partition]; known {
				if notice, skipped := Skip(t.Topic, next, *part); skipped {
					p.Notices = append(p.Notices, notice)
				}
			}
			if r.config.Mode != Sharing { // a member of a share group gets only some of the records
				in.next[part.Partition] = part.Records[n-1].Offset + 1
			}
			in.fate = present
			delete(r.reported, loginKey)
			if part.Err == nil {
				delete(r.reported, t.Topic)
				delete(r.reported, "")
			}
		}
		err := part.Err
		if part.Err = nil; err == nil || ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			continue
		}
		err = unpack.Cause(r.Client(), err)
		failure := kgo.FetchError{Topic: t.Topic, Partition: part.Partition, Err: err}
		p.Errors = append(p.Errors, failure)
		if errors.Is(err, kerr.LeaderNotAvailable) || errors.Is(err, kerr.ListenerNotFound) {
			p.Leaderless = append(p.Leaderless, failure)
		}
		// When kgo asks for offsets again, it leaves out a topic that was denied, so adjust misses it. The error that kgo then makes up
		// has neither the id nor the high watermark of a broker's response.
		madeUp := t.TopicID == [16]byte{} && part.HighWatermark == 0 && part.Partition >= 0
		if r.isMember() && r.config.Mode != Sharing && madeUp && errors.Is(err, kerr.TopicAuthorizationFailed) {
			in.dropped = true
		}
		if errors.Is(err, kerr.UnknownTopicID) {
			in.fate = max(in.fate, unknown)
			if in.successor == nil {
				signal(r.nudge)
			}
		}
		if text := err.Error(); r.reported[t.Topic] != text && !routine(failure) {
			r.reported[t.Topic] = text
			p.Notices = append(p.Notices, Notice{Kind: Failing, Topic: t.Topic, Partition: part.Partition, Err: err})
		}
	}
}
