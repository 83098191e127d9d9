package commitlog

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/testrun"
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
			moves := []func(){
				scrub, h.deleteRecords, h.unlinkRetired, h.restart,
				func() { h.log.Cool() },
				func() { h.must(h.pass()) },
				func() { h.must(h.pass()) },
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
				scrub()
			}
			h.compactToTheEnd()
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
	h.must(errors.Join(err, h.log.Unlink()))
}

func (h *history) restart() {
	mustClose(h, h.log)
	h.log = h.openClean(h.moves)
}

// pass is clean for a log whose start moves.
func (h *history) pass() error {
	done, err := h.log.Clean(h.Context(), h.options())
	h.firstDirty = done.FirstDirty
	return err
}

// compactToTheEnd lets one pass be given up for a rebuilt index.
func (h *history) compactToTheEnd() {
	for givenUp := 0; h.firstDirty < h.log.EndOffset(); {
		err := h.pass()
		if errors.Is(err, ErrReplaced) && givenUp == 0 {
			givenUp++
			continue
		}
		h.must(err)
	}
}

// checkTable compares the last committed values between the log's start and its last stable offset.
func (h *history) checkTable() {
	h.Helper()
	start, stable := h.log.StartOffset(), h.log.LastStable(h.log.EndOffset())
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
	segs, _, _, err := h.log.cleaning()
	h.must(err)
	for _, seg := range segs {
		entries, err := seg.Txns.All()
		h.must(err)
		if file, err := vfs.ReadFile(h.fs, h.file(seg.Base, segment.TxnIndexSuffix)); len(file) != len(entries)*segment.TxnEntryBytes {
			h.Fatalf("segment %d has the entries %v, and a file of %d bytes: %v", seg.Base, entries, len(file), err)
		}
	}
}
