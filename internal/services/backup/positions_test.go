package backup

import (
	"context"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// keyed is a source whose records have one key. It appends some between A and B.
type keyed struct {
	steady
	key      string
	inWindow int64
}

func (s *keyed) groups(context.Context, *view, []format.Group, bool) ([]format.Group, error) {
	s.end += s.inWindow
	return nil, nil
}

func (s *keyed) fetch(_ context.Context, copies []*logCopy, _ int) []fetched {
	f, o := fetched{responded: true, high: s.end}, record.NewBuilderOptions()
	for o.BaseOffset = copies[0].Next; o.BaseOffset < s.end; o.BaseOffset++ {
		b := record.NewBuilder(o)
		b.Append(record.Record{Key: []byte(s.key)})
		f.batches = append(f.batches, b.Build(nil)...)
	}
	return []fetched{f}
}

func (s *keyed) endOfNextPoint(t *testing.T, w *writer, kind format.Kind) int64 {
	w.source = s
	succeeds(t, w.point(t.Context()))
	same(t, w.last.Kind, kind)
	return must(must(format.Open(t.Context(), w.Store)).Point(t.Context(), w.last.Number)).Topics[0].Partitions[0].End
}

const connectKey = `["files",{"filename":"a"}]`

func TestTheOffsetsOfConnectEndAtAUnderAnyName(t *testing.T) {
	for key, end := range map[string]int64{connectKey: 0, `["files",null]`: 0, `{"schema":null,"payload":` + connectKey + `}`: 0,
		`["a","b"]`: 1, `[1,{}]`: 1, `["a",{},1]`: 1, `{"id":1}`: 1, "": 1} {
		s := &keyed{steady: steady{partitions: 1, policy: "compact"}, key: key, inWindow: 1}
		w, _ := s.start(t, newMemory())
		if got := s.endOfNextPoint(t, w, format.Exact); got != end {
			t.Errorf("with the key %s the topic ends at %d, want %d", key, got, end)
		}
	}
}

func TestALoosePointHasOldPositionsOfATopicThatWasJustRecognized(t *testing.T) {
	s := &keyed{steady: steady{partitions: 1, policy: "compact"}, key: connectKey}
	w, _ := s.start(t, newMemory())
	same(t, s.endOfNextPoint(t, w, format.Exact), 0)
	s.end, s.open, s.lists = 1, 1, errCommitting
	same(t, s.endOfNextPoint(t, w, format.Loose), 0)
}
