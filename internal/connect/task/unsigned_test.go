package task

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

type unsignedTask struct{ connect.SinkTask }

func (unsignedTask) WritesUnsigned() {}

func TestALargeUint64StopsOnlyWhatWouldMisreadIt(t *testing.T) {
	schema := connect.StructOf("Click", connect.Field{Name: "id", Schema: connect.Int64Schema},
		connect.Field{Name: "trace", Schema: connect.Int64Schema})
	for _, c := range []struct {
		steps []Step
		task  connect.SinkTask
		want  string
	}{
		{nil, unsignedTask{}, `{"id":1,"trace":15000000000000000000}`},
		{nil, nil, "this sink cannot write"},
		{chainOf(t, "ReplaceField$Value exclude=trace"), nil, `{"id":1}`},
		{chainOf(t, "HeaderFrom$Value fields=trace headers=h operation=move"), nil, "this sink cannot write"},
		{chainOf(t, "Cast$Value spec=trace:string"), nil, `{"id":1,"trace":"15000000000000000000"}`},
		{chainOf(t, "Cast$Value spec=trace:float32"), nil, `{"id":1,"trace":1.5E19}`},
		{chainOf(t, "Cast$Value spec=trace:int64"), unsignedTask{}, "int64 cannot hold"},
		{chainOf(t, "TimestampConverter$Value field=trace target.type=Timestamp"), unsignedTask{}, "which is no time"},
		{[]Step{sqlStep(t, "select", "trace")}, unsignedTask{}, "the transform x cannot read"},
	} {
		s := &sink{Sink: &Sink{Spec: Spec{Steps: c.steps, Stats: &Stats{}, Health: &Health{}}}, task: c.task}
		s.unsigned.watch(&s.Spec, c.task)
		s.unsigned.seen.Store(true)
		r := &connect.Record{Value: connect.Struct(schema, connect.Int64Value(1), connect.Uint64Value(15e18)),
			Mark: connect.NewMark(&connect.TopicPartition{Topic: "in"}, 7)}
		keep, failed, err := s.prepareRecord(t.Context(), &withholder{sink: s}, r.Mark, r)
		got := r.Value.Text()
		if !keep {
			got = errors.Join(failed, err).Error()
		}
		if !strings.Contains(got, c.want) || failed != nil && !errors.Is(failed, connect.ErrFatal) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
