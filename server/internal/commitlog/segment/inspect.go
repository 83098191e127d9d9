package segment

import "io"

// Inspector shows the batches of a file as they are, the bad ones too. It is for the tools that report or remove corruption, and for the
// comparison with the journal. A log takes its state and its answers only from Batches.
type Inspector struct{ sc scanner }

// Inspect returns an Inspector of the bytes between two positions, which reads window bytes at a time. The caller must close it.
func Inspect(r io.ReaderAt, from, to int64, window int) *Inspector {
	return &Inspector{newScanner(r, from, to, window)}
}

// Next returns the next batch with its bytes, which are valid until the next call, or io.EOF. It checks neither the CRC nor the
// offsets. If no batch can be parsed, it does not advance, and IsBadBatch is true for the error.
func (in *Inspector) Next() (Batch, []byte, error) {
	b, err := in.sc.Next()
	if err != nil {
		return b, nil, err
	}
	bytes, err := in.sc.Bytes()
	return b, bytes, err
}

// Position is where the next batch begins.
func (in *Inspector) Position() int64 { return in.sc.pos }

// Close releases the buffer.
func (in *Inspector) Close() { in.sc.Close() }
