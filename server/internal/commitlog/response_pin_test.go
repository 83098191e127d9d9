package commitlog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestResponsesPinOnlyAShareOfTheDescriptors(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig())
	limit := l.handles.Limit()
	for i := range 3 * limit {
		mustAppend(t, l, plain(t0.UnixMilli(), fmt.Sprint(i)), 0, t0)
		mustDo(t, l.Roll(t0))
	}
	for range 2 { // the first round gives its share back
		var response []Slice
		pinned := 0
		for offset := range l.EndOffset() {
			s, err := l.Read(offset, 1<<20, l.EndOffset(), true)
			mustDo(t, err)
			s.PinForResponse()
			if _, ok := s.Range.(*fileRange); ok {
				pinned++
			}
			response = append(response, s)
		}
		if open := l.handles.NumOpen(); open > limit || pinned != limit/4 {
			t.Errorf("%d files are open and %d pinned, with a limit of %d", open, pinned, limit)
		}
		for i, s := range response {
			if got := readSlice(t, s); len(got) != 1 || got[0].value != fmt.Sprint(i) {
				t.Errorf("offset %d: %v", i, got)
			}
		}
	}
}

func TestAnUnpinnedRangeNeverReadsAnotherFile(t *testing.T) {
	for name, change := range logChanges {
		l, _ := logWithAborts(t)
		for range l.handles.Limit() {
			l.handles.NewHandle("another").BeginResponsePin()
		}
		s, err := l.Read(0, 1<<20, l.EndOffset(), true)
		mustDo(t, err)
		s.PinForResponse()
		change(t, l)
		n, err := s.Range.ReadAt(make([]byte, 8), 0)
		if n > 0 || kafka.CodeOf(err) != kafka.KafkaStorageError || errors.Is(err, ErrDamaged) || errors.Is(err, ErrIO) {
			t.Errorf("after %s: %d bytes, %v", name, n, err)
		}
	}
}
