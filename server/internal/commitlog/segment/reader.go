package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// Batch is the header of a batch in a file, of any magic. For the old formats (0 and 1) BaseOffset is the offset
// that the message carries, which is that of the last message inside when it is compressed; LeaderEpoch and the
// producer's fields are -1.
type Batch struct {
	record.Header
	Magic    int8
	Position int64 // where it begins in the file
}

// End returns the file position after the batch.
func (b *Batch) End() int64 { return b.Position + int64(b.Length) }

// An old message (magic 0 and 1) has the same first fields, so a file can mix all three:
//
//	0        8    12    16  17   18          26
//	+--------+----+-----+---+----+-----------+-------------
//	| offset |len |CRC32| m |attr| timestamp | key, value     timestamp: magic 1 alone
//	+--------+----+-----+---+----+-----------+-------------
const (
	prefixLen    = 18 // enough to tell the formats apart
	minLegacyLen = 26 // a message of magic 0 with null key and null value
)

// parseBatch reads the header of the batch that begins at buf[0]; buf has as much of the file as there is, up to
// record.HeaderLen bytes.
func parseBatch(buf []byte, position int64) (Batch, error) {
	if len(buf) < prefixLen {
		return Batch{}, record.ErrTorn
	}
	if magic := int8(buf[16]); magic == 0 || magic == 1 {
		b := Batch{Magic: magic, Position: position, Header: record.Header{
			BaseOffset:    int64(binary.BigEndian.Uint64(buf)),
			Length:        record.LogOverhead + int(int32(binary.BigEndian.Uint32(buf[8:]))),
			LeaderEpoch:   record.NoLeaderEpoch,
			CRC:           binary.BigEndian.Uint32(buf[12:]),
			Attributes:    int16(buf[17]) & 0x0f,
			BaseTimestamp: record.NoTimestamp,
			MaxTimestamp:  record.NoTimestamp,
			ProducerID:    record.NoProducerID,
			ProducerEpoch: record.NoProducerEpoch,
			BaseSequence:  record.NoSequence,
			Count:         1,
		}}
		if b.Length < minLegacyLen || b.BaseOffset < 0 {
			return b, &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("a message of magic %d claims %d bytes", magic, b.Length)}
		}
		if magic == 1 {
			if len(buf) < 26 {
				return b, record.ErrTorn
			}
			b.BaseTimestamp = int64(binary.BigEndian.Uint64(buf[18:]))
			b.MaxTimestamp = b.BaseTimestamp
		}
		return b, nil
	}
	h, err := record.ParseHeader(buf)
	return Batch{Header: h, Magic: 2, Position: position}, err
}

// CheckCRC verifies the checksum of a whole batch of any magic. The error wraps record.ErrCRC.
func CheckCRC(batch []byte) error {
	if len(batch) >= prefixLen && batch[16] < 2 {
		if stored, computed := binary.BigEndian.Uint32(batch[12:]), crc32.ChecksumIEEE(batch[16:]); stored != computed {
			return fmt.Errorf("%w: stored %#x, computed %#x", record.ErrCRC, stored, computed)
		}
		return nil
	}
	return record.Batch(batch).CheckCRC()
}

// scanner iterates over the headers of a file, and checks nothing. It reads a window of bytes at a time, so that small batches do not
// cost a read each, and the bodies of large ones are not read when only headers are wanted.
type scanner struct {
	r      io.ReaderAt
	pos    int64 // the position of the next batch
	end    int64 // the position at which the scan ends
	window int
	// readAheadTo is the position beyond which only the bytes that are needed are read.
	readAheadTo int64
	buf         []byte
	pooled      *[]byte // the entry of scanBuffers that buf came from
	bufPos      int64
	current     Batch
	peeked      [8]byte
}

// The window sizes of a scan.
const (
	HeaderWindow = 4 << 10   // headers only
	BatchWindow  = 256 << 10 // whole batches
)

// maxPooledBuffer is the size of the largest buffer that scanBuffers keeps. It holds a batch of the default max.message.bytes.
const maxPooledBuffer = 1<<20 + BatchWindow

var scanBuffers = sync.Pool{New: func() any { b := make([]byte, 0, HeaderWindow); return &b }}

// newScanner walks from position pos to end.
func newScanner(r io.ReaderAt, pos, end int64, window int) scanner {
	return scanner{r: r, pos: pos, end: end, readAheadTo: end, window: invariants.Threshold(window, record.HeaderLen)}
}

// Next returns the header of the next batch, and advances past it. At the end it returns io.EOF. The error is record.ErrTorn for a
// batch that extends beyond the end, and record.ErrCorrupt for an invalid header; the scanner then does not advance.
func (s *scanner) Next() (Batch, error) {
	if s.pos >= s.end {
		return Batch{}, io.EOF
	}
	head, err := s.at(s.pos, int(min(record.HeaderLen, s.end-s.pos)))
	if err != nil {
		return Batch{}, err
	}
	b, err := parseBatch(head, s.pos)
	if err != nil {
		return b, err
	}
	if b.End() > s.end {
		return b, record.ErrTorn
	}
	s.current, s.pos = b, b.End()
	return b, nil
}

// Bytes returns the bytes of the batch that Next returned last. They are valid until the next call.
func (s *scanner) Bytes() ([]byte, error) {
	if s.current.Length > max(maxUnverifiedLength, cap(s.buf)) {
		if err := s.checkInPieces(); err != nil {
			return nil, err
		}
	}
	return s.at(s.current.Position, s.current.Length)
}

// maxUnverifiedLength is the largest buffer that is allocated for a batch before its checksum is verified. A corrupt length field may
// claim the whole segment.
const maxUnverifiedLength = 16 << 20

// checkInPieces verifies the checksum of the current batch without loading the whole batch into memory.
func (s *scanner) checkInPieces() error {
	const attributesAt, magicAt = 21, 16
	b := &s.current
	sum, from := crc32.New(castagnoli), b.Position+attributesAt
	if b.Magic < 2 {
		sum, from = crc32.NewIEEE(), b.Position+magicAt
	}
	if _, err := io.Copy(sum, io.NewSectionReader(s.r, from, b.End()-from)); err != nil || sum.Sum32() == b.CRC {
		return err
	}
	return &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("it claims %d bytes, which do not match its checksum", b.Length)}
}

// Close returns the scanner's buffer to the pool.
func (s *scanner) Close() {
	invariants.Poison(s.buf)
	if s.pooled != nil && cap(s.buf) <= maxPooledBuffer {
		*s.pooled = s.buf[:0]
		scanBuffers.Put(s.pooled)
	}
	s.buf, s.pooled = nil, nil
}

// at returns n bytes of the file, which are valid until the next call. It reads only those that the buffer lacks.
func (s *scanner) at(pos int64, n int) ([]byte, error) {
	var have []byte
	if off := pos - s.bufPos; off >= 0 && off <= int64(len(s.buf)) {
		if have = s.buf[off:]; n <= len(have) {
			return have[:n], nil
		}
	}
	if pos+int64(n) > s.end {
		return nil, record.ErrTorn
	}
	// The next header is read too, since it decides whether a batch after a gap is good.
	want := int(min(max(int64(n+record.HeaderLen), min(int64(s.window), s.readAheadTo+record.HeaderLen-pos)), s.end-pos))
	if s.buf == nil {
		s.pooled = scanBuffers.Get().(*[]byte)
		s.buf = *s.pooled
	}
	if cap(s.buf) < want {
		capacity := want
		if want > BatchWindow {
			capacity = max(want, maxPooledBuffer) // the next batch may be a little larger
		}
		s.buf = make([]byte, capacity)
	}
	s.buf, s.bufPos = s.buf[:want], pos
	kept := copy(s.buf, have)
	got, err := s.r.ReadAt(s.buf[kept:], pos+int64(kept))
	s.buf = s.buf[:kept+got]
	if len(s.buf) < n {
		return nil, shortRead(err)
	}
	return s.buf[:n], nil
}

// peek returns at most 8 bytes of the file, and leaves the buffer as it is.
func (s *scanner) peek(pos int64, n int) ([]byte, error) {
	if off := pos - s.bufPos; off >= 0 && off+int64(n) <= int64(len(s.buf)) {
		return s.buf[off : off+int64(n)], nil
	}
	if got, err := s.r.ReadAt(s.peeked[:n], pos); got < n {
		return nil, shortRead(err)
	}
	return s.peeked[:n], nil
}

func shortRead(err error) error {
	if err == nil || err == io.EOF {
		return record.ErrTorn // the file is shorter than its owner thought
	}
	return err
}

// IsBadBatch reports whether an error says that a batch is corrupt or incomplete, as opposed to an I/O error.
func IsBadBatch(err error) bool {
	return errors.Is(err, record.ErrTorn) || errors.Is(err, record.ErrCorrupt)
}
