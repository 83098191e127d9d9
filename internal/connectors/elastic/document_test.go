package elastic

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

func TestANullInAFieldWithADefault(t *testing.T) {
	region := connect.StringSchema.WithDefault(connect.StringValue("eu"))
	row := connect.StructOf("", connect.Field{Name: "from", Schema: region}, connect.Field{Name: "to", Schema: region.Optional()})
	for want, settings := range map[string][]string{
		`{"from":"eu","to":"eu"}`: {"replace.null.with.default", "true"},
		`{"from":"eu","to":null}`: nil,
	} {
		f := elasticmock.New(t, 1)
		s := newSink(t, f, settings...)
		s.Put(record("orders", "1", connect.Struct(row)))
		s.Flush()
		same(t, f.Texts("orders"), map[string]string{"1": want})
	}
}

func TestTheMappingOfAZonedTimestamp(t *testing.T) {
	for mode, want := range map[string]string{"typed": "date", "plain": "text"} {
		b := newBuilder(connect.Config{}.With("logical.type.handling.mode", mode))
		if got := b.typeOf(connect.StringSchema.Named("io.debezium.time.ZonedTimestamp")); got["type"] != want {
			t.Errorf("%s: %v", mode, got)
		}
	}
}

func TestADataStreamKeepsEveryEventOfAKey(t *testing.T) {
	for want, settings := range map[int][]string{2: nil, 1: {"key.ignore", "false"}} {
		f := elasticmock.New(t, 1)
		s := newSink(t, f, append(settings, "data.stream.type", "LOGS", "data.stream.dataset", "web")...)
		for n := range 2 {
			s.Put(record("logins", "ada", connect.Free(map[string]any{"n": n})))
			s.Flush()
		}
		if got := f.Texts("logs-web-logins"); len(got) != want {
			t.Errorf("with %v the data stream has %v", settings, got)
		}
	}
}
