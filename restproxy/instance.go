package restproxy

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/front"
	"github.com/millrace-io/millrace/internal/work"
)

const (
	// fetchMost bounds what a consumer instance fetches ahead from a broker, before it is decompressed.
	fetchMost = 2 << 20
	// pollMost is how many records an instance takes from its client at once.
	pollMost = 500
	// quiet is how long a request that has records waits for more.
	quiet = 50 * time.Millisecond
	// commitInterval is Kafka's auto.commit.interval.ms.
	commitInterval = 5 * time.Second
	// closeTimeout bounds the last commit of an instance.
	closeTimeout = 5 * time.Second
)

// patterns are those of all subscriptions. They last, so they share no memory with the requests of a broker.
var patterns = work.NewPatterns()

// member names a consumer instance.
type member struct{ group, name string }

// spot is a partition of a topic.
type spot struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func compareSpots(a, b spot) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// instance is a consumer that a client uses over HTTP. It has a Kafka client while it is subscribed or assigned, as those two need
// different ones.
type instance struct {
	member
	proxy  *Proxy
	format format
	reset  kgo.Offset
	auto   bool // commit what the client has come back after
	wait   time.Duration
	least  int

	marked  time.Time // when mark committed last
	skipped bool      // since then, the client has gone on behind a batch; guarded by work
	checkAt time.Time // when checkSeeks is due; zero: never; guarded by work

	idle  *time.Timer
	users int // requests under way; guarded by Proxy.mu

	work    sync.Mutex // held by the request that uses the client
	removed bool       // no request may make a client again; guarded by work
	release func()     // returns the memory of the pattern; nil without a subscription; guarded by work

	mu       sync.Mutex // guards what follows; callbacks of the client take it, so it is held for moments only
	reader   *live.Reader
	manual   bool // partitions were assigned by the client
	topics   []string
	assigned map[spot]bool
	pending  []*kgo.Record              // fetched, but not handed out
	next     map[spot]kgo.EpochOffset   // behind the last record that was handed out
	began    map[spot]int64             // where auto.offset.reset=latest has begun, until the instance commits an offset
	sought   map[spot]bool              // by a member, with no records since
	stopped  map[spot]*client.Oversized // the next batch of these partitions is one that the client does not unpack; skip goes on behind it
}

func newInstance(p *Proxy, m member) *instance {
	i := &instance{member: m, proxy: p}
	i.clear()
	return i
}

// clear forgets the subscription. The caller has the lock, or has just made the instance.
func (i *instance) clear() {
	i.reader, i.manual, i.topics, i.pending = nil, false, []string{}, nil
	i.assigned, i.next, i.stopped = make(map[spot]bool), make(map[spot]kgo.EpochOffset), make(map[spot]*client.Oversized)
	i.began, i.sought = make(map[spot]int64), make(map[spot]bool)
}

// join makes a client with options of its own.
func (i *instance) join(options ...kgo.Opt) (*live.Reader, error) {
	all := append([]kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond)}, i.proxy.cfg.Kafka...)
	all = append(all, kgo.FetchMaxWait(500*time.Millisecond), kgo.Balancers(kgo.RangeBalancer()))
	all = append(all, i.proxy.cfg.Consumer...)
	all = append(all, kgo.FetchMaxBytes(fetchMost), kgo.FetchMaxPartitionBytes(fetchMost/2), kgo.ConsumeResetOffset(i.reset))
	return live.NewReader(live.ReaderConfig{Commits: func() bool { return i.auto }, Placed: i.placed,
		Open: func(more ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(slices.Concat(all, options, more)...) }})
}

var errMixed = illegalState("Subscription to topics, partitions and pattern are mutually exclusive")

// subscribe joins the group for topics, or for those that a pattern matches.
func (i *instance) subscribe(topics []string, pattern string) error {
	i.work.Lock()
	defer i.work.Unlock()
	if i.removed {
		return noInstance()
	}
	if i.manual {
		return errMixed
	}
	options := []kgo.Opt{kgo.ConsumerGroup(i.group), kgo.ConsumeTopics(topics...),
		kgo.AutoCommitMarks(), // of which an instance that does not commit by itself makes none
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, gained map[string][]int32) { i.gain(gained) }),
		kgo.OnPartitionsRevoked(func(ctx context.Context, c *kgo.Client, lost map[string][]int32) {
			if err := c.CommitMarkedOffsets(ctx); err != nil {
				i.proxy.cfg.Log.Info("a consumer instance could not commit before it lost partitions", "group", i.group, "instance", i.name, "err", err)
			}
			i.lose(lost)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, lost map[string][]int32) { i.lose(lost) }),
	}
	release := func() {}
	if pattern != "" {
		pattern = "^(?:" + pattern + ")$" // Java matches whole names
		var err error
		if _, release, err = patterns.Compile(pattern); errors.Is(err, work.ErrBusy) {
			return errBusy.with("topic_pattern: %v", err)
		} else if err != nil {
			return errUnprocessable.with("topic_pattern: %v", err)
		}
		options = append(options, kgo.ConsumeTopics(pattern), kgo.ConsumeRegex())
	}
	i.leave(true)
	reader, err := i.join(options...)
	if err != nil {
		release()
		return errConsumerConfig.with("Invalid consumer configuration: %v", err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.reader, i.topics, i.release = reader, topics, release
	return nil
}

func (i *instance) gain(gained map[string][]int32) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for topic, partitions := range gained {
		for _, n := range partitions {
			i.assigned[spot{topic, n}] = true
		}
	}
}

func (i *instance) lose(lost map[string][]int32) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for topic, partitions := range lost {
		for _, n := range partitions {
			i.forget(spot{topic, n})
			delete(i.assigned, spot{topic, n})
		}
	}
}

// forget drops what was read of a partition. The caller has the lock.
func (i *instance) forget(s spot) {
	delete(i.next, s)
	delete(i.began, s)
	delete(i.sought, s)
	i.pending = slices.DeleteFunc(i.pending, func(r *kgo.Record) bool { return r.Topic == s.Topic && r.Partition == s.Partition })
	delete(i.stopped, s)
}

// assign reads partitions without being a member of the group, from where the group is.
func (i *instance) assign(ctx context.Context, partitions []spot) error {
	i.work.Lock()
	defer i.work.Unlock()
	if i.removed {
		return noInstance()
	}
	if i.reader != nil && !i.manual {
		return errMixed
	}
	kept, replaced := i.positions(ctx)
	i.leave(true)
	if len(partitions) == 0 {
		return nil
	}
	committed, err := i.proxy.committed(ctx, i.group)
	if err != nil {
		return err
	}
	from := make(map[string]map[int32]kgo.Offset)
	for _, s := range partitions {
		if from[s.Topic] == nil {
			from[s.Topic] = make(map[int32]kgo.Offset)
		}
		from[s.Topic][s.Partition] = i.reset
		if slices.Contains(replaced, s.Topic) {
			from[s.Topic][s.Partition] = kgo.NewOffset().AtStart()
		}
		if at, known := committed.Lookup(s.Topic, s.Partition); known && at.Err == nil && at.At >= 0 {
			from[s.Topic][s.Partition] = kgo.NewOffset().At(at.At)
		}
	}
	reader, err := i.join(kgo.ConsumerGroup(""))
	if err != nil {
		return errConsumerConfig.with("Invalid consumer configuration: %v", err)
	}
	reader.Identify(ctx, slices.Collect(maps.Keys(from))...)
	began := placeLatest(ctx, reader.Client(), from, kept)
	maps.Copy(began, i.pin(ctx, reader, from))
	reader.Assign(from)
	i.mu.Lock()
	i.reader, i.manual, i.began = reader, true, began
	for _, s := range partitions {
		i.assigned[s] = true
	}
	i.mu.Unlock()
	if i.auto {
		i.commitRead(ctx) // mark tries again
	}
	return nil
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

// leave ends the subscription or assignment. read says whether the client has read what was handed out. The caller has work.
func (i *instance) leave(read bool) {
	if i.reader == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if i.auto && read {
		if err := i.commitRead(ctx); err != nil {
			i.proxy.cfg.Log.Info("a consumer instance could not commit at its end", "group", i.group, "instance", i.name, "err", err)
		}
	}
	i.reader.Close()
	if i.release != nil {
		i.release()
		i.release = nil
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.clear()
}

// close ends an instance that was removed. read is that of leave.
func (i *instance) close(read bool) {
	i.work.Lock()
	defer i.work.Unlock()
	i.removed = true
	i.leave(read)
}

// mark has the client commit what was handed out before, in its own time. The caller has work.
func (i *instance) mark(ctx context.Context) {
	switch {
	case !i.auto:
	case i.skipped: // for the client this offset is committed
		i.skipped = i.commitRead(ctx) != nil
	case i.manual:
		if now := time.Now(); now.Sub(i.marked) > commitInterval {
			i.marked = now
			i.commitRead(ctx) // the next request tries again
		}
	default:
		i.reader.Client().MarkCommitOffsets(i.read())
	}
}

// read returns where the client goes on.
func (i *instance) read() map[string]map[int32]kgo.EpochOffset {
	i.mu.Lock()
	defer i.mu.Unlock()
	all := make(map[string]map[int32]kgo.EpochOffset)
	set := func(s spot, at kgo.EpochOffset) {
		if all[s.Topic] == nil {
			all[s.Topic] = make(map[int32]kgo.EpochOffset)
		}
		all[s.Topic][s.Partition] = at
	}
	for s, at := range i.began {
		set(s, kgo.EpochOffset{Epoch: -1, Offset: at})
	}
	for s, at := range i.next {
		set(s, at)
	}
	return all
}

func (i *instance) commitRead(ctx context.Context) error { return i.commit(ctx, i.read(), nil) }

// commit commits offsets, some with metadata. The caller has work.
func (i *instance) commit(ctx context.Context, offsets map[string]map[int32]kgo.EpochOffset, metadata map[spot]string) (failure error) {
	if len(offsets) == 0 {
		return nil
	}
	defer func() {
		if failure == nil {
			i.settle(offsets)
		}
	}()
	if i.reader == nil || i.manual { // as a consumer that is no member of the group
		all := make(kadm.Offsets)
		for topic, partitions := range offsets {
			for n, at := range partitions {
				all.Add(kadm.Offset{Topic: topic, Partition: n, At: at.Offset, LeaderEpoch: at.Epoch, Metadata: metadata[spot{topic, n}]})
			}
		}
		return i.commitByName(ctx, all)
	}
	ctx = kgo.PreCommitFnContext(ctx, func(r *kmsg.OffsetCommitRequest) error {
		for t := range r.Topics {
			for n := range r.Topics[t].Partitions {
				part := &r.Topics[t].Partitions[n]
				text := metadata[spot{r.Topics[t].Topic, part.Partition}]
				part.Metadata = &text
			}
		}
		return nil
	})
	i.reader.Client().CommitOffsetsSync(ctx, offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, r *kmsg.OffsetCommitResponse, err error) {
		failure = err
		if err != nil {
			return
		}
		for _, t := range r.Topics {
			for _, part := range t.Partitions {
				failure = errors.Join(failure, kerr.ErrorForCode(part.ErrorCode))
			}
		}
	})
	return failure
}

// commitByName commits for a consumer that is no member of the group. Its offsets in a topic that has been replaced are refused,
// as a broker refuses those of a member: the group would skip records of the new topic.
func (i *instance) commitByName(ctx context.Context, offsets kadm.Offsets) error {
	var refused error
	err := faults.Settled(ctx, func() error {
		if i.reader != nil {
			outdated, err := i.reader.Outdated(ctx, slices.Collect(maps.Keys(offsets))...)
			if err != nil {
				return err
			}
			for _, topic := range outdated {
				delete(offsets, topic)
				refused = fmt.Errorf("topic %s was deleted and created again: %w", topic, kerr.UnknownTopicID)
			}
		}
		if len(offsets) == 0 {
			return nil
		}
		return i.proxy.admin.CommitAllOffsets(ctx, i.group, offsets)
	})
	return cmp.Or(err, refused)
}

// seek has partitions go on elsewhere. The caller has work.
func (i *instance) seek(to map[spot]int64) error {
	if len(to) == 0 {
		return nil
	}
	i.mu.Lock()
	offsets := make(map[string]map[int32]kgo.EpochOffset)
	for s, at := range to {
		if !i.assigned[s] {
			i.mu.Unlock()
			return illegalState("No current assignment for partition %s-%d", s.Topic, s.Partition)
		}
		if offsets[s.Topic] == nil {
			offsets[s.Topic] = make(map[int32]kgo.EpochOffset)
		}
		offsets[s.Topic][s.Partition] = kgo.EpochOffset{Epoch: -1, Offset: at}
	}
	for s, at := range to {
		i.forget(s) // what was fetched from the old place
		if i.next[s] = (kgo.EpochOffset{Epoch: -1, Offset: at}); !i.manual {
			i.sought[s], i.checkAt = true, time.Now().Add(seekTime)
		}
	}
	i.mu.Unlock()
	i.reader.Client().MarkCommitOffsets(offsets) // SetOffsets passes over partitions of which nothing is known yet
	i.reader.SetOffsets(offsets)
	return nil
}

// answered is a record as the answer has it.
type answered struct {
	Topic     string `json:"topic"`
	Key       any    `json:"key"`
	Value     any    `json:"value"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// length returns at least the length of its JSON.
func (a *answered) length() int64 {
	const frame = 100 // the names, the partition and the offset
	n := frame + len(a.Topic)
	for _, part := range []any{a.Key, a.Value} {
		switch part := part.(type) {
		case []byte:
			n += base64.StdEncoding.EncodedLen(len(part))
		case json.RawMessage:
			n += len(part)
		}
	}
	return int64(n)
}

// take returns the next records, with up to most bytes of keys and values. Where the client gave no bound of its own there is always one.
func (i *instance) take(ctx context.Context, wait time.Duration, most int64, bounded bool) ([]answered, error) {
	i.work.Lock()
	defer i.work.Unlock()
	if i.reader == nil {
		return nil, illegalState("Consumer is not subscribed to any topics or assigned any partitions")
	}
	i.mark(ctx)
	out, size, length := []answered{}, int64(0), int64(0)
	until, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		if len(out) == 0 {
			if err := i.skip(); err != nil {
				return nil, err
			}
		}
		full, err := i.hand(ctx, &out, &size, &length, most, bounded)
		if err != nil && len(out) == 0 {
			return nil, err
		}
		if full || err != nil || i.least > 0 && size > int64(i.least) || until.Err() != nil {
			return out, nil
		}
		poll, done := until, context.CancelFunc(func() {})
		if len(out) > 0 && i.least == 0 {
			poll, done = context.WithTimeout(until, quiet)
		}
		polled := i.reader.Poll(poll, pollMost)
		stopped := poll.Err() != nil
		done()
		skips := i.keep(polled)
		i.pinReplaced(ctx, polled.Notices)
		i.seekAgain(polled.Fetches)
		i.checkSeeks(ctx)
		if polled.Fetches.NumRecords() > 0 { // an error that lasts comes again
			continue
		}
		if err := fetchError(polled.Errors, i.reset != kgo.NoResetOffset()); err != nil && len(out) == 0 {
			return nil, err
		}
		if stopped && !skips || skips && len(out) > 0 { // an error is for the next request
			return out, nil
		}
	}
}

// keep takes over the result of a poll. It reports whether a partition waits before a batch that the client does not unpack.
func (i *instance) keep(polled live.Polled) (skips bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, n := range polled.Notices {
		i.proxy.cfg.Log.Warn(n.String(), "group", i.group, "instance", i.name)
		for s := range i.assigned {
			if n.Kind == live.Replaced && s.Topic == n.Topic {
				i.forget(s)
			}
		}
	}
	i.pending = append(i.pending, polled.Fetches.Records()...)
	for _, e := range polled.Errors {
		if batch := client.OversizedOf(e.Topic, e.Partition, e.Err); batch != nil {
			i.stopped[spot{e.Topic, e.Partition}] = batch
		}
	}
	return len(i.stopped) > 0
}

// skip lets the client go on behind a batch that it did not unpack, and returns the error for the request. Records before the batch are handed out first.
func (i *instance) skip() error {
	i.mu.Lock()
	var batch *client.Oversized
	for s, b := range i.stopped {
		if !slices.ContainsFunc(i.pending, func(r *kgo.Record) bool { return spot{r.Topic, r.Partition} == s }) {
			batch = b
			delete(i.stopped, s)
			i.next[s] = kgo.EpochOffset{Epoch: b.Epoch, Offset: b.NextOffset}
			break
		}
	}
	i.mu.Unlock()
	if batch == nil {
		return nil
	}
	client.Skip(i.reader.Client(), batch)
	i.skipped = true
	return errDeserialize.with("Error deserializing: %v. The consumer goes on at offset %d.", batch, batch.NextOffset)
}

// hand moves pending records into an answer. It reports whether the next one does not fit.
// size counts the bytes of keys and values, and length those of their JSON, which a schema can make thousands of times as many.
func (i *instance) hand(ctx context.Context, out *[]answered, size, length *int64, most int64,
	bounded bool) (full bool, err error) {
	for {
		i.mu.Lock()
		if len(i.pending) == 0 {
			i.mu.Unlock()
			return false, nil
		}
		r := i.pending[0]
		i.mu.Unlock()
		n := int64(len(r.Key) + len(r.Value))
		if *size+n >= most && (bounded || len(*out) > 0) {
			return true, nil
		}
		a := answered{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
		if a.Key, err = i.decode(ctx, r.Key); err == nil {
			a.Value, err = i.decode(ctx, r.Value)
		}
		if err != nil { // it stays the next one: the client may seek behind it
			return false, errDeserialize.with("Error deserializing the record at offset %d of partition %s-%d as %s: %v", r.Offset, r.Topic, r.Partition, i.format, err)
		}
		grown := *length + a.length()
		if len(*out) > 0 && grown/2 > i.proxy.cfg.Limits.Answer {
			return true, nil
		}
		if !front.Reserve(ctx, grown) { // before the position moves, or a refused answer would lose its records
			return false, errBusy.with("The proxy has no memory for the record at offset %d of partition %s-%d; try again soon.",
				r.Offset, r.Topic, r.Partition)
		}
		i.mu.Lock()
		if len(i.pending) > 0 && i.pending[0] == r { // its partition was not lost meanwhile
			i.pending[0] = nil // it holds the memory of its whole batch
			i.pending = i.pending[1:]
			i.next[spot{r.Topic, r.Partition}] = kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset + 1}
			*out, *size, *length = append(*out, a), *size+n, grown
		}
		i.mu.Unlock()
	}
}

func (i *instance) decode(ctx context.Context, data []byte) (any, error) {
	switch {
	case data == nil:
		return nil, nil
	case i.format == binary:
		return data, nil // which encoding/json writes as base64
	case i.format == plainJSON:
		return rawJSON(data)
	case i.proxy.schemas == nil:
		return nil, noRegistry()
	}
	decoded, err := i.proxy.schemas.serde.DecodeJava(ctx, data)
	if err != nil {
		return nil, err
	}
	return rawJSON(decoded)
}

// fetchError returns an error that does not pass by itself. resets says that the client leaves an offset that is out of range.
func fetchError(errs []kgo.FetchError, resets bool) error {
	for _, e := range errs {
		if !resets && errors.Is(e.Err, kerr.OffsetOutOfRange) {
			return errKafka.with("Offset out of range in partition %s-%d, with auto.offset.reset=none; seek to go on.", e.Topic, e.Partition)
		}
		if errors.Is(e.Err, kgo.ErrClientClosed) {
			return e.Err
		}
		if code, ofBroker := errors.AsType[*kerr.Error](e.Err); ofBroker && !code.Retriable && !slices.Contains([]*kerr.Error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.OffsetOutOfRange}, code) {
			return fmt.Errorf("topic %s: %w", e.Topic, e.Err)
		}
	}
	return nil
}

// partitions returns what is assigned, in order.
func (i *instance) partitions() []spot {
	i.mu.Lock()
	defer i.mu.Unlock()
	return append([]spot{}, slices.SortedFunc(maps.Keys(i.assigned), compareSpots)...)
}
