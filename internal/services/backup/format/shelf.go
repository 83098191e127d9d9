package format

import (
	"fmt"
	"os"
	"slices"
)

const (
	shelfChunkBytes = 256 << 10
	// shelfChunksInMemory is 64 MiB, or about 3 million pieces.
	shelfChunksInMemory = 256
)

// blockStore keeps the full blocks of an index: the first in memory, the others in a temporary file without a name. If that file cannot be
// written, they stay in memory. The garbage collector closes the file.
type blockStore struct {
	inMemory int      // how many chunks stay in memory
	chunks   [][]byte // nil for those in the file
	file     *os.File
}

// blockLocation is where a block is in a blockStore.
type blockLocation struct{ chunk, position, length int32 }

func (s *blockStore) put(block []byte) blockLocation {
	last := len(s.chunks) - 1
	if last < 0 || len(s.chunks[last])+len(block) > shelfChunkBytes {
		var spare []byte
		if last >= s.inMemory && s.spill(last) {
			spare, s.chunks[last] = s.chunks[last][:0], nil
		}
		s.chunks, last = append(s.chunks, slices.Grow(spare, shelfChunkBytes)), last+1
	}
	at := blockLocation{int32(last), int32(len(s.chunks[last])), int32(len(block))}
	s.chunks[last] = append(s.chunks[last], block...)
	return at
}

func (s *blockStore) spill(chunk int) bool {
	if chunk == s.inMemory {
		if f, err := os.CreateTemp("", "millrace-index-"); err == nil && os.Remove(f.Name()) == nil {
			s.file = f
		} else if err == nil { // Windows cannot remove an open file
			_, _ = f.Close(), os.Remove(f.Name())
		}
	}
	if s.file == nil {
		return false
	}
	_, err := s.file.WriteAt(s.chunks[chunk], int64(chunk-s.inMemory)*shelfChunkBytes)
	return err == nil
}

// get may run concurrently once all blocks are put. It panics if the disk fails, as reading swapped memory would:
// a missing piece must never look like the end of a log.
func (s *blockStore) get(at blockLocation) []byte {
	if chunk := s.chunks[at.chunk]; chunk != nil {
		return chunk[at.position:][:at.length]
	}
	block := make([]byte, at.length)
	if _, err := s.file.ReadAt(block, int64(int(at.chunk)-s.inMemory)*shelfChunkBytes+int64(at.position)); err != nil {
		panic(fmt.Errorf("read the temporary index of the backup: %w", err))
	}
	return block
}
