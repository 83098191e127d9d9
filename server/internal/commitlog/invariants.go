package commitlog

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// This file has the assertions that run in builds with the tag "invariants". The journal is the write-ahead log of the log directory.

// CheckFlushed returns an error unless the log's offsets are in order, and the bytes below the flushed offset are durable in their files or
// in a journal. It is for builds with the tag "invariants".
func (l *Log) CheckFlushed() error {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	h := l.hot
	if h == nil {
		return nil
	}
	start, recovery, flushed, end := l.start.Load(), l.recoveryPoint.Load(), l.flushed.Load(), l.end.Load()
	if recovery > flushed || flushed > end || start > end {
		return fmt.Errorf("%s has the start %d, the recovery point %d, the flushed offset %d and the end %d", l.tp, start, recovery, flushed, end)
	}
	at, _ := h.boundaries.find(flushed)
	for i, seg := range h.segs {
		needed, durable, journalable := seg.SyncState()
		if seg == at.seg {
			needed = at.position
		} else if i+1 == len(h.segs) || h.segs[i+1].Base > flushed {
			continue
		}
		if !journalable { // a truncation that is not fsynced yet is recorded as one unsynced byte
			needed--
		}
		if durable < needed {
			return fmt.Errorf("%s is flushed up to %d, but only %d of %d bytes of the segment %d are durable",
				l.tp, flushed, durable, needed, seg.Base)
		}
	}
	return nil
}

// assertNotJournaled runs before segments are truncated or replaced, and checks that none of them has bytes that are durable only in
// the journal. After a crash, the journal's replay would write those old bytes over the new ones.
func (l *Log) assertNotJournaled(segs []*segment.Segment) {
	if !invariants.Enabled {
		return
	}
	for _, seg := range segs {
		if seg.NeedsJournal() {
			invariants.Check(fmt.Errorf("the segment %d of %s was truncated or replaced while it has unflushed data in the journal",
				seg.Base, l.tp))
		}
	}
}

// assertStartSaved runs before the segments below an offset are deleted, and checks that the owner has saved a log start offset at
// least that high. After a crash the segments would otherwise count as lost.
func (l *Log) assertStartSaved(below int64) {
	if invariants.Enabled && below > l.SavedStart() {
		invariants.Check(fmt.Errorf("the segments of %s below %d are deleted while its saved start is %d", l.tp, below, l.SavedStart()))
	}
}

// assertEpochs runs before batches are written, and checks that the epoch cache agrees with their leader epochs. A follower uses that
// cache to find where its log diverges. The caller holds mu.
func (l *Log) assertEpochs(h *hotState, batches []byte) {
	if !invariants.Enabled {
		return
	}
	if err := checkEpochs(h.epochs.entries, batches); err != nil {
		invariants.Check(fmt.Errorf("%s: %w", l.tp, err))
	}
}

func checkEpochs(entries []EpochEntry, batches []byte) error {
	for i := 1; i < len(entries); i++ {
		if entries[i].Epoch <= entries[i-1].Epoch || entries[i].Start <= entries[i-1].Start {
			return fmt.Errorf("the leader epochs %v do not ascend", entries)
		}
	}
	for len(batches) > 0 {
		b, rest, err := record.Split(batches)
		if err != nil {
			return err
		}
		if b.Magic == 2 && b.LeaderEpoch >= 0 && epochAt(entries, b.LastOffset()) != b.LeaderEpoch {
			return fmt.Errorf("the batch at offset %d has the leader epoch %d, but the epochs are %v", b.BaseOffset, b.LeaderEpoch, entries)
		}
		batches = rest
	}
	return nil
}
