package segment

import (
	"bytes"
	"encoding/binary"
	"testing"
)

// TestLargeBatchesShareABuffer: after a restart each fetch has a scanner, which must not allocate the size of what it reads.
func TestLargeBatchesShareABuffer(t *testing.T) {
	const scans = 100
	file, buffers := make([]byte, 1<<20), map[*byte]bool{}
	for i := range scans {
		size := len(file) - scans + i
		binary.BigEndian.PutUint32(file[8:], uint32(size-12)) // a message of magic 0
		sc := newScanner(bytes.NewReader(file), 0, int64(size), BatchWindow)
		if _, err := sc.Next(); err != nil {
			t.Fatal(err)
		}
		batch, err := sc.Bytes()
		if err != nil || len(batch) != size {
			t.Fatalf("%d of %d bytes: %v", len(batch), size, err)
		}
		buffers[&batch[0]] = true
		sc.Close()
	}
	if len(buffers) > scans*3/4 { // under the race detector a pool drops a quarter of what it gets
		t.Errorf("%d scans have used %d buffers", scans, len(buffers))
	}
}
