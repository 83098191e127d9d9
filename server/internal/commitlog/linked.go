package commitlog

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A linked partition is a copy of a partition in another cluster, the source, with the same offsets and leader epochs. Promotion ends
// the copying and opens the partition for writes. The log marks that point with a control record, the opened record. The producer ids
// before it were assigned by the source cluster, so the record clears the producer state.

// LinkWriter returns the handle through which the leader of a linked partition, which copies a partition of another cluster, changes the
// log. That leader appends and truncates as a follower does, and never calls BeginEpoch, because the epochs in the log are the
// source's.
func (l *Log) LinkWriter(epoch int32) Follower { return Follower{log: l, writer: leaderOf(epoch)} }

// PromoteLinked promotes a linked partition: the partition stops mirroring a partition of another cluster, and takes writes. As the
// leader of the given epoch, the method appends, in one write, an abort marker for each open transaction and then the opened record, a
// control record that marks the promotion. They begin at the log end offset, or at the offset in the parameter from if that is higher.
// The method returns the number of aborted transactions and the new log end offset. If the epoch has records already, the partition was
// promoted before, and nothing is appended.
func (l *Log) PromoteLinked(epoch int32, source string, from int64, now time.Time) (aborted int, end int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.mayWrite(leaderOf(epoch)); err != nil {
		return 0, 0, err
	}
	h, err := l.writable()
	if err != nil {
		return 0, 0, err
	}
	if h.epochs.latest() == epoch && epochAt(h.epochs.entries, l.end.Load()-1) == epoch {
		return 0, l.end.Load(), nil
	}
	c, first := l.Config(), max(from, l.end.Load())
	next, batches := first, []byte(nil)
	for _, t := range slices.Clone(h.producers.ongoing) {
		p, err := h.producers.get(t.producerID)
		if err != nil {
			return 0, 0, ioError(fmt.Errorf("%s: %w", l.tp, err))
		}
		m := record.Marker{ProducerID: p.id, ProducerEpoch: p.epoch, CoordinatorEpoch: max(p.coordinatorEpoch, 0), Timestamp: now.UnixMilli()}
		batches = record.AppendMarker(batches, next, epoch, m)
		next++
	}
	batches = record.AppendOpened(batches, next, epoch, source, h.epochs.latest(), now.UnixMilli())
	if first > l.end.Load() {
		if err := l.allowGaps(h, &c, first); err != nil {
			return 0, 0, err
		}
	}
	if epoch > h.epochs.latest() {
		l.assignEpoch(h, epoch, first)
	}
	if err := l.write(h, &c, batches, next, now.UnixMilli(), true, false, now); err != nil {
		return 0, 0, err
	}
	return int(next - first), next + 1, nil
}

// LastBatch returns the header of the batch that ends the log. ok is false if the log is empty, or compaction has removed that batch.
func (l *Log) LastBatch() (last record.Header, ok bool, err error) {
	end := l.end.Load()
	if end <= l.start.Load() {
		return last, false, nil
	}
	return l.headerAt(end-1, end)
}

// BatchAt returns the header of the first batch that ends at or after offset. ok is false if there is none.
func (l *Log) BatchAt(offset int64) (h record.Header, ok bool, err error) {
	return l.headerAt(offset, l.end.Load())
}

// CreatedBefore reports whether the log's partition.metadata was written before t, by the file's modification time. It returns false
// if that is not known.
func (l *Log) CreatedBefore(t time.Time) bool {
	info, err := l.fs().Stat(l.path(PartitionMetadataFile))
	return err == nil && info.ModTime().Before(t)
}

// LastWritten returns when the log was last appended to, by the wall clock.
func (l *Log) LastWritten() (time.Time, error) {
	h, err := l.ensureLoadedWithRetry()
	if err != nil {
		return time.Time{}, err
	}
	l.viewMu.Lock()
	active := h.active()
	l.viewMu.Unlock()
	return active.Modified(), nil
}

// generationSuffix is the suffix of an empty file whose name records the link generation. That number changes whenever a linked topic
// is re-replicated from scratch, which the topic id and the epochs cannot show (metadata.LinkCopy). Kafka ignores the file.
const generationSuffix = ".generation"

// LinkGeneration returns the highest link generation that MarkLinkGeneration has recorded, or 0. That number changes whenever a linked
// partition is re-replicated from scratch. The call lists the directory.
func (l *Log) LinkGeneration() (generation int64, err error) {
	err = l.handles.RetryOnFDLimit(func() error {
		entries, err := l.fs().ReadDir(l.Dir())
		for _, e := range entries {
			marked, _ := offsetInName(e.Name(), generationSuffix)
			generation = max(generation, marked)
		}
		return err
	})
	return generation, err
}

// MarkLinkGeneration records, by creating a file in the log's directory, to which link generation (which copy of the source partition)
// the log belongs. For a log whose end offset is 0 it does not fsync: the file then becomes durable together with the first segment.
func (l *Log) MarkLinkGeneration(generation int64) error {
	return l.handles.RetryOnFDLimit(func() error {
		err := vfs.WriteFile(l.fs(), l.path(segment.FileName(generation, generationSuffix)), nil)
		if err != nil || l.EndOffset() == 0 {
			return err
		}
		return l.fs().SyncDir(l.Dir())
	})
}
