package logdir

import (
	"encoding/binary"
	"hash/crc32"
	"sync"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// frameWriter writes the appends of one round (a group commit) to the journal, the directory's write-ahead log. It packs them into
// frames, which are checksummed blocks of entries (journal.go has the format). It builds all frames in the journal's buffer and
// writes them with one call, so that the round pays the volume's latency only once. A frame has at most maxJournalFrameBytes bytes, because
// crash recovery in every release skips a larger one.
//
// The journal's write position advances only when the frames are durable. After an error the next round writes at the same position.
// Crash recovery can still find the failed frames until then, and even afterwards if that round was too short to overwrite them all.
type frameWriter struct {
	j    *journal
	half *journalFile
	// The frame that is being filled: where it begins in the buffer, its sequence number, and how many entries it has so far.
	begin    int
	sequence uint32
	entries  uint32
}

func (j *journal) newFrameWriter(h *journalFile) frameWriter {
	j.buffer = j.buffer[:0]
	return frameWriter{j: j, half: h, sequence: j.nextSequence}
}

// add copies the unflushed bytes of one log into a single frame, and marks the item as journaled. If the bytes cannot be read, it
// leaves the log out.
func (w *frameWriter) add(it *syncItem) {
	j := w.j
	n, _ := it.flush.JournalBytes()
	w.reserve(n + it.entryHeaders())
	before, entries := len(j.buffer), uint32(0)
	for part, span := range it.flush.JournalRanges {
		var err error
		if j.buffer, err = appendJournalEntry(j.buffer, it, part, span); err != nil {
			j.buffer = j.buffer[:before]
			return
		}
		entries++
	}
	it.journaled = true
	w.entries += entries
}

// reserve provides space for n bytes of entries, in the current frame or in a new one.
func (w *frameWriter) reserve(n int64) {
	j := w.j
	if int64(len(j.buffer)-w.begin)+n > maxJournalFrameBytes {
		w.seal()
	}
	j.grow(journalFrameHeader + int(n))
	if w.entries == 0 {
		j.buffer = append(j.buffer[:w.begin], zeros[:journalFrameHeader]...)
	}
}

// seal completes the current frame, and pads it to a whole sector. It drops a frame without entries.
func (w *frameWriter) seal() {
	j := w.j
	if w.entries == 0 {
		j.buffer = j.buffer[:w.begin]
		return
	}
	sealFrame(j.buffer[w.begin:], j.run, w.sequence, w.entries)
	size := int64(len(j.buffer))
	j.buffer = append(j.buffer, zeros[:sectors(size)-size]...)
	w.begin = len(j.buffer)
	w.sequence++
	w.entries = 0
}

// finish writes the frames, and makes them durable.
func (w *frameWriter) finish() error {
	j, h := w.j, w.half
	w.seal()
	if len(j.buffer) == 0 {
		return nil
	}
	if err := w.writeAndSync(); err != nil {
		return err
	}
	j.dir.stall.round.progress()
	j.frames.Add(int64(w.sequence - j.nextSequence))
	j.nextSequence = w.sequence
	h.runBytes += int64(len(j.buffer))
	h.size = max(h.size, h.runBytes)
	j.currentHalfBytes.Store(h.runBytes)
	return nil
}

// writeAndSync writes the buffer after the last frame in the file, and makes it durable. A write within the size of the file may need
// no separate fsync (vfs.WriteAndSync).
func (w *frameWriter) writeAndSync() error {
	h, frames := w.half, w.j.buffer
	end := h.runBytes + int64(len(frames))
	if end <= h.size {
		return vfs.WriteAndSync(h.file, frames, h.runBytes)
	}
	if _, err := h.file.WriteAt(frames, h.runBytes); err != nil {
		return err
	}
	w.j.dir.stall.round.progress()
	if err := w.extend(end); err != nil {
		return err
	}
	return h.file.Sync()
}

// extend writes zeros after a small round that has made the file longer, so that the next rounds overwrite existing blocks. The fsync
// of a file that has grown also commits the file system's journal, which takes three or four writes instead of one. fallocate would
// not avoid that.
func (w *frameWriter) extend(end int64) error {
	h := w.half
	step := min(journalExtent, sectors(w.j.usualHalfBytes/256))
	if end-h.runBytes > step/2 || w.j.dir.CheckFreeSpace(int(step)) != nil {
		return nil
	}
	_, err := h.file.WriteAt(zeroExtent()[:step], end)
	if err == nil {
		h.size = end + step
	}
	return err
}

var zeroExtent = sync.OnceValue(func() []byte { return vfs.AlignedBuffer(journalExtent) })

// grow gives the buffer the capacity for n more bytes, and for the padding of their frame.
func (j *journal) grow(n int) {
	if n += len(j.buffer) + journalSector; n > cap(j.buffer) {
		size := max(n, 2*cap(j.buffer))
		if n <= journalWriteMax { // only the end markers of very many logs need more
			size = min(size, journalWriteMax)
		}
		j.buffer = append(vfs.AlignedBuffer(size), j.buffer...)
	}
}

// zeros fill the header of a frame before it is sealed, and the space after a frame.
var zeros [journalSector]byte

func appendJournalEntry(b []byte, it *syncItem, part int, span commitlog.JournalRange) ([]byte, error) {
	e := journalEntry{id: it.log.id, partition: it.log.name, base: span.Base, position: span.Position, end: it.flush.End()}
	b = e.appendHeader(b, span.Length)
	at := len(b)
	b = b[:at+span.Length]
	return b, it.flush.ReadJournalRange(part, span, b[at:])
}

// appendHeader appends the header of a journal entry, including the topic name. The caller appends the entry's length bytes of data.
func (e *journalEntry) appendHeader(b []byte, length int) []byte {
	b = append(b, e.id[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(e.partition.Partition))
	b = binary.BigEndian.AppendUint64(b, uint64(e.base))
	b = binary.BigEndian.AppendUint64(b, uint64(e.position))
	b = binary.BigEndian.AppendUint64(b, uint64(e.end))
	b = binary.BigEndian.AppendUint32(b, uint32(length))
	b = binary.BigEndian.AppendUint16(b, uint16(len(e.partition.Topic)))
	return append(b, e.partition.Topic...)
}

// sealFrame fills in the header of a frame.
func sealFrame(b []byte, run uint64, sequence, entries uint32) {
	copy(b, journalMagic)
	binary.BigEndian.PutUint64(b[8:], run)
	binary.BigEndian.PutUint32(b[16:], sequence)
	binary.BigEndian.PutUint32(b[20:], entries)
	binary.BigEndian.PutUint32(b[24:], uint32(len(b)-journalFrameHeader))
	binary.BigEndian.PutUint32(b[28:], frameSum(b))
}

// frameSum is the checksum of a frame, without the checksum field.
func frameSum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:28], castagnoli), castagnoli, b[journalFrameHeader:])
}
