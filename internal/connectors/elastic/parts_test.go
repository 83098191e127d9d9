package elastic

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

// splitRecord returns the record at an offset of the topic t, with a part for each document.
func splitRecord(offset int64, documents ...string) connect.SinkRecord {
	r := record("t", "", connect.String("the array"))
	for i, document := range documents {
		part := record("t", "", connect.String(document)).Record
		part.Mark = connect.NewMark(&connect.TopicPartition{Topic: "t"}, offset).WithPart(i + 1)
		r.Parts = append(r.Parts, part)
	}
	return r
}

func TestNoPartIsLostInACrash(t *testing.T) {
	f := elasticmock.New(t, 1)
	f.FailureRate = 0.3
	s := newSink(t, f, "key.ignore", "true", "batch.size", "1", "max.buffered.records", "2")
	want := map[string]string{}
	for offset := range int64(30) {
		s.Put(splitRecord(offset, `{"n":1}`, `{"n":2}`, `{"n":3}`, `{"n":4}`))
		s.Commit()
		s.Crash()
		for n := 1; n <= 4; n++ {
			want[fmt.Sprintf("t+0+%d+%d", offset, n)] = fmt.Sprintf(`{"n":%d}`, n)
		}
	}
	s.Flush()
	same(t, f.Texts("t"), want)
}

func TestARefusedPartRejectsItsRecord(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "key.ignore", "true")
	s.Put(splitRecord(0, "poison", `{"n":2}`), splitRecord(1, `{"n":1}`, "poison"), splitRecord(2, `{"n":1}`))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"t+0+0+2": `{"n":2}`, "t+0+1+1": `{"n":1}`, "t+0+2+1": `{"n":1}`})
	if rejected := s.Rejected(); len(rejected) != 2 || s.Committed(connect.TopicPartition{Topic: "t"}) != 3 {
		t.Errorf("rejected %v", rejected)
	}
}
