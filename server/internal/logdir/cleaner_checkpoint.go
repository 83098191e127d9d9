package logdir

import (
	"maps"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// cleanerCheckpoint is Kafka's cleaner-offset-checkpoint, which records how far each log is compacted. A log stays in it when its
// topic is no longer compacted, so that log recovery does not mistake the offset gaps from compaction for lost records.
type cleanerCheckpoint struct {
	mu      sync.Mutex // held while the file is written
	offsets map[kafka.TopicPartition]int64
}

// of returns the first offset that is not compacted; 0 when nothing is known.
func (c *cleanerCheckpoint) of(tp kafka.TopicPartition) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.offsets[tp]
}

// FirstDirty returns the first offset of the log that is not compacted, or 0 if that is unknown.
func (l *Log) FirstDirty() int64 { return l.dir.cleanerOffsets.of(l.name) }

// updateCleanerOffsets applies change to the offsets, and writes the file if they differ.
func (d *Dir) updateCleanerOffsets(change func(offsets map[kafka.TopicPartition]int64)) error {
	c := &d.cleanerOffsets
	c.mu.Lock()
	defer c.mu.Unlock()
	offsets := maps.Clone(c.offsets)
	if offsets == nil {
		offsets = map[kafka.TopicPartition]int64{}
	}
	change(offsets)
	if maps.Equal(offsets, c.offsets) || d.Offline() {
		return nil
	}
	entries := make([]commitlog.CheckpointEntry, 0, len(offsets))
	for tp, offset := range offsets {
		entries = append(entries, commitlog.CheckpointEntry{Partition: tp, Offset: offset})
	}
	err := d.WithReserve(func() error { return writeOffsets(d.fs, d.File(compactedFile), entries) })
	if err == nil {
		c.offsets = offsets
	}
	return err
}

// SaveFirstDirty saves how far a pass of the cleaner has compacted the log. generation is the log's count of truncations
// when the pass began. If the log was truncated since, nothing is saved, because the records that replace the truncated
// ones are not compacted.
func (l *Log) SaveFirstDirty(offset int64, generation uint32) error {
	d := l.dir
	return d.updateCleanerOffsets(func(offsets map[kafka.TopicPartition]int64) {
		// While a truncation is being prepared, clampToRewriteLimit limits the offset. After the truncation, the generation differs.
		bounded, ok := d.durableFloors.clampToRewriteLimit(l, offset)
		if ok && l.log.TruncationGeneration() == generation && !l.Removed() {
			offsets[l.name] = bounded
		}
	})
}

// forgetCompacted removes the entries for logs that are about to be created, so that an offset gap in a new log counts as corruption.
func (d *Dir) forgetCompacted(newLogs []*Log) error {
	return d.updateCleanerOffsets(func(offsets map[kafka.TopicPartition]int64) {
		for _, l := range newLogs {
			delete(offsets, l.name)
		}
	})
}

// inferCompacted tells log recovery where offset gaps are legitimate, using the log's compaction basis (the record of what compaction
// has removed). The basis bounds the gaps that the log has replicated from its leaders. It also replaces a missing entry of the
// cleaner checkpoint, a file that operators delete to have all logs compacted again.
//
// Both results are limited to the argument durable, the offset below which the log was fsynced, because a gap above it may be the
// result of a crash.
func (d *Dir) inferCompacted(o *commitlog.Options, durable int64) {
	basis := d.compactionBases.of(kafka.TopicIDPartition{TopicID: o.TopicID, Partition: o.Partition.Partition})
	if basis == nil {
		return
	}
	o.CopiedGaps = min(basis.Offset, durable)
	if o.Compacted == 0 {
		o.Compacted = min(basis.Clean, durable)
	}
}

// SaveRecoveryPointsBeforeCompaction saves the recovery points that the logs have reached. Compaction removes the producer snapshots in
// the range that it rewrites, and a start after a crash trusts none above the saved recovery point. Without this call, that start would
// replay the whole log.
func (d *Dir) SaveRecoveryPointsBeforeCompaction() error { return d.saveRecoveryPointsNow() }
