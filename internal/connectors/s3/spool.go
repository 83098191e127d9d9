package s3

import (
	"fmt"
	"io"
	"os"
	"sync/atomic"
)

// blockBytes is the unit in which buffers take memory or space in the spill file.
const blockBytes = 16 << 10

// bufferedBytes is the memory of all spools in the process. It is no connect.Reservation, because a file can stay open for hours, and
// other tasks would wait for that long.
var bufferedBytes atomic.Int64

// spool provides the blocks for the buffers of one task: from memory up to a limit, and beyond that from a temporary file.
// Rotating files instead would make their boundaries depend on other partitions, so a replay would duplicate records.
type spool struct {
	maxBytes int64 // the limit of bufferedBytes
	bytes    int64 // this spool's part of bufferedBytes

	file *os.File // nil while no block is in it
	end  int64    // of the last block in the file
	free []int64  // the positions of unused blocks

	createErr error // why the file could not be created; blocks then come from memory
	excess    int   // the bytes that were taken beyond the limit since createErr was set
}

// block is in memory, or else at a position of the spill file.
type block struct {
	memory   []byte
	position int64
}

func (s *spool) allocate() block {
	if bufferedBytes.Load() >= s.maxBytes {
		if s.openFile() {
			return s.allocateInFile()
		}
		s.excess += blockBytes
	}
	s.count(blockBytes)
	return block{memory: make([]byte, blockBytes)}
}

func (s *spool) allocateInFile() block {
	if last := len(s.free) - 1; last >= 0 {
		position := s.free[last]
		s.free = s.free[:last]
		return block{position: position}
	}
	s.end += blockBytes
	return block{position: s.end - blockBytes}
}

func (s *spool) release(b block) {
	if b.memory != nil {
		s.count(-blockBytes)
		return
	}
	s.free = append(s.free, b.position)
	if int64(len(s.free))*blockBytes == s.end {
		s.closeFile()
	}
}

func (s *spool) count(bytes int64) {
	s.bytes += bytes
	bufferedBytes.Add(bytes)
}

// openFile reports whether the spool has a file. The file has no name, so a crash leaves nothing behind.
func (s *spool) openFile() bool {
	if s.file == nil && s.createErr == nil {
		s.file, s.createErr = os.CreateTemp("", "millrace-s3-")
		if s.createErr == nil {
			_ = os.Remove(s.file.Name())
		}
	}
	return s.file != nil
}

func (s *spool) closeFile() {
	if s.file != nil {
		_ = s.file.Close()
		_ = os.Remove(s.file.Name()) // Windows cannot remove an open file
	}
	s.file, s.end, s.free = nil, 0, nil
}

// close releases all blocks. Their buffers must not be used again.
func (s *spool) close() {
	s.count(-s.bytes)
	s.closeFile()
}

// buffer is a queue of bytes in the blocks of a spool.
type buffer struct {
	spool  *spool
	blocks []block
	start  int // of the content in the first block
	size   int
}

func (b *buffer) Write(data []byte) (written int, err error) {
	for written < len(data) {
		at := (b.start + b.size) % blockBytes
		if at == 0 {
			b.blocks = append(b.blocks, b.spool.allocate())
		}
		piece := data[written:min(len(data), written+blockBytes-at)]
		if last := b.blocks[len(b.blocks)-1]; last.memory != nil {
			copy(last.memory[at:], piece)
		} else if _, err := b.spool.file.WriteAt(piece, last.position+int64(at)); err != nil {
			return written, fmt.Errorf("spilling to the worker's TMPDIR: %w", err)
		}
		written += len(piece)
		b.size += len(piece)
	}
	return written, nil
}

// discard removes the first n bytes.
func (b *buffer) discard(n int) {
	b.start += n
	b.size -= n
	unused := b.start / blockBytes
	b.start %= blockBytes
	if b.size == 0 {
		unused, b.start = len(b.blocks), 0
	}
	for _, one := range b.blocks[:unused] {
		b.spool.release(one)
	}
	b.blocks = append([]block(nil), b.blocks[unused:]...)
}

// reader returns the first n bytes. It is valid until they are discarded.
func (b *buffer) reader(n int) *io.SectionReader {
	return io.NewSectionReader(blockReader{b.blocks, b.spool.file}, int64(b.start), int64(n))
}

// blockReader shares no variable with its buffer, because net/http may still read a body after its request has failed.
type blockReader struct {
	blocks []block
	file   *os.File
}

func (r blockReader) ReadAt(into []byte, offset int64) (read int, err error) {
	for read < len(into) {
		from, at := r.blocks[offset/blockBytes], int(offset%blockBytes)
		piece := into[read:min(len(into), read+blockBytes-at)]
		if from.memory != nil {
			copy(piece, from.memory[at:])
		} else if _, err := r.file.ReadAt(piece, from.position+int64(at)); err != nil {
			return read, err
		}
		read += len(piece)
		offset += int64(len(piece))
	}
	return read, nil
}
