package logdir

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// After a crash, the journal (the directory's write-ahead log) is replayed into the segment files by byte position. That would
// corrupt a segment that was replaced while the node was down, so this file checks each segment before the replay writes to it.

// Where a batch's length field ends, and where its checksum begins. The checksum does not cover the fields before it.
const batchLengthEnd, batchChecksumAt = 12, 17

const segmentMismatchWarning = "a segment was replaced or truncated outside the broker. Log recovery does not replay the write-ahead journal " +
	"into this segment, so the replica may lack recent records. Check the replica with `millrace cluster verify`"

// matchesSegment reports whether a file can be the segment that the journal's entries were written for, so that replaying them is
// safe. The operator may have put a backup, or the directory of another replica, in a log's place. The file matches unless the
// entries would overwrite a different intact batch, repeat offsets of the next segment, or leave a hole. A hole is accepted only if
// parts of the journal are unreadable (replay.lostFrames), which explains it.
func (r *replay) matchesSegment(f vfs.File, file replayFile) (bool, error) {
	info, err := r.fs.Stat(r.name(file))
	if err != nil {
		return false, err
	}
	walk := batchWalk{file: f, size: info.Size()}
	fits, end, last := true, info.Size(), int64(-1)
	_, err = r.forEachDifferingEntry(f, file, func(want []byte, position int64) error {
		other, err := walk.hasOther(want, position)
		fits = fits && !other && (position <= end || r.lostFrames)
		end, last = max(end, position+int64(len(want))), max(last, lastBaseOffset(want))
		return err
	})
	if err != nil || last < 0 {
		return fits, err
	}
	next, err := r.nextBase(file)
	return fits && last < next, err
}

// batchWalk iterates over the batches of a segment from its beginning, by their length fields, for as long as those are plausible.
type batchWalk struct {
	file     io.ReaderAt
	at, size int64
}

// hasOther reports whether writing the journal's bytes (want) at the position would overwrite an intact batch that those bytes do
// not contain. The positions of successive calls must ascend.
func (w *batchWalk) hasOther(want []byte, position int64) (bool, error) {
	if written, err := w.isWritten(want, position); !written {
		return false, err
	}
	var head [batchLengthEnd]byte
	for w.at < min(position+int64(len(want)), w.size-batchLengthEnd) {
		if _, err := w.file.ReadAt(head[:], w.at); err != nil {
			return false, err
		}
		at, n := w.at, batchLengthEnd+int64(binary.BigEndian.Uint32(head[batchLengthEnd-4:]))
		if n <= batchChecksumAt || at+n > w.size {
			break
		}
		if w.at += n; w.at <= position {
			continue
		}
		if other, err := w.isOther(want, at); other || err != nil && !segment.IsBadBatch(err) {
			return other, err
		}
	}
	return false, nil
}

// isOther reports whether the batch at a position is intact and not among the journal's bytes (want).
func (w *batchWalk) isOther(want []byte, position int64) (bool, error) {
	scanner := segment.Inspect(w.file, position, w.size, segment.HeaderWindow)
	defer scanner.Close()
	_, b, err := scanner.Next()
	return err == nil && segment.CheckCRC(b) == nil && !bytes.Contains(want, b[batchChecksumAt:]), err
}

// isWritten reports whether the file has bytes at position that are neither the journal's (want) nor zeros. If it has none, there is
// nothing to overwrite, so most starts need not walk the segment.
func (w *batchWalk) isWritten(want []byte, position int64) (bool, error) {
	if position >= w.size {
		return false, nil
	}
	there := make([]byte, min(int64(len(want)), w.size-position))
	if _, err := w.file.ReadAt(there, position); err != nil {
		return false, err
	}
	for i, b := range there {
		if b != 0 && b != want[i] {
			return true, nil
		}
	}
	return false, nil
}

// nextBase returns the base offset of the next segment that is not empty, or math.MaxInt64 if there is none.
func (r *replay) nextBase(file replayFile) (int64, error) {
	bases, err := r.segments(file.partition)
	next := int64(math.MaxInt64)
	for _, base := range bases {
		if base > file.base {
			if info, err := r.fs.Stat(r.name(replayFile{file.partition, file.id, base})); err == nil && info.Size() > 0 {
				next = min(next, base)
			}
		}
	}
	return next, err
}

// lastBaseOffset returns the offset at which the last of some whole batches begins.
func lastBaseOffset(batches []byte) (offset int64) {
	for len(batches) > 0 {
		batch, rest, err := record.Next(batches)
		if err != nil {
			break
		}
		offset, batches = batch.BaseOffset(), rest
	}
	return offset
}
