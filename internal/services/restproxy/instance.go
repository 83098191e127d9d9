package restproxy

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/registry/serde"
)

const (
	// maxFetch bounds what a consumer instance fetches ahead from a broker, before it is decompressed.
	maxFetch = 2 << 20
	// maxPoll is how many records an instance takes from its client at once.
	maxPoll = 500
	// quiet is how long a request that has records waits for more.
	quiet = 50 * time.Millisecond
	// maxLinger bounds the sum of those waits. Without it: 1. a busy topic keeps a request open until its timeout, 2. the client has the same
	// timeout, 3. it gives up while the response is on its way, which the proxy cannot always notice.
	maxLinger = 2 * quiet
	// requestTimeout bounds the requests that an instance makes by itself.
	requestTimeout = 5 * time.Second
)

// member names a consumer instance.
type member struct{ group, name string }

// topicPartition is a partition of a topic.
type topicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// instance is a consumer that a client uses over HTTP. Its partitions come from the client or from a subscription.
type instance struct {
	member
	proxy    *Proxy
	format   format
	policy   cursor.Policy
	wait     time.Duration
	minBytes int

	idle  *time.Timer
	users int // the number of requests in progress; guarded by Proxy.mu

	work     sync.Mutex // held by the request that uses the instance; guards what follows
	stage    stage
	commitAt time.Time // when a request for records makes the next automatic commit
	last     inFlight

	mu       sync.Mutex     // a change of what follows needs both mutexes, so either allows reading
	consumer *live.Consumer // nil without a subscription or an assignment
	joined   *subscription  // nil without one
}

// stage is the phase of a consumer instance.
type stage uint8

const (
	unread  stage = iota // no request has fetched records from the current consumer yet
	reading              // a request has fetched records from it
	removed              // no request may open a consumer again
)

func newInstance(p *Proxy, m member) *instance { return &instance{member: m, proxy: p} }

// show sets the consumer and the subscription. The caller holds i.work.
func (i *instance) show(consumer *live.Consumer, joined *subscription) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.consumer, i.joined = consumer, joined
}

func (i *instance) warn(notices []live.Notice) {
	for _, n := range notices {
		// Verdict: harmless.
		i.proxy.cfg.Log.Warn(n.String(), "group", i.group, "instance", i.name)
	}
}

// options returns those of the consumer's clients.
func (i *instance) options() []kgo.Opt {
	defaults := []kgo.Opt{kgo.FetchMaxWait(500 * time.Millisecond), kgo.Balancers(kgo.RangeBalancer()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted())}
	return slices.Concat([]kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond)}, i.proxy.cfg.Kafka, defaults, i.proxy.cfg.Consumer,
		[]kgo.Opt{kgo.FetchMaxBytes(maxFetch), kgo.FetchMaxPartitionBytes(maxFetch / 2)})
}

func newClient(options, more []kgo.Opt) (*kgo.Client, error) {
	client, err := transport.NewClient(slices.Concat(options, more)...)
	if err != nil {
		return nil, errConsumerConfig.with("Invalid consumer configuration: %v", err)
	}
	return client, nil
}

// open opens the consumer unless there is one. The caller holds i.work.
func (i *instance) open() error {
	if i.consumer != nil {
		return nil
	}
	consumer := live.NewConsumer(live.ConsumerConfig{Group: i.group, Policy: i.policy, CommitFailed: func(err error) {
		i.proxy.cfg.Log.Info("a consumer instance could not commit its offsets, so records may be delivered again",
			"group", i.group, "instance", i.name, "err", err)
	}})
	err := consumer.Open(func(more ...kgo.Opt) (*kgo.Client, error) { return newClient(live.ForFetching(i.options()), more) })
	if err == nil {
		i.show(consumer, nil)
	}
	return err
}

// partitions returns what is assigned, in order.
func (i *instance) partitions() []topicPartition {
	i.mu.Lock()
	defer i.mu.Unlock()
	all := []topicPartition{}
	if i.consumer != nil {
		for _, p := range i.consumer.Assigned() {
			all = append(all, topicPartition(p))
		}
	}
	return all
}

// seek has partitions go on elsewhere. The caller holds i.work.
func (i *instance) seek(ctx context.Context, to map[cursor.Partition]int64) error {
	unassigned := func(p cursor.Partition) error { return illegalState("No current assignment for partition %v", p) }
	if i.consumer == nil {
		for p := range to {
			return unassigned(p)
		}
		return nil
	}
	i.settle()
	if p := i.consumer.Seek(to); p != nil {
		return unassigned(*p)
	}
	_ = i.consumer.ResolvePositions(ctx) // the consumer tries again
	i.warn(i.consumer.Notices())
	return nil
}

var errMixed = illegalState("Subscription to topics, partitions and pattern are mutually exclusive")

// assign reads partitions without being a member of the group. As in Java, those of the last assignment keep their positions.
func (i *instance) assign(ctx context.Context, partitions []topicPartition) error {
	i.work.Lock()
	defer i.work.Unlock()
	switch {
	case i.stage == removed:
		return noInstance()
	case i.joined != nil:
		return errMixed
	case len(partitions) == 0:
		i.leave(true)
		return nil
	}
	if err := i.open(); err != nil {
		return err
	}
	i.mark()
	i.consumer.AutoCommit(ctx)
	assigned := make([]cursor.Partition, len(partitions))
	for n, s := range partitions {
		assigned[n] = cursor.Partition(s)
	}
	err := i.consumer.AssignNow(ctx, assigned)
	i.warn(i.consumer.Notices())
	return err
}

// leave ends the subscription or assignment. read is that of quit. The caller holds i.work.
func (i *instance) leave(read bool) {
	if i.consumer == nil {
		return
	}
	i.quit(read)
	i.consumer.Close()
	i.show(nil, nil)
	i.stage, i.last.delivery = unread, nil
}

// close ends an instance that was removed. read is that of quit.
func (i *instance) close(read bool) {
	i.work.Lock()
	defer i.work.Unlock()
	i.leave(read)
	i.stage = removed
}

// responseRecord is a record as the answer has it.
type responseRecord struct {
	Topic     string `json:"topic"`
	Key       any    `json:"key"`
	Value     any    `json:"value"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// length returns at least the length of its JSON.
func (a *responseRecord) length() int64 {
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

// bounds are the limits of a request for records.
type bounds struct {
	wait     time.Duration
	maxBytes int64 // of keys and values
	// strict is set if the client has chosen maxBytes. Otherwise the first record may exceed it.
	strict bool
}

// keepsAlive reports whether the request has max_bytes=1, with which clients keep their instance without taking a record.
func (b bounds) keepsAlive() bool { return b.strict && b.maxBytes == 1 }

// take returns the next records. The caller holds i.work.
func (i *instance) take(ctx context.Context, d delivery, b bounds) ([]responseRecord, error) {
	if i.consumer == nil {
		return nil, illegalState("Consumer is not subscribed to any topics or assigned any partitions")
	}
	i.mark()
	if !time.Now().Before(i.commitAt) {
		i.consumer.AutoCommit(ctx)
		i.commitAt = time.Now().Add(i.consumer.CommitInterval())
	}
	i.stage = reading
	out, size, length := []responseRecord{}, int64(0), int64(0)
	until, cancel := context.WithTimeout(ctx, b.wait)
	defer cancel()
	for linger := maxLinger; ; {
		full, err := i.hand(ctx, d, b, &out, &size, &length)
		if err != nil && len(out) == 0 {
			return nil, err
		}
		if full || err != nil || i.minBytes > 0 && size > int64(i.minBytes) || until.Err() != nil || linger <= 0 {
			return out, nil
		}
		poll, done := until, context.CancelFunc(func() {})
		lingers, began := len(out) > 0 && i.minBytes == 0, time.Now()
		if lingers {
			poll, done = context.WithTimeout(until, min(quiet, linger))
		}
		fetched, err := i.poll(poll, d, len(out) == 0)
		stopped := poll.Err() != nil
		done()
		if lingers {
			linger -= time.Since(began)
		}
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
func (i *instance) poll(wait context.Context, d delivery, empty bool) (fetched bool, err error) {
	if empty {
		if err := i.obstacle(d, i.consumer.Failures()); err != nil {
			return false, err
		}
	}
	got := i.consumer.Wait(wait, maxPoll)
	i.warn(got.Notices)
	if fetched = i.consumer.Peek() != nil; fetched || !empty {
		return fetched, nil
	}
	return false, cmp.Or(i.obstacle(d, got.Errors), fetchError(got.Errors))
}

// obstacle returns the error of a partition that needs a seek, or that has come to a batch that the consumer does not unpack.
// The instance goes on behind such a batch. The caller holds i.work.
func (i *instance) obstacle(d delivery, errs []kgo.FetchError) error {
	for _, e := range errs {
		where := fmt.Sprintf("partition %s-%d, with auto.offset.reset=none; seek to go on.", e.Topic, e.Partition)
		switch batch := unpack.OversizedOf(e.Topic, e.Partition, e.Err); {
		case errors.Is(e.Err, cursor.ErrNoOffset):
			return errKafka.with("Undefined offset in %s", where)
		case errors.Is(e.Err, kerr.OffsetOutOfRange):
			return errKafka.with("Offset out of range in %s", where)
		case batch != nil:
			d.remember(i.consumer, e.Topic, e.Partition)
			if _, passed := i.consumer.Pass(batch); passed {
				i.commitAt = time.Time{}
				return errDeserialize.with("Error deserializing: %v. The consumer goes on at offset %d.", batch, batch.NextOffset)
			}
		}
	}
	return nil
}

// hand moves fetched records into an answer. It reports whether the next one does not fit.
// size counts the bytes of keys and values, and length those of their JSON, which a schema can make thousands of times as many.
func (i *instance) hand(ctx context.Context, d delivery, b bounds, out *[]responseRecord, size, length *int64) (full bool, err error) {
	for {
		r := i.consumer.Peek()
		if r == nil || ctx.Err() != nil { // a client that has given up would not get the records
			return false, nil
		}
		if r.Attrs.IsControl() {
			i.consumer.Take(r)
			continue
		}
		n := int64(len(r.Key) + len(r.Value))
		switch {
		case b.keepsAlive(), *size+n > b.maxBytes && len(*out) > 0:
			return true, nil
		case n > b.maxBytes && b.strict:
			return false, errTooLarge.with("The record at offset %d of partition %s-%d has %d bytes, but max_bytes is %d. "+
				"Raise max_bytes, or seek behind the record.", r.Offset, r.Topic, r.Partition, n, b.maxBytes)
		}
		a := responseRecord{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
		if a.Key, err = i.decode(ctx, r.Topic, true, r.Key); err == nil {
			a.Value, err = i.decode(ctx, r.Topic, false, r.Value)
		}
		if err != nil { // it stays the next one: the client may seek behind it
			return false, errDeserialize.with("Error deserializing the record at offset %d of partition %s-%d as %s: %v", r.Offset, r.Topic, r.Partition, i.format, err)
		}
		grown := *length + a.length()
		if len(*out) > 0 && grown/2 > i.proxy.cfg.Limits.MaxResponseBytes {
			return true, nil
		}
		if !httpserver.Reserve(ctx, grown) { // before the position moves, or a refused answer would lose its records
			return false, errBusy.with("The proxy has no memory for the record at offset %d of partition %s-%d; try again soon.",
				r.Offset, r.Topic, r.Partition)
		}
		d.remember(i.consumer, r.Topic, r.Partition)
		if i.consumer.Take(r) {
			*out, *size, *length = append(*out, a), *size+n, grown
		}
	}
}

func (i *instance) decode(ctx context.Context, topic string, key bool, data []byte) (any, error) {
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
	decoded, err := i.proxy.schemas.serde.DecodeJava(serde.ForTopic(ctx, topic, key), data)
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
		if code, ofBroker := errors.AsType[*kerr.Error](e.Err); ofBroker && !code.Retriable && !cursor.Rebalancing(code) {
			return fmt.Errorf("topic %s: %w", e.Topic, e.Err)
		}
	}
	return nil
}
