package producer

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// topic is what a producer knows about a topic.
type topic struct {
	name    string
	id      [16]byte
	lanes   []*lane // by partition; none before the topic is known
	refusal error   // the error for which the topic cannot be written

	sticky int32         // the partition of records without a key
	used   map[int32]int // bytes that went to the sticky partition
	next   int32         // of a round robin
}

// lane is the queue of a partition.
type lane struct {
	topic     *topic
	partition int32
	leader    int32 // -1 is unknown

	// Invariant: the batches that were sent come before the others; flying is how many of them are in flight, without a response yet.
	batches  []*batch
	flying   int
	refused  bool      // a broker rejected a batch; nothing is sent until all batches in flight are answered
	pause    time.Time // nothing is sent before this time
	waiting  bool      // Config.Waiting has been called with an error for this partition
	accepted int       // bytes of the largest batch that was stored
	sends    int       // batches that were sent so far

	identity identity // of an idempotent producer
	known    bool     // a batch of this identity was stored
	sequence int32    // of the next batch that was never sent
}

// batch is a list of records of one partition.
type batch struct {
	entries  []entry
	size     int // bytes, uncompressed
	made     time.Time
	full     bool  // takes no more records
	tries    int   // that a broker answered, or may have got
	sent     bool  // and has a sequence
	flying   bool  // sent and not answered
	unsure   bool  // a broker may have stored it
	err      error // the last error, until handleRefused has handled it
	reason   error // of the last refusal
	sequence int32
	number   int // among the sends of the lane
}

// identity is the producer id and epoch of an idempotent producer.
type identity struct {
	id    int64
	epoch int16
}

var noIdentity = identity{record.NoProducerID, record.NoProducerEpoch}

// add appends a record to the last batch, or starts a new batch. It reports whether it started one, which the sender must learn, because that
// batch's linger time begins and the previous batch is full.
func (l *lane) add(e entry, limit int) (begun bool) {
	if n := len(l.batches); n > 0 {
		if last := l.batches[n-1]; !last.full && !last.sent && last.size+e.size <= limit {
			last.entries = append(last.entries, e)
			last.size += e.size
			return false
		}
		l.batches[n-1].full = true
	}
	b := &batch{entries: []entry{e}, size: record.HeaderLen + e.size, made: time.Now()}
	b.full = b.size >= limit
	l.batches = append(l.batches, b)
	return true
}

// split divides a batch in two. Its sequence numbers stay those of its records.
func (b *batch) split() (first, second *batch) {
	middle := len(b.entries) / 2
	first, second = new(*b), new(*b)
	first.entries, second.entries = b.entries[:middle:middle], b.entries[middle:]
	second.sequence = record.AddSequence(b.sequence, int32(middle))
	for _, half := range []*batch{first, second} {
		half.err, half.tries, half.size = nil, 0, record.HeaderLen
		for _, e := range half.entries {
			half.size += e.size
		}
	}
	return first, second
}

// encode returns a batch as its bytes.
func (b *batch) encode(p *Producer, id identity, c *record.Compressor) []byte {
	o := record.NewBuilderOptions()
	o.Codec, o.Level, o.Compressor = p.Codec, p.Level, c
	if p.Idempotent {
		o.ProducerID, o.ProducerEpoch, o.BaseSequence = id.id, id.epoch, b.sequence
	}
	builder := record.NewBuilder(o)
	for _, e := range b.entries {
		builder.Append(plain(e.record))
	}
	return builder.Build(nil)
}

// plain is a record in the form that batches are made of.
func plain(r *kgo.Record) record.Record {
	out := record.Record{Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, record.RecordHeader{Key: []byte(h.Key), Value: h.Value})
	}
	return out
}

// sizeOf bounds the size of a record in a batch: its numbers take 21 bytes at most.
func sizeOf(r *kgo.Record) int {
	size := 21 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += 10 + len(h.Key) + len(h.Value)
	}
	return size
}

// keyed hashes keys as Kafka's clients do.
var keyed = kgo.StickyKeyPartitioner(nil).ForTopic("")

// partition chooses where a record goes: by its key, or, without one, to a partition that changes when it has got a batch (KIP-794).
func (p *Producer) partition(t *topic, e entry) int32 {
	n := int32(len(t.lanes))
	switch {
	case p.Manual:
		return e.record.Partition
	case p.ByKey != nil:
		if chosen := p.ByKey(e.record.Key, int(n)); chosen != AnyPartition {
			e.record.Partition = int32(chosen)
			return e.record.Partition
		}
	case p.RoundRobin:
		t.next = (t.next + 1) % n
		e.record.Partition = t.next
		return t.next
	case e.record.Key != nil && !p.IgnoreKeys:
		e.record.Partition = int32(keyed.Partition(e.record, int(n)))
		return e.record.Partition
	}
	if used := t.used[t.sticky]; len(t.used) == 0 || used >= p.BatchSize {
		clear(t.used)
		t.sticky = rand.Int32N(n)
	}
	t.used[t.sticky] += e.size
	e.record.Partition = t.sticky
	return t.sticky
}
