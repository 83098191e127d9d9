package elastic

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/testrun/elasticmock"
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
