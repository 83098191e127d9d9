package commitlog

import (
	"fmt"
	"io"

	"github.com/millrace-io/millrace/internal/kafka"
)

// PinForResponse prepares a slice for a fetch response, which its client may take minutes to read. A slice keeps its file open
// (pinned), and responses may pin only a share of the directory's file descriptors. Beyond that share the slice releases its file and
// reopens it for each read, so that slow clients neither exhaust the descriptors nor make other readers wait.
func (s *Slice) PinForResponse() {
	r, ok := s.Range.(*fileRange)
	if !ok {
		return
	}
	r.responsePin = r.seg.Log.BeginResponsePin()
	if !r.responsePin {
		r.Release()
		s.Range = (*unpinnedRange)(r)
	}
}

// unpinnedRange is a fileRange that opens its file for each read. It offers no file descriptor, so its bytes are copied to the
// socket. It can be read only while its segment is in the log, since the name may belong to another file afterwards. The response
// then fails, and the client fetches again.
type unpinnedRange fileRange

func (r *unpinnedRange) Len() int { return r.length }

func (r *unpinnedRange) ReadAt(p []byte, off int64) (n int, err error) {
	if err := r.Intact(); err != nil {
		return 0, err
	}
	pinned := fileRange(*r)
	pinned.file, err = r.seg.Log.View()
	if err == nil {
		n, err = pinned.ReadAt(p, off)
		pinned.Release()
	}
	if gone := r.Intact(); gone != nil {
		return 0, gone
	}
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: %w", kafka.KafkaStorageError, err)
	}
	return n, err
}

func (r *unpinnedRange) File() (fd uintptr, pos int64, ok bool) { return 0, 0, false }

func (r *unpinnedRange) Intact() error {
	if r.log.segmentTruncations.Load() != r.truncations || !r.log.containsSegment(r.seg) {
		return kafka.KafkaStorageError.Errorf("the segment %d of %s was removed or closed before it was sent", r.seg.Base, r.log.tp)
	}
	return nil
}

func (r *unpinnedRange) Release() {}
