package replicas

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// ledger records what clients were told: which value is at each offset of a partition.
type ledger struct {
	sent    int
	known   [partitions]map[int64]string
	end     [partitions]int64 // behind the last of them
	read    [partitions]int64 // how far the consumer is
	epoch   [partitions]int32 // of the last leader that it knew
	flipped int32             // the node that has a damaged log, until all are whole again
	// respondedAt is when each partition last acknowledged a write.
	respondedAt [partitions]time.Duration
	promises

	mu        sync.Mutex // responses come concurrently with the simulator's goroutine, while that waits for them
	responses []response
}

type response struct {
	number         int
	partition      int32
	node           *node
	nodeGeneration int
	offset         int64
	err            error
	acks           int16
	epoch          int32 // in which the record was appended
}

// leader returns the leader of a partition and its epoch, according to a random broker.
func (w *world) leader(p int32) (*node, int32) {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if n.m == nil || n.image == nil {
		return nil, -1
	}
	part := n.image.Topic(topic).Partition(p)
	if part == nil || part.Leader < 1 {
		return nil, -1
	}
	if n = w.nodes[part.Leader-1]; n.m == nil || n.image == nil {
		return nil, -1
	}
	return n, part.LeaderEpoch
}

func value(number int) string { return fmt.Sprintf("value %d %0*d", number, number%50, 0) }

// produce writes to a partition, again and again.
func (w *world) produce(p int32) {
	if w.rest {
		return
	}
	w.after(w.producerPause(p), func() { w.produce(p) })
	n, _ := w.leader(p)
	if n == nil {
		return
	}
	w.ledger.sent++
	number, acks := w.ledger.sent, int16(-1)
	if w.mix == nil && w.one(5) || w.mix != nil && w.rng.IntN(4) < w.mix.acksOne {
		acks = 1
	}
	o, r := record.NewBuilderOptions(), record.Record{Timestamp: 1_700_000_000_000 + int64(number), Value: []byte(value(number))}
	transactional := w.mix != nil && w.mix.transactional && w.one(3) && !w.mix.deletes(number)
	if linked := len(w.worlds) > 1; linked || transactional {
		// Linked clusters both count their producer ids from 1, and some of the source's transactions never end.
		o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = int64(number), 0, 0, !linked || w.link == nil && w.one(20)
		r.Timestamp = time.Now().UnixMilli() // or a restart would forget the producer for its age
	}
	var sender *transactor
	if transactional {
		sender, acks = w.mix.transactor(p, number), -1
		o.ProducerID, o.ProducerEpoch = sender.id, sender.epoch
	}
	a := &response{number: number, partition: p, node: n, nodeGeneration: n.generation, acks: acks}
	if part := n.image.Topic(topic).Partition(p); w.mix != nil && part != nil {
		r.Key, a.epoch = []byte(w.mix.keyOf(number)), part.LeaderEpoch
	}
	if w.mix.deletes(number) {
		r.Value, w.mix.forgets.tombstones[p][string(r.Key)] = nil, number
	}
	r.Headers = w.padding()
	b := record.NewBuilder(o)
	b.Append(r)
	entry := replica.AppendEntry{Topic: topic, Partition: p, Records: b.Build(nil)}
	acknowledged := n.send(&replica.AppendRequest{Acks: acks, Version: 12, Entries: []replica.AppendEntry{entry}}, a)
	if transactional {
		w.endTransaction(p, number, sender, acknowledged)
	}
}

// send appends to a broker, and returns a function that reports whether the broker has acknowledged that. An answer that is not
// nil is completed and given to the ledger.
func (n *node) send(request *replica.AppendRequest, a *response) (acknowledged func() bool) {
	outcome := n.submit(request, a)
	return func() bool { return outcome() == nil }
}

var errPending = errors.New("the broker has not answered")

// submit is send with a function that returns the broker's error, or errPending.
func (n *node) submit(request *replica.AppendRequest, a *response) (outcome func() error) {
	l, err := &n.w.ledger, errPending
	request.Timeout = math.MaxInt64
	request.Done = func(r *replica.AppendRequest) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err = r.Entries[0].Err; a != nil {
			a.offset, a.err = r.Entries[0].BaseOffset, err
			l.responses = append(l.responses, *a)
		}
	}
	n.m.Append(request)
	return func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		return err
	}
}

// recordAcks records the acknowledgements that producers got during an event.
func (w *world) recordAcks() {
	l := &w.ledger
	l.mu.Lock()
	responses := l.responses
	l.responses = nil
	l.mu.Unlock()
	slices.SortFunc(responses, func(a, b response) int { return a.number - b.number })
	for _, a := range responses {
		if a.err == nil {
			l.respondedAt[a.partition] = w.now
		}
		switch {
		case a.err != nil || a.node.generation != a.nodeGeneration:
		case w.mix != nil:
			w.acknowledged(a)
		case a.acks == -1:
			w.transcript.Routine(w.now, "broker %d acknowledges record %d at offset %d of partition %d", a.node.id, a.number, a.offset, a.partition)
			w.report.Acked++
			w.know(a.partition, a.offset, value(a.number), "was acknowledged")
		}
	}
}

// know records the value that a client saw at an offset. No client may have seen another one there.
func (w *world) know(p int32, offset int64, value, how string) {
	l := &w.ledger
	if l.known[p] == nil {
		l.known[p] = map[int64]string{}
	}
	if other, known := l.known[p][offset]; known && other != value {
		w.fail("%.12q %s at offset %d of partition %d, where %.12q was before", value, how, offset, p, other)
	}
	l.known[p][offset] = value
	l.end[p] = max(l.end[p], offset+1)
}

// consume reads what is committed, again and again.
func (w *world) consume(p int32) {
	w.after(w.between(10*time.Millisecond, 100*time.Millisecond), func() { w.consume(p) })
	if p == 0 && (!w.RecordsOnly || w.mix != nil) {
		for _, n := range w.nodes {
			n.tail()
		}
	}
	n, epoch := w.leader(p)
	if n == nil || epoch < w.ledger.epoch[p] { // as clients, which do not go back to a leader that was replaced
		return
	}
	w.ledger.epoch[p] = epoch
	if w.mix != nil { // reads from object storage take real time, so only the last check makes them
		w.ledger.read[p] = max(w.ledger.read[p], n.localStart(p))
	}
	x, err := n.read(p, w.ledger.read[p], consumer, epoch)
	if err != nil {
		if kafka.CodeOf(err) == kafka.OffsetOutOfRange && !n.mayEndEarly(p, epoch) {
			w.fail("a consumer at offset %d of partition %d is out of range: what it has read is gone", w.ledger.read[p], p)
		}
		return
	}
	w.ledger.read[p] = w.each(x, func(offset int64, value string) { w.know(p, offset, value, "was read") }, w.ledger.read[p])
}

// The replica ids of readers: a consumer sees what is committed, a debugging consumer everything.
const (
	consumer   = int32(-1)
	everything = int32(-2)
)

// read reads from an offset on. epoch is the leader epoch that the reader expects, -1 for any replica.
func (n *node) read(p int32, offset int64, who, epoch int32) ([]byte, error) {
	x := n.fetchOne(p, offset, who, epoch)
	return take(x), x.Err
}

// fetchOne returns the response of a broker to a fetch from one partition.
func (n *node) fetchOne(p int32, offset int64, who, epoch int32) *replica.FetchedPartition {
	f := fetchRequest(p, offset, who, epoch)
	n.m.Fetch(f)
	if f.Err != nil {
		return &replica.FetchedPartition{Err: f.Err}
	}
	return &f.Responses[0]
}

func fetchRequest(p int32, offset int64, who, epoch int32) *replica.FetchRequest {
	return &replica.FetchRequest{
		Version: 12, ReplicaID: who, MaxBytes: 1 << 20, SessionEpoch: -1, Done: func(*replica.FetchRequest) {},
		ClientID: linkproto.ClientID("sim"), // the checks compare logs as they are stored
		Partitions: []replica.FetchPartition{{
			Topic: topic, Partition: p, FetchOffset: offset, CurrentLeaderEpoch: epoch, LastFetchedEpoch: -1, LogStartOffset: -1,
			MaxBytes: 1 << 20, HighWatermark: math.MaxInt64, FlushedOffset: -1,
		}},
	}
}

// each yields the records of batches, and returns the offset behind them.
func (w *world) each(b []byte, do func(offset int64, value string), next int64) int64 {
	var d record.Decompressor
	for len(b) > 0 {
		batch, rest, err := record.Next(b)
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			w.fail("a reader got a batch that is damaged: %v", err)
			return next
		}
		for r, err := range batch.Records(&d) {
			if err != nil {
				w.fail("a reader got a batch that is damaged: %v", err)
				return next
			}
			if r.Offset >= next {
				do(r.Offset, string(r.Value))
			}
		}
		next, b = max(next, batch.NextOffset()), rest
	}
	return next
}

// converged reports what is not as it must be some time after all faults ended.
func (w *world) converged() error {
	for _, n := range w.nodes {
		if n.m == nil || n.image == nil || n.stopping {
			return fmt.Errorf("node %d is not up", n.id)
		}
	}
	for p := range int32(partitions) {
		part := w.head.partition(p)
		if part == nil || part.Leader < 1 || len(part.ISR) < len(part.Replicas) {
			return fmt.Errorf("partition %d is %+v", p, part)
		}
		for _, n := range w.holders(p) { // the first read of a damaged batch starts its repair
			if _, err := n.whole(p, everything); err != nil {
				return fmt.Errorf("partition %d cannot be read on node %d: %w", p, n.id, err)
			}
		}
	}
	return w.spreadOut()
}

// check compares the replicas with each other, and with what clients were told.
func (w *world) check() {
	for p := range int32(partitions) {
		leader := w.nodes[w.head.partition(p).Leader-1]
		whole, err := leader.whole(p, everything)
		if err != nil || w.failure != nil {
			w.fail("the leader of partition %d cannot be read: %v", p, err)
			return
		}
		stored := map[int64]string{}
		w.each(whole, func(offset int64, value string) { stored[offset] = value }, 0)
		for offset := range int64(math.MaxInt64) {
			want, known := w.ledger.known[p][offset]
			if known && stored[offset] != want {
				w.fail("partition %d has %.12q at offset %d, where clients saw %.12q", p, stored[offset], offset, want)
				return
			}
			if offset > int64(len(stored)+len(w.ledger.known[p])) {
				break
			}
		}
		for _, n := range w.holders(p) {
			for _, who := range []int32{everything, consumer} { // consumers may read from any replica
				other, err := n.whole(p, who)
				if err != nil {
					w.fail("node %d: partition %d cannot be read by %d: %v", n.id, p, who, err)
					return
				}
				if !bytes.Equal(whole, other) {
					w.fail("partition %d has other bytes on node %d (%d, read by %d) than on its leader, %d (%d)", p, n.id, len(other), who, leader.id, len(whole))
					return
				}
			}
		}
		w.note("partition %d ends with %d records on every broker", p, len(stored))
	}
}

// whole reads all that a replica shows to a reader.
func (n *node) whole(p, who int32) (all []byte, err error) {
	next := int64(0)
	if n.w.mix != nil {
		next = n.localStart(p)
	}
	for {
		b, err := n.read(p, next, who, -1)
		if err != nil || len(b) == 0 {
			return all, err
		}
		all = append(all, b...)
		next = n.w.each(b, func(int64, string) {}, next)
		if n.w.failure != nil {
			return all, nil
		}
	}
}

// turn turns a bit in the first half of a partition's first segment over; false when there is too little.
func turn(disk *vfs.Mem, p int32, rng *rand.Rand) bool {
	f, err := disk.OpenFile(fmt.Sprintf("%s/%s-%d/00000000000000000000.log", logDir, topic, p), os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size < 1000 {
		return false
	}
	at, b := rng.Int64N(size/2), make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		return false
	}
	b[0] ^= 1 << rng.IntN(8)
	_, err = f.WriteAt(b, at)
	return err == nil
}
