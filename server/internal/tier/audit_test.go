package tier

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestAudit(t *testing.T) {
	// change edits the object at offset 10 with a suffix.
	change := func(suffix string, edit func([]byte) []byte) func(*Memory, *Partition, *local) {
		return func(m *Memory, _ *Partition, _ *local) {
			for key, o := range m.take(10, suffix) {
				o.body = edit(append([]byte{}, o.body...))
				m.objects[key] = o
			}
		}
	}
	flip := func(b []byte) []byte {
		b[len(b)-1] ^= 1
		return b
	}
	// thinned leaves the leader one record of its second batch, with a value.
	thinned := func(value string) func(*Memory, *Partition, *local) {
		return func(_ *Memory, _ *Partition, l *local) {
			whole := &local{start: 5}
			whole.append(1, 5, 1000, []byte(value))
			thin, err := new(record.Builder).Thin(nil, whole.batches[0].bytes, 0, []bool{false, true}, nil)
			must(t, err)
			l.start, l.batches[1].bytes = 0, thin
		}
	}
	// without copies the offsets 10 to 19 again, and leaves out one of their two batches.
	without := func(batch int) func(*Memory, *Partition, *local) {
		return func(_ *Memory, p *Partition, l *local) {
			l.start = 0
			other := &local{batches: slices.Delete(slices.Clone(l.batches), batch, batch+1)}
			upload(t, p, other.segment(10, 20, 2))
		}
	}
	for _, c := range []struct {
		name   string
		harm   func(*Memory, *Partition, *local)
		read   bool
		offset int64
		says   string // empty for no flaw
	}{
		{name: "no alarm for overlapping objects", read: true, harm: func(_ *Memory, p *Partition, l *local) { upload(t, p, l.segment(15, 35, 1)) }},
		{name: "no alarm for an unfinished upload, or one of a dropped branch", read: true, harm: func(m *Memory, p *Partition, _ *local) {
			for _, key := range []string{
				(&segment{dir: p.dir, base: 30, end: 40, copied: 1, epoch: 1}).key(logSuffix),
				(&segment{dir: p.dir, base: 25, end: 45}).key(logSuffix), (&segment{dir: p.dir, base: 25, end: 45}).key(indexSuffix),
			} {
				must(t, m.Put(t.Context(), key, strings.NewReader("other"), 5))
			}
		}},
		{name: "no alarm for a local log that begins elsewhere", read: true, harm: func(_ *Memory, _ *Partition, l *local) { l.start = 5 }},
		{name: "no alarm for records that the leader's cleaner once removed", read: true, harm: thinned("value 1")},
		{name: "no alarm for a batch that it removed", read: true, harm: func(_ *Memory, _ *Partition, l *local) {
			l.start, l.batches = 0, slices.Delete(l.batches, 1, 2)
		}},
		{"another record in a compacted batch", thinned("other 1"), true, 5, "another batch"},
		{"a segment without its first batch", without(2), true, 10, "lacks the leader's batch"},
		{"a segment without its last batch", without(3), true, 15, "lacks the leader's batch"},
		{"a lost segment", func(m *Memory, _ *Partition, _ *local) { m.take(10, logSuffix) }, false, 10, "lacks the object"},
		{"a lost index", func(m *Memory, _ *Partition, _ *local) { m.take(20, indexSuffix) }, false, 20, "lacks the object"},
		{"a hole that the leader knows", func(m *Memory, p *Partition, l *local) {
			m.take(10, logSuffix, indexSuffix)
			must(t, p.Refresh(t.Context(), l.view()))
		}, false, 10, "lacks the offsets 10 to 19"},
		{"a short segment", change(logSuffix, func(b []byte) []byte { return b[1:] }), false, 10, "and its index is for"},
		{"a damaged index", change(indexSuffix, flip), false, 10, "damaged index"},
		{"a damaged batch that is not read", change(logSuffix, flip), false, 0, ""},
		{"a damaged batch", change(logSuffix, flip), true, 15, "damaged batch"},
		{"another epoch", func(_ *Memory, _ *Partition, l *local) {
			l.start = 0
			for i := range l.batches[3:] {
				l.batches[3+i].epoch = 2
			}
		}, false, 15, "another leader epoch"},
		{"another batch", func(_ *Memory, _ *Partition, l *local) {
			l.start = 0
			flip(l.batches[1].bytes)
		}, true, 5, "another batch"},
	} {
		l := &local{}
		for i := range 8 {
			l.append(1, 5, 1000, fmt.Append(nil, "value ", i))
		}
		store := tiered(t, l, 30)
		p := load(t, open(t, store), l)
		c.harm(store, p, l)
		flaw, err := p.Audit(t.Context(), Audit{
			Local: func() (Local, error) { return l.view(), nil }, Read: c.read, Wait: func(context.Context, int) error { return nil },
		})
		must(t, err)
		if (flaw == nil) != (c.says == "") || flaw != nil && (flaw.Offset != c.offset || !strings.Contains(flaw.Text, c.says)) {
			t.Errorf("%s: got %+v, want %q at offset %d", c.name, flaw, c.says, c.offset)
		}
		if reported := slices.Contains(p.Holes(), Hole{c.offset, c.offset + 1}); strings.HasPrefix(c.says, "another") && !reported {
			t.Errorf("%s: the holes are %v", c.name, p.Holes())
		}
	}
}

func TestAnotherBatchIsReportedUntilTheLeadersIsBack(t *testing.T) {
	l := &local{}
	for i := range 8 {
		l.append(1, 5, 1000, fmt.Append(nil, "value ", i))
	}
	store := tiered(t, l, 30)
	p := load(t, open(t, store), l)
	right := store.take(0, logSuffix)
	other := &local{}
	other.append(1, 5, 1000, []byte("other 0"))
	for key, o := range right {
		o.body = slices.Concat(other.batches[0].bytes, o.body[len(other.batches[0].bytes):])
		store.objects[key] = o
	}
	audit := func(when string, read, flawed bool) {
		t.Helper()
		flaw, err := p.Audit(t.Context(), Audit{
			Local: func() (Local, error) { return l.view(), nil }, Read: read, Wait: func(context.Context, int) error { return nil },
		})
		if err != nil || (flaw != nil) != flawed || (len(p.Holes()) > 0) != flawed {
			t.Errorf("%s: got %+v, %v, and the holes %v", when, flaw, err, p.Holes())
		}
	}
	l.start = 0
	audit("at first", true, true)
	l.start = 30
	readAll(t, p, 0, 1<<20)
	must(t, p.Refresh(t.Context(), l.view()))
	audit("after a read and a listing, and without the local batch", false, true)
	maps.Copy(store.objects, right)
	audit("with the object back", false, false)
}
