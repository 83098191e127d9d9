package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// One request replays only a limited part of the dead-letter queue, so that a long queue does not block it for long. The response tells the
// next request where to stop.
const (
	replayTime    = 5 * time.Second
	replayRecords = 10_000
	replayStep    = 1000             // records between two commits
	replayStuck   = 30 * time.Second // the timeout for a response from Kafka
)

// replay is the state of one request to replay records from a dead-letter queue.
type replay struct {
	workerCtx context.Context // of the worker
	connector string
	queue     string
	to        string // the target topic of all records; "" for the original topic of each
	single    string // the only topic that the connector reads, or ""
	admin     *kadm.Client
	producer  *live.Writer
	sinkGroup string
	sharers   []string // the other connectors that name the queue
	expired   bool     // retention has deleted dead letters that no replay has read
	topics    map[string]replayTopic

	keys   *rowKeys // nil unless the sink writes by key: see replay_keyed.go
	force  bool     // also put back the dead letters whose later records are unknown
	reader *kgo.Client
}

// replayTopic is a topic to which a replay writes records.
type replayTopic struct {
	partitions int32
	deletes    bool // it is known not to be compacted
}

// Replay implements rest.Worker: it writes the records of a dead-letter queue back to their original topics. It commits its progress as the
// offsets of a consumer group, so that consecutive calls do not replay a record twice.
func (a *api) Replay(ctx context.Context, connector string, request rest.Replay) (out rest.Replayed, err error) {
	class, props, err := a.class(connector)
	if err != nil {
		return out, err
	}
	common, err := plugin.Common(props)
	if err != nil {
		return out, badRequest("%v", err)
	}
	r := &replay{workerCtx: a.ctx, connector: connector, queue: strings.TrimSpace(plugin.DeadTopic.Get(common)), to: request.Topic,
		sinkGroup: groupOf(connector, props), topics: map[string]replayTopic{}, force: request.Force}
	switch {
	case class.Sink == nil || r.queue == "":
		return out, badRequest("connector %s has no dead-letter queue: errors.deadletterqueue.topic.name is not set", connector)
	case r.to == r.queue:
		return out, badRequest("%s is the dead-letter queue itself", r.to)
	}
	if topics := topicsOf(props); len(topics) == 1 {
		r.single = topics[0]
	}
	r.sharers = a.sharersOf(r.queue, connector)
	if err := a.replays.begin(connector); err != nil {
		return out, err
	}
	defer a.replays.end(connector)
	if r.admin, err = a.clients.admin(under(props, "admin.override.")); err != nil {
		return out, err
	}
	defer r.admin.Close()
	ctx, cancel := context.WithTimeout(ctx, replayTime+replayStuck)
	defer cancel()
	out = rest.Replayed{Topics: map[string]int{}, Until: request.Until}
	from, err := r.positions(ctx, &out)
	if err != nil || len(from) == 0 {
		return out, err
	}
	advice := a.ledgerOf(connector).replayAdvice()
	producer, release, err := a.clients.producer(under(props, "producer.override."))
	if err != nil {
		return out, err
	}
	defer release()
	r.producer = producer.For(live.Owner{Limit: a.clients.limit(props)})
	client, err := a.scanClient(props, "connect-replay-"+connector)
	if err != nil {
		return out, err
	}
	defer client.Close()
	if r.to == "" && !capture.Planted("replays-alone") {
		if r.keys, err = a.rowKeysOf(ctx, connector, class.Sink, props); err != nil {
			return out, err
		}
	}
	if r.keys != nil {
		defer r.keys.close()
		if r.reader, err = a.scanClient(props, "connect-replay-"+connector); err != nil { // the other one is in the middle of the queue
			return out, err
		}
		defer r.reader.Close()
	}
	if err := r.run(ctx, client, from, &out); err != nil || out.More || r.expired {
		return out, err
	}
	if later, err := r.positions(ctx, &rest.Replayed{}); err == nil && len(later) == 0 {
		_ = a.ledgerOf(connector).clearAdvice(ctx, advice) // the records are replayed, and `connect dismiss` clears what stays
	}
	return out, nil
}

// sharersOf returns the connectors, except one, that name a dead-letter queue.
func (a *api) sharersOf(queue, except string) (names []string) {
	for name, props := range a.storedProps() {
		if expanded, err := a.expand(props); err == nil {
			props = expanded
		}
		if name != except && connectors.DeadLetterTopic(props) == queue {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// scanClient returns a client for a scan.Tail, with the settings of a sink's consumer.
func (a *api) scanClient(props map[string]string, id string) (*kgo.Client, error) {
	opts, err := a.clients.options(consumer, under(props, "consumer.override."), id)
	if err != nil {
		return nil, err
	}
	return transport.NewClient(opts...)
}

func (r *replay) group() string { return connectors.ReplayGroup(r.connector) }

// positions returns where to resume in the unfinished partitions, and notes the ends of the queue at the first request.
func (r *replay) positions(ctx context.Context, out *rest.Replayed) ([]scan.Range, error) {
	partitions, err := connectors.ReadQueue(ctx, r.admin, r.queue, func() (kadm.OffsetResponses, error) {
		return committedOffsets(ctx, r.admin, r.group())
	})
	if len(partitions) == 0 {
		return nil, err
	}
	first := out.Until == nil
	if first {
		out.Until = map[int32]int64{}
	}
	var from []scan.Range
	for _, p := range partitions {
		if first {
			out.Until[p.Partition] = p.End
		}
		r.expired = r.expired || p.Expired
		if until := min(out.Until[p.Partition], p.End); p.Next < until {
			from = append(from, scan.Range{Partition: p.Partition, From: p.Next, To: until})
		}
	}
	return from, nil
}

// errMore ends the reading of a request that has used its time or its records.
var errMore = errors.New("the next request continues")

// run replays the ranges, or as much of them as one request may.
func (r *replay) run(ctx context.Context, client *kgo.Client, ranges []scan.Range, out *rest.Replayed) error {
	var began time.Time // with the first part, so that a request gets further however long it waits for that
	replayed := 0
	tail := scan.Tail{Client: client, Topic: r.queue}
	err := tail.Read(ctx, ranges, func(p scan.Part) error {
		if began.IsZero() {
			began = time.Now()
		}
		for {
			if time.Since(began) > replayTime || replayed >= replayRecords {
				return errMore
			}
			step, next := p.Records, p.Next
			if len(step) > replayStep {
				step, next = step[:replayStep], step[replayStep].Offset
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			// A caller that disconnects does not end a step, because the next replay would repeat what was written but not committed.
			whole, cancel := context.WithTimeout(context.WithoutCancel(ctx), replayStuck)
			stop := context.AfterFunc(r.workerCtx, cancel)
			n, err := r.putBack(whole, step, out)
			if err == nil {
				err = r.commit(whole, p.Partition, next)
			}
			stop()
			cancel()
			replayed, p.Records = replayed+n, p.Records[len(step):]
			if err != nil || len(p.Records) == 0 {
				return err
			}
		}
	})
	if err == errMore {
		out.More = true
		return nil
	}
	return err
}

// putBack writes those of the records that the connector has refused, and returns their number.
func (r *replay) putBack(ctx context.Context, dead []*kgo.Record, out *rest.Replayed) (int, error) {
	var records []*kgo.Record
	keyed, byTopic, total := map[connect.TopicPartition][]letter{}, map[string][]letter{}, 0
	for _, record := range dead {
		back, ours, err := r.original(ctx, record)
		if err != nil {
			return 0, err
		}
		if !ours {
			continue
		}
		total++
		if r.keys == nil || slices.Contains(r.keys.ignored, back.Topic) {
			records = append(records, back)
			continue
		}
		tp := connect.TopicPartition{Topic: back.Topic, Partition: back.Partition}
		place := fmt.Sprintf("offset %d of %s-%d", record.Offset, record.Topic, record.Partition)
		l := letter{back, originalOffset(record), place}
		keyed[tp] = append(keyed[tp], l)
		if !r.force {
			byTopic[tp.Topic] = append(byTopic[tp.Topic], l)
		}
	}
	for topic, letters := range byTopic {
		err := r.checkOtherPartitions(ctx, topic, letters)
		if _, refused := errors.AsType[unsafeLetters](err); refused {
			return 0, badRequest("%v", err)
		} else if err != nil {
			return 0, err
		}
	}
	for tp, letters := range keyed {
		n, err := r.putBackKeyed(ctx, letters)
		if err != nil {
			return 0, err
		}
		if n > 0 {
			out.Topics[tp.Topic] += n
		}
	}
	if err := r.produce(ctx, records); err != nil {
		return 0, err
	}
	for _, back := range records {
		out.Topics[back.Topic]++
	}
	return total, nil
}

func (r *replay) produce(ctx context.Context, records []*kgo.Record) error {
	if err := r.producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("putting records back: %w", err)
	}
	return nil
}

// originalOffset returns the offset in the last report of a dead letter, or -1.
func originalOffset(dead *kgo.Record) int64 {
	for _, h := range slices.Backward(dead.Headers) {
		if offset, err := strconv.ParseInt(string(h.Value), 10, 64); h.Key == errorHeaders+"offset" && err == nil {
			return offset
		}
	}
	return -1
}

func (r *replay) commit(ctx context.Context, partition int32, next int64) error {
	offsets := kadm.Offsets{}
	offsets.AddOffset(r.queue, partition, next, -1)
	if err := r.admin.CommitAllOffsets(ctx, r.group(), offsets); err != nil {
		return fmt.Errorf("committing the replay's offsets in the group %s: %w", r.group(), err)
	}
	return nil
}

const errorHeaders = "__connect.errors."

// original returns a record as it was before a sink refused it, and whether that was a sink of this name.
func (r *replay) original(ctx context.Context, dead *kgo.Record) (back *kgo.Record, ours bool, err error) {
	back = &kgo.Record{Topic: r.single, Partition: -1, Key: dead.Key, Value: dead.Value, Headers: dead.Headers, Timestamp: dead.Timestamp}
	at := len(dead.Headers) - 1 // where the last report begins: the record itself may have come from such a queue
	for ; at >= 0 && dead.Headers[at].Key != errorHeaders+"topic"; at-- {
	}
	partition := int64(-1)
	if at >= 0 {
		back.Headers = slices.Clone(dead.Headers[:at])
		for _, h := range dead.Headers[at:] {
			switch strings.TrimPrefix(h.Key, errorHeaders) {
			case "topic":
				back.Topic = string(h.Value)
			case "partition":
				if n, err := strconv.ParseInt(string(h.Value), 10, 32); err == nil {
					partition = n
				}
			case "stage":
				if string(h.Value) == "KAFKA_CONSUME" { // the report of a batch that was not unpacked has none of its records
					return nil, false, nil
				}
			case "connector.name":
				if string(h.Value) != r.connector {
					return nil, false, nil
				}
			}
		}
	}
	if at < 0 && r.to == "" && len(r.sharers) > 0 {
		return nil, false, badRequest("the record at offset %d of %s-%d does not name its connector, and %s also uses this dead-letter queue: "+
			"name a topic, which then gets all such records", dead.Offset, dead.Topic, dead.Partition, strings.Join(r.sharers, ", "))
	}
	if r.to != "" {
		back.Topic, partition = r.to, -1
	}
	if back.Topic == "" {
		return nil, false, badRequest("the record at offset %d of %s-%d does not say which topic it came from: name a topic",
			dead.Offset, dead.Topic, dead.Partition)
	}
	to, known := r.topics[back.Topic]
	if !known {
		topics, err := r.admin.ListTopics(ctx, back.Topic)
		if err == nil {
			err = topics.Error()
		}
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, false, badRequest("the topic %s, where records of %s belong, is not there: create it, or name another", back.Topic, r.queue)
		}
		if errors.Is(err, kerr.InvalidTopicException) {
			return nil, false, badRequest("%q is not a valid name of a topic", back.Topic)
		}
		if err != nil {
			return nil, false, fmt.Errorf("looking for the topic %s: %w", back.Topic, err)
		}
		to = replayTopic{int32(len(topics[back.Topic].Partitions)), r.onlyDeletes(ctx, back.Topic)}
		r.topics[back.Topic] = to
	}
	if partition < int64(to.partitions) {
		back.Partition = int32(partition)
	}
	r.address(back)
	return back, true, nil
}

// address makes the other sinks skip a record, because they have had it. But compaction replaces it with this copy, and a sink that
// skipped the copy would lack the key.
func (r *replay) address(back *kgo.Record) {
	if r.to == "" && (r.topics[back.Topic].deletes || back.Key == nil) {
		back.Headers = append(slices.Clip(back.Headers), task.ReplayedFor(back.Topic, r.sinkGroup))
	}
}

// onlyDeletes reports whether the cluster says that a topic is not compacted.
func (r *replay) onlyDeletes(ctx context.Context, topic string) bool {
	described, err := r.admin.DescribeTopicConfigs(ctx, topic)
	return err == nil && len(described) == 1 && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
		return c.Key == "cleanup.policy" && c.MaybeValue() == "delete"
	})
}
