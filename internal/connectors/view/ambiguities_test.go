package view_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

func TestAViewStopsAtAPlaceholderAndAtAHiddenColumn(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1)
	s.cluster.CreateTopic("v", 1)
	s.produce(&kgo.Record{Topic: "t", Key: []byte("1"), Headers: []kgo.RecordHeader{{Key: envelope.UnchangedHeader, Value: []byte("doc")}},
		Value: []byte(`{"op":"u","after":{"id":1,"key":"color","value":"red","doc":"` + unavailable.Default + `"}}`)})
	for from, want := range map[string]string{
		"table(t) where after.id = 1":                                               "",
		"table(t) where after.doc = 'a'":                                            "lack a value",
		"table(t) where after->>'doc' = 'a'":                                        "lack a value",
		"stream(t) where after.doc = 'a'":                                           "lack a value",
		"table(t) where after.id = 1 and after->>'doc' = 'a'":                       "lack a value",
		"table(t) where after.id = 1 and after like '%a%'":                          "lack a value",
		"table(t) where after.id = 1 and after is not null and after->>'key' = 'a'": "",
		"(select after as a from table(t)) i where a.id = 1 and a like '%a%'":       "lack a value",
		"stream(t) where after.id = 1":                                              "",
		"captured(t) where key = 'color'":                                           "write it as value.key",
		"captured(t) where value is null":                                           "write it as value.value",
		"captured(t) where value.key = 'color'":                                     "",
		"captured(t) where value.value = 'red'":                                     "",
	} {
		v := must(view.Parse(s.spec("v", "select count(*) as n from "+from, "n int").Props()))
		if _, err := v.Compare(t.Context(), s.cfg, nil); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", from, err, want)
		}
	}
}
