package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// The headers of the records that this registry writes. Confluent's registry ignores headers.
const (
	leaderHeader = "millrace-leader"
	maxIDsHeader = "millrace-max-ids"
)

// journal follows the schemas topic, applies its records to the registry's state, and appends new records to it.
type journal struct {
	client    *kgo.Client
	reader    *live.Reader // of client
	tails     *kgo.Client  // for catchUp, whose fetches must not queue behind those of the reader
	topic     string
	clusterID string
	log       *slog.Logger
	snapshot  atomic.Pointer[state.Snapshot]
	linked    atomic.Pointer[knownLink]

	// Only the writer goroutine uses these fields. A producer serves one incarnation of the topic, because kgo caches the topic id, and its
	// sequence numbers would repeat after a purge.
	options  []kgo.Opt
	producer *kgo.Client
	produces *state.Machine // identifies the incarnation of the topic that producer serves

	mu      sync.Mutex
	machine *state.Machine
	next    int64           // the offset after the last record that was applied
	moved   chan struct{}   // closed when next moves
	refused map[int64]error // by offset: why records of this instance were not applied; kept until the writer has checked
	stale   []state.Record  // the records of a fenced leader, until the current leader has overwritten them
	mine    string          // the name of this instance in the leader header
	// rewritten is non-nil from when the topic is recreated until the old snapshot is written back. It has the keys of the new topic's
	// records; see restore.go.
	rewritten    map[string]bool
	replacements chan struct{} // signals that the old snapshot must be written back
}

func openJournal(ctx context.Context, cfg *Config) (*journal, error) {
	clusterID, err := prepare(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", cfg.Topic, err)
	}
	options := append([]kgo.Opt{
		kgo.FetchMaxWait(5 * time.Second), kgo.FetchMaxBytes(16 << 20), kgo.FetchMaxPartitionBytes(4 << 20), kgo.MaxConcurrentFetches(1),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(state.MaxRecord),
		kgo.RecordDeliveryTimeout(cfg.Timeout), kgo.ProduceRequestTimeout(cfg.Timeout), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.AllowIdempotentProduceCancellation(), // a write ends in time while brokers are away; the next term fences its records
	}, cfg.Kafka...)
	tails, err := transport.NewClient(options...)
	if err != nil {
		return nil, err
	}
	// A promoted topic ends with a marker. With it, catchUp need not ask whether a record is left.
	reader, err := live.NewReader(live.ReaderConfig{Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return transport.NewClient(slices.Concat(options, more)...)
	}})
	if err != nil {
		tails.Close()
		return nil, err
	}
	reader.Assign(fromStart(cfg.Topic))
	j := &journal{client: reader.Client(), reader: reader, tails: tails, options: options, replacements: make(chan struct{}, 1),
		topic: cfg.Topic, clusterID: clusterID, log: cfg.Log, machine: state.NewMachine(), moved: make(chan struct{}), refused: make(map[int64]error)}
	j.snapshot.Store(j.machine.Snapshot())
	j.linked.Store(&knownLink{})
	return j, nil
}

func fromStart(topic string) map[string]map[int32]kgo.Offset {
	return map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}
}

// prepare makes the topic when it is missing, and refuses one that would lose schemas. It has a client of its own: the one
// that reads should meet a topic that is there.
func prepare(ctx context.Context, cfg *Config) (clusterID string, err error) {
	client, err := transport.NewClient(cfg.Kafka...)
	if err != nil {
		return "", err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	metadata, err := admin.Metadata(ctx, cfg.Topic)
	if err != nil {
		return "", err
	}
	topic := metadata.Topics[cfg.Topic]
	if errors.Is(topic.Err, kerr.UnknownTopicOrPartition) {
		factor := cfg.ReplicationFactor
		if factor == 0 {
			factor = min(3, max(1, len(metadata.Brokers)))
		}
		compact, limit := "compact", fmt.Sprint(state.MaxRecord)
		_, err := admin.CreateTopic(ctx, 1, int16(factor), map[string]*string{"cleanup.policy": &compact, "max.message.bytes": &limit}, cfg.Topic)
		if errors.Is(err, kerr.TopicAlreadyExists) { // another instance was faster
			err = nil
		}
		return metadata.Cluster, err
	}
	if topic.Err != nil || cfg.AnyTopic {
		return metadata.Cluster, topic.Err
	}
	if n := len(topic.Partitions); n != 1 {
		return "", fmt.Errorf("it has %d partitions; a registry's topic has one", n)
	}
	configs, err := admin.DescribeTopicConfigs(ctx, cfg.Topic)
	if err != nil {
		return "", err
	}
	for _, c := range configs {
		for _, setting := range c.Configs {
			if setting.Key == "cleanup.policy" && setting.MaybeValue() != "compact" {
				return "", fmt.Errorf("its cleanup.policy is %s, which deletes schemas; `millrace config set topic %s cleanup.policy=compact` keeps them", setting.MaybeValue(), cfg.Topic)
			}
		}
	}
	return metadata.Cluster, nil
}

// read applies records until the context ends.
func (j *journal) read(ctx context.Context) {
	for ctx.Err() == nil {
		polled := j.reader.Poll(ctx, 0)
		if j.replaced(ctx, polled) {
			j.rewind()
			continue
		}
		for _, n := range polled.Notices {
			switch {
			case n.Kind == live.Replaced:
				j.beginAgain(true)
			case n.Kind == live.Failing && errors.Is(n.Err, kerr.UnknownTopicID) && j.position() > 0:
				// Verdict: elsewhere: Another client has written, deleted or recreated what the registry stores.
				j.log.Error("the registry's schemas topic was deleted, and the schemas are only in memory; keep the registry running, "+
					"and it writes them back when the topic is created again with cleanup.policy=compact", "topic", n.Topic)
			case n.Kind == live.Failing && !kerr.IsRetriable(n.Err):
				// Verdict: harmless.
				j.log.Warn("cannot read the schemas topic; will retry", "topic", n.Topic, "err", n.Err)
			}
		}
		if polled.Fetches.NumRecords() > 0 {
			j.apply(polled.Fetches.Records())
		}
	}
}

func (j *journal) apply(records []*kgo.Record) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, record := range records {
		if j.next = record.Offset + 1; record.Attrs.IsControl() {
			continue
		}
		r := recordOf(record)
		err := j.machine.Apply(r)
		j.noteKey(r, errors.Is(err, state.ErrFenced))
		if err != nil {
			// Verdict: elsewhere: Another client has written, deleted or recreated what the registry stores.
			j.log.Warn("skipping an invalid record of the schemas topic", "offset", record.Offset, "err", err)
			if r.Leader.Instance == j.mine {
				j.refused[record.Offset] = err
			}
			if errors.Is(err, state.ErrFenced) { // also one of this instance, which may lead again
				j.stale = append(j.stale, r)
			}
		}
	}
	if j.rewritten == nil {
		j.snapshot.Store(j.machine.Snapshot())
	}
	close(j.moved)
	j.moved = make(chan struct{})
}

func recordOf(record *kgo.Record) state.Record {
	r := state.Record{Key: record.Key, Value: record.Value, Timestamp: max(record.Timestamp.UnixMilli(), 0)}
	for _, h := range record.Headers {
		switch h.Key {
		case leaderHeader:
			r.Leader, _ = state.ParseLeader(string(h.Value)) // what cannot be read is of another make
		case maxIDsHeader:
			r.MaxIDs = h.Value
		}
	}
	return r
}

// position is the offset after the last record that was applied.
func (j *journal) position() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.next
}

// Position implements scan.Follower. The registry reads only partition 0, so it lacks nothing of another.
func (j *journal) Position(_ string, partition int32) (int64, <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if partition != 0 {
		return scan.Endless, j.moved
	}
	return j.next, j.moved
}

// wait returns when the record before an offset is applied.
func (j *journal) wait(ctx context.Context, next int64) error {
	for {
		at, moved := j.Position(j.topic, 0)
		if at >= next {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-moved:
		}
	}
}

// catchUp applies all records that the topic has now. It waits for a topic that is missing or has no leader.
func (j *journal) catchUp(ctx context.Context) error {
	for {
		tail := scan.Tail{Client: j.tails, Topic: j.topic, Isolation: scan.Uncommitted}
		_, err := tail.Sync(ctx, j)
		if err == nil {
			return nil
		}
		if !kerr.IsRetriable(err) || retry.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("topic %s: %w", j.topic, err)
		}
	}
}

// append writes records in one batch and returns when they are applied here, too.
func (j *journal) append(ctx context.Context, records []state.Record) error {
	batch := make([]*kgo.Record, 0, len(records))
	for _, r := range records {
		j.mu.Lock()
		aliases := j.machine.Aliases(r.Key)
		j.mu.Unlock()
		for _, key := range aliases { // compaction must not bring back what an older key says
			batch = append(batch, j.record(state.Record{Key: key, Leader: r.Leader}))
		}
		batch = append(batch, j.record(r))
	}
	if err := j.produce(ctx, batch); err != nil {
		return err
	}
	if outdated, _ := j.reader.Outdated(ctx, j.topic); len(outdated) > 0 { // the position is one of the old topic
		return errors.New("it was deleted and created again")
	}
	if err := j.wait(ctx, batch[len(batch)-1].Offset+1); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	var all []error
	for _, record := range batch {
		if err := j.refused[record.Offset]; err != nil {
			all = append(all, err)
			delete(j.refused, record.Offset)
		}
	}
	return errors.Join(all...)
}

func (j *journal) produce(ctx context.Context, batch []*kgo.Record) (err error) {
	j.mu.Lock()
	machine := j.machine
	j.mu.Unlock()
	if j.produces != machine {
		j.closeProducer()
		if j.producer, err = transport.NewClient(j.options...); err != nil {
			return err
		}
		j.produces = machine
	}
	if err = j.producer.ProduceSync(ctx, batch...).FirstErr(); errors.Is(err, kerr.UnknownTopicID) {
		j.closeProducer()
	}
	return err
}

func (j *journal) closeProducer() {
	if j.producer != nil {
		j.producer.Close()
	}
	j.producer, j.produces = nil, nil
}

func (j *journal) close() {
	j.closeProducer()
	j.reader.Close()
	j.tails.Close()
}

func (j *journal) record(r state.Record) *kgo.Record {
	record := &kgo.Record{Topic: j.topic, Key: r.Key, Value: r.Value}
	if r.Leader != (state.Leader{}) {
		record.Headers = []kgo.RecordHeader{{Key: leaderHeader, Value: []byte(r.Leader.String())}}
	}
	if r.MaxIDs != nil {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: maxIDsHeader, Value: r.MaxIDs})
	}
	return record
}

// term returns whose term it is.
func (j *journal) term() state.Leader {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.machine.Leader()
}

// repair writes what is known now under the keys that former leaders wrote too late. After a failure, the next call continues with
// the batch that failed. Only the writer calls it.
func (j *journal) repair(ctx context.Context, term state.Leader) error {
	for {
		if repaired, err := j.repairBatch(ctx, term); repaired < restoreBatch || err != nil {
			return err
		}
	}
}

func (j *journal) repairBatch(ctx context.Context, term state.Leader) (repaired int, err error) {
	j.mu.Lock()
	clear(j.refused)
	machine, records := j.machine, make([]state.Record, min(len(j.stale), restoreBatch))
	for i := range records {
		records[i] = machine.Current(j.stale[i])
		records[i].Leader = term
	}
	j.mu.Unlock()
	err = j.appendAll(ctx, records, restoreBatch)
	if errors.Is(err, kerr.MessageTooLarge) {
		err = j.repairFitting(ctx, records)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.machine != machine || err != nil {
		return 0, err
	}
	j.stale = slices.Delete(j.stale, 0, len(records))
	return len(records), nil
}

// repairFitting leaves out the repairs that are larger than max.message.bytes, since they would block all changes.
func (j *journal) repairFitting(ctx context.Context, records []state.Record) error {
	for _, r := range records {
		if err := j.append(ctx, []state.Record{r}); errors.Is(err, kerr.MessageTooLarge) {
			// Verdict: elsewhere: Another client has written, deleted or recreated what the registry stores.
			j.log.Error("cannot overwrite a stale record that a former registry leader wrote to the schemas topic after it lost the "+
				"leadership, so compaction may keep it in place of the valid record with that key", "key", string(r.Key), "err", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}
