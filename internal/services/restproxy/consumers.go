package restproxy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// consumerRequest is the body of POST /consumers/{group}. Numbers and booleans may stand in quotes.
type consumerRequest struct {
	ID       *string     `json:"id"`
	Name     *string     `json:"name"`
	Format   *string     `json:"format"`
	Reset    *string     `json:"auto.offset.reset"`
	Commit   scalar      `json:"auto.commit.enable"`
	MinBytes json.Number `json:"fetch.min.bytes"`
	Wait     json.Number `json:"consumer.request.timeout.ms"`

	OldMinBytes json.Number `json:"responseMinBytes"`
	OldWait     json.Number `json:"requestWaitMs"`
}

// scalar is a JSON string, or the text of another value.
type scalar string

// UnmarshalJSON implements json.Unmarshaler.
func (s *scalar) UnmarshalJSON(b []byte) error {
	if isNull(b) {
		return nil
	}
	*s = scalar(strings.Trim(string(b), `"`))
	return nil
}

func (p *Proxy) createConsumer(c *call) (any, error) {
	var request consumerRequest
	if c.body != nil {
		if err := c.decode(&request); err != nil {
			return nil, err
		}
	}
	i := newInstance(p, member{c.PathValue("group"), ""})
	if err := i.configure(request); err != nil {
		return nil, err
	}
	if i.name == "" {
		i.name = "rest-consumer-"
		if p.cfg.ID != "" {
			i.name += p.cfg.ID + "-"
		}
		i.name += kafka.NewUUID().String()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return nil, errClosing.with("The proxy is closing.")
	case p.consumers[i.member] != nil:
		return nil, errInstanceExists.with("Consumer with specified consumer ID already exists in the specified consumer group.")
	}
	if p.instances.Add(1) > int64(p.cfg.Limits.Consumers) {
		p.instances.Add(-1)
		return nil, errBusy.with("The proxy has %d consumer instances, which is the most it takes. Delete those that are not used.", p.cfg.Limits.Consumers)
	}
	i.idle = time.AfterFunc(p.cfg.Limits.Idle, func() { p.expire(i) })
	p.consumers[i.member] = i
	return struct {
		ID  string `json:"instance_id"`
		URL string `json:"base_uri"`
	}{i.name, p.link(c.Request, "consumers", i.group, "instances", i.name)}, nil
}

// resets are the values of auto.offset.reset.
var resets = map[string]cursor.Reset{"earliest": cursor.Earliest, "latest": cursor.Latest, "none": cursor.None}

// configure takes what a client says about its instance.
func (i *instance) configure(r consumerRequest) error {
	invalid := func(key, value, what string) error {
		return errConsumerConfig.with("Invalid consumer configuration: Invalid value %s for configuration %s: %s", value, key, what)
	}
	auto := !i.proxy.cfg.DisableAutoCommit
	i.format, i.policy = binary, cursor.Policy{Reset: resets[i.proxy.cfg.OffsetReset], LateTopics: cursor.LateFromStart}
	i.wait, i.minBytes = i.proxy.cfg.Limits.Wait, i.proxy.cfg.Limits.MinBytes
	if r.Format != nil {
		if i.format = format(strings.ToUpper(*r.Format)); i.format == text || !slices.Contains(formats, i.format) {
			return errUnprocessable.with("Invalid format type.")
		}
		if i.format.needsSchema() && i.proxy.schemas == nil {
			return noRegistry()
		}
	}
	for _, name := range []*string{r.Name, r.ID} { // the older id comes first where both are given
		if name != nil {
			i.name = *name
		}
	}
	if r.Reset != nil {
		reset, known := resets[*r.Reset]
		if !known {
			return invalid("auto.offset.reset", *r.Reset, "it is earliest, latest or none")
		}
		i.policy.Reset = reset
	}
	if r.Commit != "" {
		chosen, err := strconv.ParseBool(strings.ToLower(string(r.Commit)))
		if err != nil {
			return invalid("enable.auto.commit", string(r.Commit), "it is true or false")
		}
		auto = chosen
	}
	if auto {
		i.policy.Commits = cursor.Automatic
	}
	if given := cmp.Or(r.MinBytes, r.OldMinBytes); given != "" {
		n, err := strconv.Atoi(string(given))
		if err != nil || n < -1 || n > 10_000_000 {
			return errorCode(40001).with("Invalid consumer configuration. It does not abide by the constraints: Invalid value %s for configuration fetch.min.bytes: it is from -1 to 10000000", given)
		}
		i.minBytes = max(n, 0)
	}
	if given := cmp.Or(r.Wait, r.OldWait); given != "" {
		n, err := strconv.Atoi(string(given))
		if err != nil || n < 0 {
			return invalid("consumer.request.timeout.ms", string(given), "it is a number of milliseconds")
		}
		i.wait = min(amount.Millis(int64(max(n, 1))), callTimeout) // a request without any time would never fetch
	}
	return nil
}

// expire removes an instance that no request has used for the idle time.
func (p *Proxy) expire(i *instance) {
	p.mu.Lock()
	if i.users > 0 || p.consumers[i.member] != i {
		p.mu.Unlock()
		return
	}
	delete(p.consumers, i.member)
	p.instances.Add(-1)
	p.leaving.Add(1)
	p.mu.Unlock()
	defer p.leaving.Done()
	p.cfg.Log.Debug("a consumer instance was idle and is removed", "group", i.group, "instance", i.name)
	i.close(false)
}

func (p *Proxy) deleteConsumer(c *call) (any, error) {
	p.mu.Lock()
	i := p.consumers[member{c.PathValue("group"), c.PathValue("instance")}]
	if i == nil {
		p.mu.Unlock()
		return nil, noInstance()
	}
	delete(p.consumers, i.member)
	p.instances.Add(-1)
	p.mu.Unlock()
	i.idle.Stop()
	i.close(true)
	return nothing{}, nil
}

func noInstance() *apiError { return errNoInstance.with("Consumer instance not found.") }

// with is for operations on an instance, which does not expire meanwhile.
func with(p *Proxy, do func(*call, *instance) (any, error)) operation {
	return func(c *call) (any, error) {
		p.mu.Lock()
		i := p.consumers[member{c.PathValue("group"), c.PathValue("instance")}]
		if i == nil {
			p.mu.Unlock()
			return nil, noInstance()
		}
		i.users++
		i.idle.Stop()
		p.mu.Unlock()
		defer func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			if i.users--; i.users == 0 && p.consumers[i.member] == i {
				i.idle.Reset(p.cfg.Limits.Idle)
			}
		}()
		return do(c, i)
	}
}

func subscribe(c *call, i *instance) (any, error) {
	var request struct {
		Topics  []string `json:"topics"`
		Pattern string   `json:"topic_pattern"`
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	switch {
	case request.Topics == nil && request.Pattern == "":
		return nothing{}, nil
	case len(request.Topics) == 0 && request.Pattern == "":
		return unsubscribe(c, i)
	case request.Topics != nil: // they count where both are given
		request.Pattern = ""
	}
	return nothing{}, i.subscribe(slices.Compact(slices.Sorted(slices.Values(request.Topics))), request.Pattern)
}

func subscribed(_ *call, i *instance) (any, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	topics := []string{}
	if i.joined != nil {
		topics = append(topics, i.joined.topics...)
	}
	return map[string][]string{"topics": topics}, nil
}

func unsubscribe(_ *call, i *instance) (any, error) {
	i.work.Lock()
	defer i.work.Unlock()
	i.leave(true)
	return nothing{}, nil
}

// partitionsRequest is the body of requests that name partitions.
type partitionsRequest struct {
	Partitions []topicPartition `json:"partitions"`
}

func assign(c *call, i *instance) (any, error) {
	var request partitionsRequest
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	return nothing{}, i.assign(c.ctx, request.Partitions)
}

func assignments(_ *call, i *instance) (any, error) { return partitionsRequest{i.partitions()}, nil }

func readRecords(c *call, i *instance) (any, error) {
	for _, kind := range wishes(c.Request) {
		if f, ofRecords := kinds[kind]; ofRecords && f != i.format {
			return nil, errFormat.with("The requested embedded data format does not match the deserializer for this consumer instance")
		}
	}
	b := bounds{wait: i.wait, maxBytes: i.proxy.cfg.Limits.MaxResponseBytes}
	query := c.URL.Query()
	if given := query.Get("max_bytes"); given != "" {
		n, err := strconv.ParseInt(given, 10, 64)
		if err != nil {
			return nil, notFound()
		}
		if n > 0 && n < b.maxBytes {
			b.maxBytes, b.strict = n, true
		}
	}
	if given := query.Get("timeout"); given != "" {
		n, err := strconv.ParseInt(given, 10, 64)
		if err != nil {
			return nil, notFound()
		}
		if n > 0 {
			b.wait = min(time.Duration(min(n, int64(callTimeout/time.Millisecond)))*time.Millisecond, b.wait)
		}
	}
	return i.deliver(c, b)
}

// offsetV2 is an offset with its partition.
type offsetV2 struct {
	topicPartition
	Offset   int64   `json:"offset"`
	Metadata *string `json:"metadata"`
}

func commitOffsets(c *call, i *instance) (any, error) {
	i.work.Lock()
	defer i.work.Unlock()
	if c.body == nil {
		return []any{}, i.commitPositions(c.ctx)
	}
	var request struct {
		Offsets []offsetV2 `json:"offsets"`
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	offsets := make(map[cursor.Partition]live.Named)
	for _, o := range request.Offsets {
		if o.Offset < 0 || o.Partition < 0 || o.Topic == "" {
			return nil, errUnprocessable.with("offsets: each has a topic, and a partition and an offset from 0 on")
		}
		next := live.Named{Offset: o.Offset + 1} // clients name the last record that they have read
		if o.Metadata != nil {
			next.Metadata = *o.Metadata
		}
		offsets[cursor.Partition(o.topicPartition)] = next
	}
	return []any{}, i.commitNamed(c.ctx, offsets)
}

func committedOffsets(c *call, i *instance) (any, error) {
	var request partitionsRequest
	if c.body == nil {
		return nil, errNoPartition.with("Partition not found.")
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	all, err := i.proxy.committed(c.ctx, i.group)
	if err != nil {
		return nil, err
	}
	out := []offsetV2{}
	for _, s := range request.Partitions {
		if o, known := all.Lookup(s.Topic, s.Partition); known && o.At >= 0 {
			out = append(out, offsetV2{s, o.At, &o.Metadata})
		}
	}
	return map[string][]offsetV2{"offsets": out}, nil
}

func seek(c *call, i *instance) (any, error) {
	type timestamp struct {
		topicPartition
		Timestamp instant `json:"timestamp"`
		Metadata  *string `json:"metadata"`
	}
	var request struct {
		Offsets    []offsetV2  `json:"offsets"`
		Timestamps []timestamp `json:"timestamps"`
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	i.work.Lock()
	defer i.work.Unlock()
	to := make(map[cursor.Partition]int64)
	for _, o := range request.Offsets {
		if o.Offset < 0 {
			return nil, errUnprocessable.with("seek offset must not be a negative number")
		}
		to[cursor.Partition(o.topicPartition)] = o.Offset
	}
	found, err := parallel.Map(c.ctx, request.Timestamps, parallel.Requests, func(ctx context.Context, t timestamp) (offsets.Map, error) {
		one := offsets.Map{}
		return one, i.find(ctx, one, offsets.Since(t.Timestamp.Time), t.topicPartition)
	})
	if err != nil {
		return nil, err
	}
	for _, one := range found {
		maps.Copy(to, one)
	}
	return nothing{}, i.seek(c.ctx, to)
}

func seekToBeginning(c *call, i *instance) (any, error) {
	return seekTo(c, i, offsets.Start)
}

func seekToEnd(c *call, i *instance) (any, error) {
	return seekTo(c, i, offsets.End)
}

func seekTo(c *call, i *instance, kind offsets.Kind) (any, error) {
	var request partitionsRequest
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	i.work.Lock()
	defer i.work.Unlock()
	if len(request.Partitions) == 0 { // all of them
		request.Partitions = i.partitions()
	}
	if len(request.Partitions) == 0 {
		return nothing{}, nil
	}
	to := make(map[cursor.Partition]int64)
	if err := i.find(c.ctx, to, offsets.Position{Kind: kind}, request.Partitions...); err != nil {
		return nil, err
	}
	return nothing{}, i.seek(c.ctx, to)
}

// find adds the offsets of a position to a map. The caller holds i.work.
func (i *instance) find(ctx context.Context, to map[cursor.Partition]int64, at offsets.Position, of ...topicPartition) error {
	partitions := make([]kafka.TopicPartition, len(of))
	for n, s := range of {
		partitions[n] = kafka.TopicPartition(s)
	}
	leaders := offsets.Leaders{Client: i.proxy.client, Committed: i.consumer != nil && live.ReadsCommitted(i.consumer.Client())}
	spans, err := leaders.Spans(ctx, partitions)
	if failed, ok := errors.AsType[*offsets.Error](err); ok && errors.Is(err, kerr.UnknownTopicOrPartition) {
		return illegalState("No current assignment for partition %s-%d", failed.Topic, failed.Partition)
	} else if err != nil {
		return err
	}
	found, err := leaders.Find(ctx, at, spans)
	maps.Copy(to, found)
	return err
}
