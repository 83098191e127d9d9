package view_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

// avro returns a value whose fields are all "paid". With nested, they are within the field o.
func (s *stage) avro(topic string, nested bool, fields ...string) []byte {
	var declared []string
	for _, name := range fields {
		declared = append(declared, fmt.Sprintf(`{"name":%q,"type":"string","default":""}`, name))
	}
	schema := `{"type":"record","name":"Order","fields":[` + strings.Join(declared, ",") + `]}`
	if nested {
		schema = `{"type":"record","name":"Outer","fields":[{"name":"o","type":` + schema + `}]}`
	}
	schema = strings.ReplaceAll(schema, `"record",`, fmt.Sprintf(`"record","namespace":%q,`, topic))
	return append(s.register(topic, "AVRO", schema), strings.Repeat("\x08paid", len(fields))...)
}

func TestAChangedLayoutGivesAllRowsOrNone(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("v", 1)
	// A row is its key and its fields.
	write := func(topic string, nested bool, rows ...string) {
		s.cluster.CreateTopic(topic, 1)
		for _, row := range rows {
			words := strings.Fields(row)
			s.produce(&kgo.Record{Topic: topic, Key: []byte(words[0]), Value: s.avro(topic, nested, words[1:]...)})
		}
	}
	write("rolling", false, "1 id st", "2 id st", "1 id state", "3 id st")
	write("nested", true, "1 id st", "2 id st", "1 id state", "3 id st")
	write("renamed", false, "1 id st", "2 id st", "1 id state")
	write("migrated", false, "1 id st", "2 id st", "1 id state discount")
	write("added", false, "1 id", "2 id", "3 id st")
	write("dropped", false, "1 id st", "1 id", "2 id st")
	s.cluster.CreateTopic("listed", 1)
	for _, field := range []string{"st", "state"} {
		prefix := s.register("listed", "AVRO", `{"type":"record","name":"List","fields":[{"name":"o","type":{"type":"array","items":`+
			`{"type":"record","name":"Item","fields":[{"name":"`+field+`","type":"string","default":""}]}}}]}`)
		s.produce(&kgo.Record{Topic: "listed", Key: []byte(field), Value: append(prefix, "\x02\x08paid\x00"...)})
	}
	for topic, prefix := range map[string][]byte{
		"avromap":  s.register("avromap", "AVRO", `{"type":"record","name":"M","fields":[{"name":"o","type":["null",{"type":"map","values":"int"}]}]}`),
		"protomap": append(s.register("protomap", "PROTOBUF", `syntax = "proto3"; message M { map<string, int32> o = 1; }`), 0),
	} {
		onlyA := map[string]string{"avromap": "\x02\x02\x02a\x02\x00", "protomap": "\x0a\x05\x0a\x01a\x10\x01"}[topic]
		s.cluster.CreateTopic(topic, 1)
		s.produce(&kgo.Record{Topic: topic, Key: []byte("1"), Value: append(prefix, onlyA...)})
	}
	for _, topic := range []string{"cdc", "cdcdropped", "cdcdeleted"} {
		s.cluster.CreateTopic(topic, 1)
		s.change(topic, `1 {"id":1,"st":"paid","doc":{"a":1}}`, `2 {"id":2,"st":"paid","doc":{}}`)
	}
	s.change("cdc", `1 {"id":1,"state":"paid"}`)
	s.change("cdcdropped", `1 {"id":1,"doc":{}}`, "2")
	s.change("cdcdeleted", "2")
	const other, newest = "may be its earlier name or its later one", "The newest row"
	for from, want := range map[string]string{
		"table(rolling) where st = 'paid'":                                                       other,
		"stream(rolling) where st = 'paid'":                                                      other,
		"table(rolling) where state = 'paid'":                                                    newest,
		"table(rolling) where coalesce(state, st) = 'paid'":                                      "3 rows",
		"stream(rolling) where ifnull(st, lower(state)) = 'paid'":                                "4 rows",
		"table(rolling) where st = 'paid' and state is null":                                     newest,
		"table(cdc) where after.st = 'paid' and after.state is null":                             newest,
		"table(migrated) where st = coalesce(discount, 'paid')":                                  newest,
		"table(migrated) where coalesce(st || discount, '') = ''":                                newest,
		"table(migrated) where coalesce(st, id) = 'paid'":                                        newest,
		"table(migrated) where coalesce(state, st) = st":                                         newest,
		"table(migrated) where coalesce(state, st) = coalesce(discount, 'paid')":                 "2 rows",
		"table(rolling) where value->>'st' = 'paid'":                                             "2 rows",
		"table(renamed) where state = 'paid'":                                                    other,
		"table(renamed) where coalesce(state, st) = 'paid'":                                      "2 rows",
		"table(nested) where o.st = 'paid'":                                                      other,
		"table(nested) where coalesce(o.state, o.st) = 'paid'":                                   "3 rows",
		"table(rolling) where st = 'paid' and coalesce(state, st) > ''":                          other,
		"table(renamed) where state = 'paid' and coalesce(state, st) > ''":                       other,
		"(select rowoffset as n, o from table(nested)) i where i.o.st = 'paid'":                  other,
		"(select rowoffset as n, after as a from table(cdc)) i where a.st = 'paid'":              newest,
		"(select rowoffset as n, o from table(nested)) i where coalesce(o.state, o.st) = 'paid'": "3 rows",
		"table(rolling) where value->'st' = 'paid'":                                              other,
		"table(listed), unnest(o) as item where item.st = 'paid'":                                newest,
		"table(listed) where o->0->'st' = 'paid'":                                                newest,
		"table(listed), unnest(o) as item where coalesce(item.st, item.state) = 'paid'":          "2 rows",
		"table(avromap) where o.a = 1 and o->'b' is null":                                        "1 rows",
		"table(protomap) where o.a = 1 and o->'b' is null":                                       "1 rows",
		"table(added) where st is null":                                                          "2 rows",
		"table(dropped) where st = 'paid'":                                                       "with the later schema",
		"table(cdc) where after.st = 'paid'":                                                     `has no column "after.st"`,
		"table(cdc) c where c.value.after.state = 'paid'":                                        other,
		"table(cdc) where coalesce(after.state, after.st) = 'paid'":                              "2 rows",
		"table(cdcdropped) where after.st = 'paid'":                                              newest,
		"table(cdcdeleted) where after.st = 'paid' and after.doc.a = 1":                          "1 rows",
		"captured(cdcdeleted) where doc.a = 1":                                                   "1 rows",
	} {
		statement := "select rowoffset as n from " + from
		if from[0] == '(' {
			statement = "select n from " + from
		}
		v := must(view.Parse(s.spec("v", statement, "n int").Props()))
		d, err := v.Compare(t.Context(), s.cfg, nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(d.Rows, " rows")
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", from, got, want)
		}
	}
}
