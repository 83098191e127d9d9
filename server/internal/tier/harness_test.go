package tier

import (
	"bytes"
	"errors"
	"io"
	"sort"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

var orders = kafka.TopicPartition{Topic: "orders", Partition: 3}

var ordersID = kafka.TopicID{1, 2, 3}

// local is a log, as a replica has it: batches of a few records, with the epochs of their leaders.
type local struct {
	start   int64
	began   int64 // it knows no epoch below
	leader  int32
	batches []batch
}

type batch struct {
	base, next int64
	epoch      int32
	newest     int64
	bytes      []byte
}

func (l *local) end() int64 {
	if len(l.batches) == 0 {
		return l.start
	}
	return l.batches[len(l.batches)-1].next
}

// append writes a batch whose records have successive timestamps.
func (l *local) append(epoch int32, records int, timestamp int64, value []byte) {
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = l.end(), epoch
	b := record.NewBuilder(o)
	for i := range records {
		b.Append(record.Record{Timestamp: timestamp + int64(i), Value: value})
	}
	l.batches = append(l.batches, batch{o.BaseOffset, o.BaseOffset + int64(records), epoch, timestamp + int64(records) - 1, b.Build(nil)})
}

// bytes returns the batches from one offset to another.
func (l *local) bytes(from, to int64) (all []byte) {
	for _, b := range l.batches {
		if b.base >= from && b.next <= to {
			all = append(all, b.bytes...)
		}
	}
	return all
}

func (l *local) segment(from, to int64, epoch int32) Segment {
	b := l.bytes(from, to)
	return Segment{Base: from, End: to, LeaderEpoch: epoch, Log: bytes.NewReader(b), Size: int64(len(b))}
}

// view describes the log to the store. Its leader's epoch is that of its last batch, unless leader says otherwise.
func (l *local) view() Local {
	v := Local{Start: l.start, End: l.end(), LeaderEpoch: l.leader}
	for _, b := range l.batches {
		if n := len(v.Epochs); b.next > l.began && (n == 0 || v.Epochs[n-1].Epoch < b.epoch) {
			v.Epochs = append(v.Epochs, Epoch{b.epoch, max(b.base, l.began)})
		}
		v.LeaderEpoch = max(v.LeaderEpoch, b.epoch)
	}
	v.BatchAt = func(offset int64) ([]byte, error) {
		return l.batches[sort.Search(len(l.batches), func(i int) bool { return l.batches[i].next > offset })].bytes, nil
	}
	return v
}

func open(t *testing.T, store Store) *Tier {
	tier := New(Options{Store: store, Prefix: "kafka", ClusterID: "cluster"})
	t.Cleanup(func() { tier.Close() })
	return tier
}

func load(t *testing.T, tier *Tier, l *local) *Partition {
	t.Helper()
	p := tier.Partition(orders, ordersID, Era{})
	if err := p.Load(t.Context(), l.view()); err != nil {
		t.Fatal(err)
	}
	return p
}

func upload(t *testing.T, p *Partition, s Segment) {
	t.Helper()
	if err := p.Upload(t.Context(), s); err != nil {
		t.Fatal(err)
	}
}

// read reads once, and waits for the bytes.
func read(p *Partition, offset int64, maxBytes int, first bool) (b []byte, s Slice, err error) {
	for {
		ready := make(chan struct{})
		s, err = p.Read(offset, maxBytes, first, func() { close(ready) })
		if !errors.Is(err, ErrComing) {
			break
		}
		<-ready
	}
	if err == nil && s.Range != nil {
		b, err = io.ReadAll(io.NewSectionReader(s.Range, 0, int64(s.Range.Len())))
		s.Range.Release()
	}
	return b, s, err
}

// readAll reads from an offset to the end.
func readAll(t *testing.T, p *Partition, offset int64, maxBytes int) (all []byte) {
	t.Helper()
	for offset < p.End() {
		b, s, err := read(p, offset, maxBytes, true)
		if err != nil {
			t.Fatalf("read at %d: %v", offset, err)
		}
		if s.NextOffset <= offset {
			t.Fatalf("read at %d goes on at %d", offset, s.NextOffset)
		}
		all = append(all, b...)
		offset = s.NextOffset
	}
	return all
}
