package commitlog

import (
	"bytes"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A follower gets the batches of a promotion one by one, and may lose them again.
func TestOpenedFollowsTheLog(t *testing.T) {
	const first, second = linkproto.PromotedEpoch, 2 * linkproto.PromotedEpoch
	l := newTestLog(t, vfs.NewMem(), testConfig())
	has := func(want ...int64) {
		t.Helper()
		if got, err := l.OpenedRecordOffsets(); err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
	}
	data := func(offset int64, epoch int32) []byte {
		b := placed(offset, idem(offset, 0, 0, "a").batch())
		record.Batch(b).SetLeaderEpoch(epoch)
		return b
	}
	opened := func(offset int64, epoch int32) []byte {
		return record.AppendOpened(nil, offset, epoch, "source", 0, t0.UnixMilli())
	}
	mustCopy(t, l, data(0, 0))
	has()
	mustCopy(t, l, record.AppendMarker(nil, 1, first, record.Marker{ProducerID: 7, Timestamp: t0.UnixMilli()}))
	has()
	mustCopy(t, l, opened(2, first))
	has(2)
	mustCopy(t, l, data(3, first), opened(4, second), opened(5, second+1))
	has(2, 4, 5)
	if all, _ := l.OpenedRecordOffsets(); all.End(6) != 4 || all.End(4) != 4 {
		t.Errorf("the ends are %d and %d", all.End(6), all.End(4))
	}
	if err := l.LinkWriter(0).TruncateTo(2); err != nil {
		t.Fatal(err)
	}
	mustCopy(t, l, data(2, first+1), data(3, first+1), data(4, first+1), data(5, first+1))
	has()
}

// bytesRange is a wire.Range in memory.
type bytesRange struct{ *bytes.Reader }

func (bytesRange) File() (fd uintptr, pos int64, ok bool) { return 0, 0, false }
func (bytesRange) Intact() error                          { return nil }
func (bytesRange) Release()                               {}

// Object storage may return any bytes. What EndBeforeOpenedRecord leaves of them has no opened record.
func FuzzCutOpened(f *testing.F) {
	data, opened := placed(0, idem(1, 0, 0, "a").batch()), record.AppendOpened(nil, 1, 9, "source", 0, t0.UnixMilli())
	f.Add(slices.Concat(data, opened, data))
	f.Add(slices.Concat(opened, data))
	f.Fuzz(func(t *testing.T, all []byte) {
		s := Slice{Range: bytesRange{bytes.NewReader(all)}}
		if _, err := s.EndBeforeOpenedRecord(); err != nil || s.Range == nil {
			return
		}
		for at := 0; at < s.Range.Len(); {
			h, err := parseAnyHeader(all[at:])
			if err != nil || isOpenedRecord(&h) {
				t.Fatalf("at position %d: %v, %v", at, h, err)
			}
			at += h.Length
		}
	})
}
