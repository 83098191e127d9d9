package serve

import (
	"bufio"
	"bytes"
	"io"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// sendBufferBytes joins small parts of a response. Larger ones go from the cache to the connection without a copy.
const sendBufferBytes = 64 << 10

// cached is a wire.Range of batches that lie in extents. An extent never changes, so it may leave the cache meanwhile.
type cached [][]byte

func (c cached) Len() (n int) {
	for _, part := range c {
		n += len(part)
	}
	return n
}

func (c cached) ReadAt(p []byte, off int64) (int, error) {
	return wire.BytesRange(bytes.Join(c, nil)).ReadAt(p, off)
}

func (cached) File() (fd uintptr, pos int64, ok bool) { return 0, 0, false }
func (cached) Intact() error                          { return nil }
func (cached) Release()                               {}

// sendFetched writes the response to a fetch. responses has the partitions in the order of the request.
func sendFetched(w io.Writer, h wire.RequestHeader, request *wire.FetchRequest, responses [][]wire.FetchResult) error {
	var e wire.FetchEncoder
	e.Begin(h.Version, h.CorrelationID, 0, 0, 0, len(request.Topics))
	for i, t := range request.Topics {
		e.Topic(t.TopicID, t.Topic, len(responses[i]))
		for j := range responses[i] {
			e.Partition(&responses[i][j])
		}
	}
	response := e.End(nil)
	defer response.Release()
	out := bufio.NewWriterSize(w, min(response.Size(), sendBufferBytes)) // Flush returns its first error
	for _, part := range response.Parts {
		out.Write(part.Bytes)
		batches, _ := part.Range.(cached)
		for _, run := range batches {
			out.Write(run)
		}
	}
	return out.Flush()
}
