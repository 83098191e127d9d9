package jdbc

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestAPrimaryKeyGetsTheDefaultThatANullRemembers(t *testing.T) {
	text, null := connect.StringSchema.Optional(), connect.NullWithDefault(connect.StringValue("eu"))
	value := connect.Struct(connect.StructOf("", connect.Field{Name: "k", Schema: text}, connect.Field{Name: "v", Schema: text}), null, null)
	for settings, want := range map[string]string{
		"":                                  "[eu <nil>]",
		"; replace.null.with.default=true":  "[eu eu]",
		"; replace.null.with.default=false": "[<nil> <nil>]",
	} {
		_, args, err := statementOf(t, "pk.mode=record_value; pk.fields=k"+settings, connect.Record{Topic: "t", Value: value},
			map[string]columnType{"k": {}, "v": {}})
		if got := fmt.Sprint(args); err != nil || got != want {
			t.Errorf("%q: the arguments are %s, %v; want %s", settings, got, err, want)
		}
	}
}
