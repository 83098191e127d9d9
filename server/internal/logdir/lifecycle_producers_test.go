package logdir

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

type batchKind int8

const (
	plain batchKind = iota
	idempotent
	transactional
	commit
	abort
)

// batch is what the model knows of an appended batch. The zero value stands for offsets that the log never had.
type batch struct {
	kind         batchKind
	producer     int64
	sequence     int32
	first, count int
	epoch        int32
}

func (b batch) isMarker() bool { return b.kind == commit || b.kind == abort }

// The producers of a life. Random moves never end a transaction of lingering.
const (
	idempotentProducer int64 = iota + 1
	firstTransactional
	secondTransactional
	lingering
)

// markerValue is the value of a marker's record.
var markerValue = strings.Repeat("\x00", 6)

// encode returns the bytes of a batch. The first byte of a value is its key.
func (b batch) encode(values []string) ([]byte, commitlog.AppendOptions) {
	a := commitlog.AppendOptions{LeaderEpoch: b.epoch, ProduceVersion: 12}
	o := record.NewBuilderOptions()
	if b.kind != plain {
		o.ProducerID, o.ProducerEpoch, o.Transactional, o.Control = b.producer, 0, b.kind != idempotent, b.isMarker()
	}
	if b.isMarker() {
		a.Origin = commitlog.Coordinator
	} else if b.kind != plain {
		o.BaseSequence = b.sequence
	}
	builder := record.NewBuilder(o)
	for _, value := range values {
		key := []byte(value[:1])
		if b.isMarker() {
			key = []byte{3: byte(abort - b.kind)}
		}
		builder.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: key, Value: []byte(value)})
	}
	return builder.Build(nil), a
}

// producerState is what the batches of a log say about one producer.
type producerState struct {
	last batch // its last batch with records
	open int   // the first offset of its open transaction, or -1
}

func (p producerState) nextSequence() int32 { return p.last.sequence + int32(p.last.count) }

// producer replays the batches in [from, to).
func (a *acknowledged) producer(id int64, from, to int) producerState {
	p := producerState{open: -1}
	for _, b := range a.batches[min(from, to):to] {
		switch {
		case b.producer != id:
		case b.isMarker():
			p.open = -1
		default:
			p.last = b
			if b.kind == transactional && p.open < 0 {
				p.open = b.first
			}
		}
	}
	return p
}

// isAborted reports whether the record at an offset is of a transaction that a marker below end aborts.
func (a *acknowledged) isAborted(offset, end int) bool {
	own := a.batches[offset]
	i := slices.IndexFunc(a.batches[offset:end], func(b batch) bool { return b.producer == own.producer && b.isMarker() })
	return own.kind == transactional && i >= 0 && a.batches[offset+i].kind == abort
}

// drawBatch chooses the kind and the producer of the next batch. A large one is never a marker. Nor does a forgotten producer
// get one: the log would then expect sequence 0, as Kafka does.
func (l *life) drawBatch(a *acknowledged, size int) (batchKind, int64) {
	switch n := l.dice.IntN(8); {
	case n == 0:
		return plain, 0
	case n < 3:
		return idempotent, idempotentProducer
	default:
		id := firstTransactional + int64(n%2)
		if size < 2000 && a.producer(id, a.forgettable, len(a.batches)).open >= 0 {
			return []batchKind{transactional, commit, abort}[l.dice.IntN(3)], id
		}
		return transactional, id
	}
}

// compareState compares what a log derives from its batches with the model. values are its records, which compare has accepted.
// The log may have forgotten the producers of the batches below forgettable. The error is that of a file call.
func (a *acknowledged) compareState(log *commitlog.Log, values []string, forgettable int) (got outcome, why string, err error) {
	epochs, err := log.EpochHistory()
	if err != nil {
		return refused, "", err
	}
	start, end := int(log.StartOffset()), int(log.EndOffset())
	if why := a.compareEpochs(epochs, start, values, end); why != "" {
		return otherEpochs, why, nil
	}
	if why := a.compareProducers(log, forgettable); why != "" {
		return otherProducers, why, nil
	}
	for i, value := range values {
		offset := int64(start + i)
		b := a.batches[offset]
		if value == "" || b.kind != transactional {
			continue
		}
		aborted, err := log.AbortedTxns(offset, offset+1)
		if err != nil {
			return refused, "", err
		}
		hidden := slices.ContainsFunc(aborted, func(t commitlog.AbortedTxn) bool {
			return t.ProducerID == b.producer && t.FirstOffset <= offset && offset <= t.LastOffset
		})
		if hidden != a.isAborted(int(offset), end) {
			return otherAborts, fmt.Sprintf("a reader of %+v is given %+v", b, aborted), nil
		}
	}
	return whole, "", nil
}

func (a *acknowledged) compareEpochs(epochs []commitlog.EpochEntry, start int, values []string, end int) (why string) {
	if n := len(epochs); n > 0 && epochs[n-1].Start > int64(end) {
		return fmt.Sprintf("the log ends at %d and has the epochs %v", end, epochs)
	}
	for i, value := range values {
		got := int32(-1)
		for _, e := range epochs {
			if e.Start <= int64(start+i) {
				got = e.Epoch
			}
		}
		if want := a.batches[start+i].epoch; value != "" && got != want {
			return fmt.Sprintf("offset %d has epoch %d, and the log has the epochs %v", start+i, want, epochs)
		}
	}
	return ""
}

// compareProducers changes nothing in a log that is right. That the next sequence is accepted, each append of a life shows.
func (a *acknowledged) compareProducers(log *commitlog.Log, forgettable int) (why string) {
	start, end := int(log.StartOffset()), int(log.EndOffset())
	known, stable := log.Producers(), end
	for id := idempotentProducer; id <= lingering; id++ {
		got := commitlog.ProducerInfo{LastSequence: -1, TxnFirstOffset: -1}
		if i := slices.IndexFunc(known, func(p commitlog.ProducerInfo) bool { return p.ProducerID == id }); i >= 0 {
			got = known[i]
		}
		want := a.producer(id, 0, end)
		matches := func() bool {
			return got.LastSequence == want.nextSequence()-1 && got.TxnFirstOffset == int64(want.open)
		}
		for from := 1; from <= forgettable && !matches(); from++ {
			want = a.producer(id, from, end)
		}
		if !matches() {
			return fmt.Sprintf("producer %d is %+v, and its batches say %+v", id, got, a.producer(id, 0, end))
		}
		if want.open >= 0 {
			stable = min(stable, max(want.open, start))
		}
		if retry := want.last; retry.count > 0 {
			log.SetWriter(retry.epoch, true)
			bytes, o := retry.encode(slices.Repeat([]string{"retry"}, retry.count))
			if info, err := log.Append(bytes, o, time.Now()); !info.Duplicate || info.FirstOffset != int64(retry.first) {
				return fmt.Sprintf("a retry of %+v gives %+v, %v", retry, info, err)
			}
		}
	}
	if got := noError(log.LastStable(int64(end))); got != int64(stable) {
		return fmt.Sprintf("the last stable offset is %d, and the batches say %d", got, stable)
	}
	return ""
}

// noError returns the result of a call that cannot fail on an intact log.
func noError[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
