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

	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/front"
)

const (
	// fetchMost bounds what a consumer instance fetches ahead from a broker, before it is decompressed.
	fetchMost = 2 << 20
	// pollMost is how many records an instance takes from its client at once.
	pollMost = 500
	// quiet is how long a request that has records waits for more.
	quiet = 50 * time.Millisecond
	// askTimeout bounds the commits and lookups that an instance makes by itself.
	askTimeout = 5 * time.Second
)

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

// instance is a consumer that a client uses over HTTP. Its partitions come from the client or from a membership. Either way it keeps
// their positions itself, and a reader without a group fetches from these.
type instance struct {
	member
	proxy  *Proxy
	format format
	reset  kgo.Offset
	auto   bool // commit what the client has come back after
	wait   time.Duration
	least  int

	idle  *time.Timer
	users int // requests under way; guarded by Proxy.mu

	work     sync.Mutex   // held by the request that uses the instance; guards what follows
	reader   *live.Reader // nil without a subscription or an assignment; constant during a membership
	removed  bool         // no request may make a client again
	polled   bool         // the client has asked this reader for records
	placeAt  time.Time    // when steer may place partitions again
	verifyAt time.Time    // when steer checks the ids of idle topics again
	commitAt time.Time    // when a request for records makes the next automatic commit

	committing chan struct{} // has a token during a commit, which keeps commits in order

	mu        sync.Mutex  // guards what follows; callbacks of the membership take it, so it is held for moments only
	joined    *membership // nil without a subscription; a change needs work, too
	positions map[spot]*position
	met       map[string]live.Topic // each topic as the instance first found it
	readIn    map[spot]kadm.TopicID // of the last record handed out, to which the client's offsets refer; outlives a lost position
	moved     map[string]bool       // topics in which the reader is not at the positions
	stale     map[string]bool       // topics that the reader may know under an old id
	pending   []*kgo.Record         // fetched, but not handed out; none is of a moved topic
	interrupt func()                // ends the poll under way
}

func newInstance(p *Proxy, m member) *instance {
	return &instance{member: m, proxy: p, interrupt: func() {}, committing: make(chan struct{}, 1),
		positions: make(map[spot]*position), met: make(map[string]live.Topic), readIn: make(map[spot]kadm.TopicID),
		moved: make(map[string]bool), stale: make(map[string]bool)}
}

func (i *instance) warn(n live.Notice) {
	i.proxy.cfg.Log.Warn(n.String(), "group", i.group, "instance", i.name)
}

// newReader opens the client that fetches, or the passive one of a membership.
func (i *instance) newReader(passive bool, options ...kgo.Opt) (*live.Reader, error) {
	all := append([]kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond)}, i.proxy.cfg.Kafka...)
	all = append(all, kgo.FetchMaxWait(500*time.Millisecond), kgo.Balancers(kgo.RangeBalancer()))
	all = append(all, i.proxy.cfg.Consumer...)
	all = append(all, kgo.FetchMaxBytes(fetchMost), kgo.FetchMaxPartitionBytes(fetchMost/2), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	if !passive {
		all = slices.DeleteFunc(all, needsGroup)
	}
	reader, err := live.NewReader(live.ReaderConfig{Passive: passive, Stay: !passive, Markers: true,
		Open: func(more ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(slices.Concat(all, options, more)...) }})
	if err != nil {
		return nil, errConsumerConfig.with("Invalid consumer configuration: %v", err)
	}
	return reader, nil
}

// needsGroup reports whether kgo refuses an option only for a client without a group. It takes others, such as AutoCommitInterval.
func needsGroup(option kgo.Opt) bool {
	_, ofGroups := option.(kgo.GroupOpt)
	return ofGroups && kgo.ValidateOpts(option) != nil && kgo.ValidateOpts(option, kgo.ConsumerGroup("any")) == nil
}

// openReader opens the reader unless there is one. The caller holds i.work.
func (i *instance) openReader() (err error) {
	if i.reader == nil {
		i.reader, err = i.newReader(false, kgo.ConsumerGroup(""))
	}
	return err
}

var errMixed = illegalState("Subscription to topics, partitions and pattern are mutually exclusive")

// assign reads partitions without being a member of the group. As in Java, those of the last assignment keep their positions.
func (i *instance) assign(ctx context.Context, partitions []spot) error {
	i.work.Lock()
	defer i.work.Unlock()
	switch {
	case i.removed:
		return noInstance()
	case i.joined != nil:
		return errMixed
	case len(partitions) == 0:
		i.leave(true)
		return nil
	}
	if err := i.openReader(); err != nil {
		return err
	}
	i.mark()
	i.commitDue(ctx)
	wanted, topics := make(map[spot]bool), make(map[string]bool)
	for _, s := range partitions {
		wanted[s], topics[s.Topic] = true, true
	}
	lost := slices.DeleteFunc(i.partitions(), func(s spot) bool { return wanted[s] })
	i.mu.Lock()
	i.lose(lost, groups.Committer{})
	i.gain(partitions)
	maps.DeleteFunc(i.met, func(topic string, _ live.Topic) bool { return !topics[topic] })
	i.mu.Unlock()
	return i.place(ctx)
}

// leave ends the subscription or assignment. read says whether the client has read what was handed out. The caller has work.
func (i *instance) leave(read bool) {
	if i.reader == nil {
		return
	}
	if read {
		i.mark()
	}
	i.quit()
	i.reader.Close()
	i.mu.Lock()
	defer i.mu.Unlock()
	i.reader, i.polled, i.pending = nil, false, nil
	clear(i.positions)
	clear(i.met)
	clear(i.readIn)
	clear(i.moved)
	clear(i.stale)
}

// close ends an instance that was removed. read is that of leave.
func (i *instance) close(read bool) {
	i.work.Lock()
	defer i.work.Unlock()
	i.removed = true
	i.leave(read)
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
	i.mark()
	if !time.Now().Before(i.commitAt) {
		i.commitDue(ctx)
		i.commitAt = time.Now().Add(i.commitInterval())
	}
	i.polled = true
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
		fetched, err := i.poll(ctx, poll, len(out) == 0)
		stopped := poll.Err() != nil
		done()
		switch {
		case err != nil:
			return nil, err
		case !fetched && stopped:
			return out, nil
		}
	}
}

// poll fetches until wait ends, and reports whether it got records. Only a request whose answer is still empty gets errors: one that
// lasts comes again. The caller holds i.work.
func (i *instance) poll(ctx, wait context.Context, empty bool) (fetched bool, err error) {
	wait, cancel := context.WithCancel(wait)
	defer cancel()
	i.mu.Lock()
	i.interrupt = cancel // before steer, so that a change that steer misses ends the poll
	i.mu.Unlock()
	i.steer(ctx)
	failures, needsSeek := i.unplaced()
	if needsSeek != nil && empty {
		return false, needsSeek
	}
	if len(failures) > 0 {
		defer time.AfterFunc(placeInterval, cancel).Stop()
	}
	polled := i.reader.Poll(wait, pollMost)
	i.keep(polled)
	if fetched = polled.Fetches.NumRecords() > 0; fetched || !empty {
		return fetched, nil
	}
	return false, cmp.Or(fetchError(polled.Errors), fetchError(failures), i.groupError())
}

// skip goes on behind a batch that the reader did not unpack, and returns the error for the request. Records before the batch are
// handed out first. The caller holds i.work.
func (i *instance) skip() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	for s, p := range i.positions {
		batch, before := p.stopped, func(r *kgo.Record) bool { return spot{r.Topic, r.Partition} == s }
		if batch == nil || i.fetching(s) == nil || slices.ContainsFunc(i.pending, before) {
			continue
		}
		p.At, p.Reached, i.commitAt = kgo.EpochOffset{Epoch: batch.Epoch, Offset: batch.NextOffset}, true, time.Time{}
		i.refetch(s.Topic)
		return errDeserialize.with("Error deserializing: %v. The consumer goes on at offset %d.", batch, batch.NextOffset)
	}
	return nil
}

// advance moves a position behind the first pending record, unless a rebalance has dropped that record meanwhile.
func (i *instance) advance(r *kgo.Record) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if len(i.pending) == 0 || i.pending[0] != r {
		return false
	}
	i.pending[0] = nil // it holds the memory of its whole batch
	i.pending = i.pending[1:]
	s := spot{r.Topic, r.Partition}
	p := i.positions[s]
	p.At, p.Reached, i.readIn[s] = kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset + 1}, true, p.id
	return true
}

// hand moves pending records into an answer. It reports whether the next one does not fit.
// size counts the bytes of keys and values, and length those of their JSON, which a schema can make thousands of times as many.
func (i *instance) hand(ctx context.Context, out *[]answered, size, length *int64, most int64,
	bounded bool) (full bool, err error) {
	for {
		i.mu.Lock()
		if len(i.pending) == 0 || ctx.Err() != nil { // a client that has given up would not get the records
			i.mu.Unlock()
			return false, nil
		}
		r := i.pending[0]
		i.mu.Unlock()
		if r.Attrs.IsControl() {
			i.advance(r)
			continue
		}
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
		if i.advance(r) {
			*out, *size, *length = append(*out, a), *size+n, grown
		}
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

// fetchError returns an error that does not pass by itself.
func fetchError(errs []kgo.FetchError) error {
	for _, e := range errs {
		if errors.Is(e.Err, kgo.ErrClientClosed) {
			return e.Err
		}
		if code, ofBroker := errors.AsType[*kerr.Error](e.Err); ofBroker && !code.Retriable && !rebalancing(code) && code != kerr.OffsetOutOfRange {
			return fmt.Errorf("topic %s: %w", e.Topic, e.Err)
		}
	}
	return nil
}
