package commitlog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestTheLifeOfACompactedLog draws writes, passes, scrubs, deletions and restarts. After each, a reader of committed records gets the
// model's last value of each key, and the index files have what the log has in memory. A healthy log has no index rebuilt. Then one
// index is harmed, and compaction to the end must not change what the reader got before.
func TestTheLifeOfACompactedLog(t *testing.T) {
	testrun.Sequential(t)
	harms := slices.Sorted(maps.Keys(indexHarms))
	for seed := range 20 * auditSeeds() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHistory(t, seed)
			scrub := func() { h.must(h.log.Scrub(t.Context(), unlimited{})) }
			pass := func() { h.pass(h.sometimes(h.deleteRecords)) }
			moves := []func(){
				pass, pass, scrub, h.deleteRecords, h.unlinkRetired, h.restart,
				func() { h.log.Cool() },
				func() { h.must(h.log.Scrub(t.Context(), h.sometimes(pass))) },
			}
			for range 12 {
				h.interleave(1 + h.dice.IntN(5))
				if h.dice.IntN(2) == 0 {
					h.play("|")
				}
				moves[h.dice.IntN(len(moves))]()
				h.checkTable()
				h.checkIndexFiles()
			}
			h.interleave(10)
			for id := range int64(3) {
				h.end(10+id, false)
			}
			h.deleteRecords()
			h.play("|")
			if len(h.txnIndexes()) > 0 {
				h.harmIndex(indexHarms[harms[h.dice.IntN(len(harms))]])
			}
			if seed%2 == 0 {
				h.must(h.log.Scrub(t.Context(), h.sometimes(pass)))
			}
			h.compactToTheEnd(h.sometimes(h.deleteRecords))
			scrub()
			h.checkTable()
		})
	}
}

// interleave writes batches of one record and markers, for three producers.
func (h *history) interleave(batches int) {
	if h.producers[12] == nil {
		h.producers[12] = &source{txn: true}
	}
	for range batches {
		id := 10 + h.dice.Int64N(3)
		if h.dice.IntN(5) < 2 {
			h.end(id, h.dice.IntN(2) == 0)
			continue
		}
		o := record.NewBuilderOptions()
		o.Transactional, o.ProducerID, o.ProducerEpoch = true, id, h.producers[id].epoch
		w := written{key: fmt.Sprint(h.dice.IntN(9)), value: fmt.Sprint(len(h.written)), producer: id, state: open}
		b := record.NewBuilder(o)
		b.Append(record.Record{Timestamp: h.now.UnixMilli(), Key: []byte(w.key), Value: []byte(w.value)})
		_, err := h.log.Append(b.Build(nil), AppendOptions{Origin: Coordinator}, h.now) // it has no sequences
		h.must(err)
		h.written = append(h.written, w)
	}
	mustFlush(h, h.log)
}

func (h *history) deleteRecords() {
	start := h.log.StartOffset()
	h.must(h.log.AdvanceStart(start + h.dice.Int64N(h.log.EndOffset()-start)))
}

func (h *history) unlinkRetired() {
	h.now = h.now.Add(2 * time.Minute)
	_, err := h.log.Retain(h.now, h.log.EndOffset())
	h.must(errors.Join(err, h.log.UnlinkRetired()))
}

func (h *history) restart() {
	mustClose(h, h.log)
	h.log = h.openClean(h.moves)
}

// countdown is a limiter that interrupts a walk once.
type countdown struct {
	left int
	do   func()
}

func (c *countdown) Wait(context.Context, int) error {
	c.left--
	if c.left == 0 {
		c.do()
	}
	return nil
}

// sometimes draws the step of a walk at which do is called. Short walks end before it.
func (h *history) sometimes(do func()) Limiter {
	return &countdown{left: 1 + h.dice.IntN(1<<h.dice.IntN(10)), do: do}
}

// pass compacts, and also calls the limiter before the first read. Only a new start or a rebuilt index may make it give up.
func (h *history) pass(limiter Limiter) {
	o := h.options()
	keys := o.Keys
	o.Limiter, o.Keys = limiter, func(maxKeys int64) *KeyMap {
		h.must(limiter.Wait(h.Context(), 0))
		return keys(maxKeys)
	}
	start, rebuilds := h.log.StartOffset(), h.log.TxnIndexRebuilds()
	done, err := h.log.Clean(h.Context(), o)
	h.firstDirty = done.FirstDirty
	if !errors.Is(err, ErrSegmentsChanged) || h.log.StartOffset() == start && h.log.TxnIndexRebuilds() == rebuilds {
		h.must(err)
	}
}

func (h *history) compactToTheEnd(limiter Limiter) {
	for h.firstDirty < h.log.EndOffset() {
		h.pass(limiter)
	}
}

// checkTable compares the last committed values between the log's start and its last stable offset.
func (h *history) checkTable() {
	h.Helper()
	start, stable := h.log.StartOffset(), noError(h.log.LastStable(h.log.EndOffset()))
	got, want := map[string]string{}, map[string]string{}
	for _, w := range h.written[start:stable] {
		if w.state == committed {
			want[w.key] = w.value
		}
	}
	for _, s := range h.read(h.log) {
		if !s.aborted && s.offset < stable {
			got[s.key] = s.value
		}
	}
	if !maps.Equal(got, want) {
		h.Fatalf("a reader gets %v, want %v", got, want)
	}
}

// checkIndexFiles reads by name, since an open descriptor hides an unlinked file.
func (h *history) checkIndexFiles() {
	h.Helper()
	if n := h.log.TxnIndexRebuilds(); n > 0 {
		h.Fatalf("%d indexes of a healthy log were rebuilt", n)
	}
	segs, _, _, err := h.log.segmentsToClean()
	h.must(err)
	for _, seg := range segs {
		entries, err := seg.Txns.All()
		h.must(err)
		if file, err := vfs.ReadFile(h.fs, h.file(seg.Base, segment.TxnIndexSuffix)); len(file) != len(entries)*segment.TxnEntryBytes {
			h.Fatalf("segment %d has the entries %v, and a file of %d bytes: %v", seg.Base, entries, len(file), err)
		}
	}
}
