package logdir

import (
	"errors"
	"io"
	"os"
	"path"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// The durable floor says up to which offset a log must have records, but not which records. So before log recovery, each
// batch in the journal (the write-ahead log) is compared with what the log has at the same offsets, in whichever segment.
// A log that contradicts the journal is reported as damaged. The journal does not overwrite it, because a stale batch
// that a crash has brought back cannot be told from a copy that the operator has restored. The log's entries are
// preserved (journal_preserved.go), so later starts report the same.

var errContradicted = errors.New("the journal has other records at this offset")

// compareWithLog returns a *commitlog.Damage if a log contradicts the journal. It skips a segment for the entries that matchesSegment has
// already accepted for that segment.
func (r *replay) compareWithLog(tp kafka.TopicPartition) error {
	if len(r.filesOf[tp]) == 0 {
		return nil
	}
	bases, err := r.segments(tp)
	if err != nil {
		return err
	}
	for _, i := range r.filesOf[tp] {
		file := r.files[i]
		for at, base := range bases {
			apart := base >= r.segmentEndOffsets[file] || at+1 < len(bases) && bases[at+1] <= file.base
			if apart || base == file.base && r.matched[i] {
				continue
			}
			if err := r.compareSegment(r.byteRanges[file], replayFile{tp, file.id, base}); err != nil {
				return err
			}
		}
	}
	return nil
}

// segments returns the base offsets of a log's segments, in order.
func (r *replay) segments(tp kafka.TopicPartition) (bases []int64, err error) {
	entries, err := r.fs.ReadDir(path.Join(r.dir, tp.String()))
	for _, e := range entries {
		if base, kind, state, ok := segment.ParseFileName(e.Name()); ok && kind == segment.LogSuffix && state == "" {
			bases = append(bases, base)
		}
	}
	slices.Sort(bases)
	return bases, err
}

// compareSegment compares the journal's batches with the segment's in offset order, as far as the segment can be read.
func (r *replay) compareSegment(byteRanges []byteRange, file replayFile) error {
	f, err := r.fs.OpenFile(r.name(file), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	scanner, journal := segment.Inspect(f, 0, size, segment.BatchWindow), journalBatches{replay: r, byteRanges: byteRanges}
	defer scanner.Close()
	var have segment.Batch
	var raw []byte
	want, err := journal.next()
	if err == nil {
		have, raw, err = scanner.Next()
	}
	for err == nil {
		if from := max(have.BaseOffset, want.BaseOffset()); from <= min(have.LastOffset(), want.LastOffset()) {
			if b, _, err := record.Next(raw); err == nil && contradicts(b, want) {
				return &commitlog.Damage{
					Partition: file.partition, From: from, To: -1, File: r.name(file), Position: have.Position, Cause: errContradicted,
				}
			}
		}
		if have.LastOffset() < want.LastOffset() {
			have, raw, err = scanner.Next()
		} else {
			want, err = journal.next()
		}
	}
	if err == io.EOF || segment.IsBadBatch(err) {
		return nil
	}
	return err
}

// contradicts reports whether a batch of a log (have) conflicts with a batch of the journal (want) that shares an offset with it. A
// batch from a later leader epoch does not conflict, and neither does a compacted version of the same batch.
func contradicts(have, want record.Batch) bool {
	switch {
	case have.LeaderEpoch() > want.LeaderEpoch():
		return false
	case have.Count() == 0 || want.Count() == 0: // compaction ends a segment with an empty batch of its own
		return false
	case have.BaseOffset() != want.BaseOffset() || have.LastOffset() != want.LastOffset():
		return true
	case slices.Equal(have[batchChecksumAt:], want[batchChecksumAt:]):
		return false
	}
	sameOrigin := have.LeaderEpoch() == want.LeaderEpoch() && have.ProducerID() == want.ProducerID() &&
		have.ProducerEpoch() == want.ProducerEpoch() && have.BaseSequence() == want.BaseSequence()
	// Compaction keeps a batch's offsets and origin. It removes records, or only sets a delete horizon.
	thinned := min(have.Count(), want.Count()) <= want.LastOffsetDelta()
	marked := (have.HasDeleteHorizon() || want.HasDeleteHorizon()) && have.MaxTimestamp() == want.MaxTimestamp()
	return !sameOrigin || !thinned && !marked
}

// journalBatches reads the batches of some journal entries, one at a time.
type journalBatches struct {
	replay     *replay
	byteRanges []byteRange
	rest       []byte
}

// next returns io.EOF after the last batch.
func (j *journalBatches) next() (record.Batch, error) {
	for {
		if b, rest, _ := record.Next(j.rest); b != nil {
			j.rest = rest
			return b, nil
		}
		if len(j.byteRanges) == 0 {
			return nil, io.EOF
		}
		span := j.byteRanges[0]
		j.byteRanges, j.rest = j.byteRanges[1:], make([]byte, span.length)
		if _, err := j.replay.sources[span.source].ReadAt(j.rest, span.at); err != nil {
			return nil, err
		}
	}
}
