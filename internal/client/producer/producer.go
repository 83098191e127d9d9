// Package producer writes records to a cluster as Kafka's own client does: in batches of batch.size for each partition, which are
// sent again, or split where a broker finds them too large, without a loss and in order.
//
// A record waits in a lane, which is the queue of its partition. The first batches of a lane are in flight; when a broker refuses one
// of them, the lane sends nothing more until all of them are answered, and then sends again what is left, from the refused batch on.
// An idempotent producer gives its records sequence numbers, so the broker neither stores a batch twice nor one whose predecessor is missing.
package producer

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// Config says how to write.
type Config struct {
	client.ProducerConfig
	NoCreate bool // a missing topic is not created automatically
	Manual   bool // Partition of a record says where it goes
	// ByKey replaces the partitioner of the properties. It may be nil.
	ByKey KeyPartitioner

	// Waiting is called when a broker refuses a batch that is sent again, and with nil when the partition takes batches again.
	// It may be nil.
	Waiting func(topic string, partition int32, reason error)
}

// Producer sends records. It is safe for concurrent use.
type Producer struct {
	Config
	client *kgo.Client
	ctx    context.Context // ends with Close
	close  context.CancelFunc
	wake   chan struct{} // the sender has something to look at
	loops  sync.WaitGroup

	mu          sync.Mutex
	changed     *sync.Cond // signals a change of free memory, of a topic, or of the number of open records
	topics      map[string]*topic
	nodes       map[int32]*node
	id          identity // for partitions that have none yet
	identifying bool     // a producer id is being requested
	refreshing  bool     // metadata is being requested
	refreshed   time.Time
	stale       bool  // the metadata needs a refresh
	refusal     error // why the request for metadata or for a producer id was refused
	buffered    int   // bytes
	open        int   // records whose promise was not called
	flushing    int   // calls of Flush
	settled     []settlement
	notifying   bool // a goroutine calls promises
}

// Promise is called once for each record, in the order of its partition; it must not call the Producer.
type Promise func(*kgo.Record, error)

// entry is a record with its promise.
type entry struct {
	record  *kgo.Record
	promise Promise
	size    int
}

// settlement is the final outcome of some records, whose promises are yet to be called.
type settlement struct {
	entries []entry
	err     error
}

// New returns a producer, which is a hook of the client that Start gets.
func New(c Config) *Producer {
	p := &Producer{Config: c, wake: make(chan struct{}, 1), topics: make(map[string]*topic), nodes: make(map[int32]*node), id: noIdentity}
	p.changed = sync.NewCond(&p.mu)
	return p
}

// Start begins to send through a client. Close ends it, before the client is closed.
func (p *Producer) Start(client *kgo.Client) {
	p.client = client
	p.ctx, p.close = context.WithCancel(context.Background())
	p.loops.Go(p.send)
}

// Close gives up on records that are not acknowledged; Flush waits for them.
func (p *Producer) Close() {
	p.close()
	p.loops.Wait()
	p.mu.Lock()
	for _, t := range p.topics {
		for _, l := range t.lanes {
			for _, b := range l.batches {
				p.settle(b, kgo.ErrClientClosed)
			}
			l.batches = nil
		}
	}
	p.mu.Unlock()
	p.callPromises()
}

// Produce adds a record to the batch of its partition. It waits for the topic to be known and for free space in the buffer. A record that
// cannot be sent has its promise called with the reason.
func (p *Producer) Produce(ctx context.Context, r *kgo.Record, promise Promise) {
	if r.Timestamp.IsZero() {
		r.Timestamp = time.Now()
	}
	r.Timestamp = r.Timestamp.Truncate(time.Millisecond)
	e := entry{r, promise, sizeOf(r)}
	p.mu.Lock()
	p.open++
	if err := p.add(ctx, e); err != nil {
		p.settled = append(p.settled, settlement{[]entry{e}, err})
	}
	p.mu.Unlock()
	p.callPromises()
}

// add puts a record into a lane.
func (p *Producer) add(ctx context.Context, e entry) error {
	if err := p.fits(e.size); err != nil {
		return err
	}
	t := p.topics[e.record.Topic]
	if t == nil {
		t = &topic{name: e.record.Topic, used: make(map[int32]int)}
		p.topics[t.name] = t
	}
	if len(t.lanes) == 0 {
		p.stale = true
		p.rouse()
		err := p.await(ctx, func() bool { return len(t.lanes) > 0 || t.refusal != nil || p.refusal != nil })
		switch {
		case t.refusal != nil:
			return t.refusal
		case p.refusal != nil:
			return p.refusal
		case err == errBlocked:
			return detail(kerr.RequestTimedOut, "Topic %s not present in metadata after %d ms.", t.name, p.MaxBlock.Milliseconds())
		case err != nil:
			return err
		}
	}
	if p.buffered > 0 && p.buffered+e.size > p.BufferMemory {
		p.rouse()
		err := p.await(ctx, func() bool { return p.buffered == 0 || p.buffered+e.size <= p.BufferMemory })
		if err == errBlocked {
			return detail(kerr.RequestTimedOut, "Failed to allocate %d bytes within the configured max blocking time %d ms.", e.size, p.MaxBlock.Milliseconds())
		}
		if err != nil {
			return err
		}
	}
	partition := p.partition(t, e)
	if partition < 0 || int(partition) >= len(t.lanes) {
		return detail(kerr.UnknownTopicOrPartition, "Topic %s has no partition %d.", t.name, partition)
	}
	l := t.lanes[partition]
	p.buffered += e.size
	if l.add(e, p.BatchSize) || p.Linger == 0 {
		p.rouse()
	}
	return nil
}

var errBlocked = fmt.Errorf("max.block.ms has passed")

// await waits for a condition, at most for max.block.ms.
func (p *Producer) await(ctx context.Context, ready func() bool) error {
	broadcast := func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.changed.Broadcast()
	}
	defer context.AfterFunc(ctx, broadcast)()
	defer context.AfterFunc(p.ctx, broadcast)()
	began := time.Now()
	if p.MaxBlock > 0 {
		defer time.AfterFunc(p.MaxBlock, broadcast).Stop()
	}
	for !ready() {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case p.ctx.Err() != nil:
			return kgo.ErrClientClosed
		case p.MaxBlock > 0 && time.Since(began) >= p.MaxBlock:
			return errBlocked
		}
		p.changed.Wait()
	}
	return nil
}

// Flush sends what is buffered and waits until all promises were called.
func (p *Producer) Flush(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.changed.Broadcast()
	})()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.flushing++
	defer func() { p.flushing-- }()
	p.rouse()
	for p.open > 0 && ctx.Err() == nil {
		p.changed.Wait()
	}
	return context.Cause(ctx)
}

// ProduceSync sends one record and waits for its end.
func (p *Producer) ProduceSync(ctx context.Context, r *kgo.Record) error {
	ended := make(chan error, 1)
	p.Produce(ctx, r, func(_ *kgo.Record, err error) { ended <- err })
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// settle takes the records of a batch out of the buffer, with their end.
func (p *Producer) settle(b *batch, err error) {
	for _, e := range b.entries {
		p.buffered -= e.size
	}
	p.settled = append(p.settled, settlement{b.entries, err})
	p.changed.Broadcast()
}

// callPromises calls the promises of records that have ended, one goroutine at a time, so that they come in order.
func (p *Producer) callPromises() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.notifying || len(p.settled) == 0 {
		return
	}
	p.notifying = true
	for len(p.settled) > 0 {
		some := p.settled
		p.settled = nil
		p.mu.Unlock()
		n := 0
		for _, s := range some {
			for _, e := range s.entries {
				e.promise(e.record, s.err)
			}
			n += len(s.entries)
		}
		p.mu.Lock()
		p.open -= n
	}
	p.notifying = false
	p.changed.Broadcast()
}

// rouse has the sender look at the lanes.
func (p *Producer) rouse() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// detail is the error of a code with a text of its own.
func detail(code *kerr.Error, format string, args ...any) error {
	return &kadm.ErrAndMessage{Err: code, ErrMessage: fmt.Sprintf(format, args...)}
}

// Check returns the error of a record that is too large for a request. It needs no Start.
func (p *Producer) Check(r *kgo.Record) error { return p.fits(sizeOf(r)) }

func (p *Producer) fits(recordSize int) error {
	if size := record.HeaderLen + recordSize; size > p.RequestSize {
		return detail(kerr.MessageTooLarge, "The message is %d bytes when serialized which is larger than %d, "+
			"which is the value of the max.request.size configuration.", size, p.RequestSize)
	}
	return nil
}
