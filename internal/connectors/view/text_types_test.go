package view_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

// register returns the prefix of the records of a schema.
func (s *stage) register(subject, language, schema string) []byte {
	body := must(json.Marshal(map[string]string{"schemaType": language, "schema": schema}))
	response := must(http.Post(s.registry+"/subjects/"+subject+"/versions", "application/json", bytes.NewReader(body)))
	defer response.Body.Close()
	var registered struct{ ID uint32 }
	if must(0, json.NewDecoder(response.Body).Decode(&registered)); registered.ID == 0 {
		s.Fatal(response.Status)
	}
	return binary.BigEndian.AppendUint32([]byte{0}, registered.ID)
}

func TestAComparisonThatPostgreSQLMayDecideOtherwiseIsRefused(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("v", 1)
	write := func(topic, prefix string, values ...string) {
		s.cluster.CreateTopic(topic, 1)
		for i, value := range values {
			s.produce(&kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: []byte(prefix + value)})
		}
	}
	const enum = `"io.debezium.data.Enum"`
	write("o", `{"schema":{"type":"struct","fields":[{"field":"after","type":"struct","fields":[{"field":"p","type":"string","name":`+enum+`}]}]},`,
		`"payload":{"op":"c","after":{"id":1,"p":"high","status":"paid    ","u":"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}}}`,
		`"payload":{"op":"c","after":{"id":2,"p":"low","status":"open    ","u":null}}}`)
	write("k", "", `{"code":"new"}`, `{"code":"paid"}`)
	write("avro", string(s.register("avro", "AVRO", `{"type":"record","name":"E","fields":[{"name":"op","type":"string"},{"name":"after",`+
		`"type":["null",{"type":"record","name":"V","fields":[{"name":"p","type":["null",{"type":"string","connect.name":`+enum+`}]}]}]}]}`)),
		"\x02c\x02\x02\x08high")
	write("described", string(s.register("described", "JSON", `{"type":"object","properties":{"p":{"type":"string","title":`+enum+`}}}`)),
		`{"p":"high"}`)
	write("symbols", string(s.register("symbols", "AVRO", `{"type":"record","name":"S","fields":[{"name":"p","type":`+
		`{"type":"enum","name":"P","symbols":["low","high"]}}]}`)), "\x02")
	// The durations are 9s, 10s and 10.000000001s.
	write("proto", string(s.register("proto", "PROTOBUF", `syntax = "proto3"; import "google/protobuf/duration.proto";
		message M { P p = 1; google.protobuf.Duration d = 2; repeated P all = 3; enum P { low = 0; high = 1; } }`))+"\x00",
		"\x12\x02\x08\x09\x1a\x01\x01", "\x12\x02\x08\x0a", "\x12\x04\x08\x0a\x10\x01")

	const padding, order, id = "trailing spaces", "cannot be ordered", "select id from captured(o) "
	for _, c := range [][2]string{
		{id + "where status = 'paid'", padding},
		{id + "where status <> 'paid '", padding},
		{id + "where status in ('a', 'b', 'c', 'paid')", padding},
		{id + "where status in ('a', 'b', 'c', 'paid ')", padding},
		{id + "where status between 'a' and 'paid'", padding},
		{id + "where status = any(array['paid'])", padding},
		{id + "where case status when 'paid' then true end", padding},
		{id + "where status is distinct from 'paid'", padding},
		{id + "where nullif(status, 'paid') is null", padding},
		{id + "o where o.status in (select k.code from table(k) k)", padding},
		{id + "o where exists (select 1 from table(k) k where k.code = o.status)", padding},
		{"select o.id from captured(o) o join table(k) k on k.code = o.status", padding},
		{"select o.id from captured(o) o join table(k) k on k.code = rtrim(o.status)", "1 rows"},
		{id + "where rtrim(status) = 'paid'", "1 rows"},
		{id + "where lower(status) = 'paid'", padding},
		{id + "where status || p::text = 'paid    high '", padding},
		{id + "where status::text <> 'paid'", "2 rows"},
		{id + "where lower(status::text) <> 'paid'", "2 rows"},
		{id + "where upper(left(status::text, 5)) >= 'PAID'", "1 rows"},
		{id + "where lower(status::text) not in ('a', 'b', 'c', 'paid')", "2 rows"},
		{id + "where nullif(lower('X') || status::text, 'xpaid') is not null", "2 rows"},
		{id + "where regexp_replace(status::text, 'p', 'l') <> 'laid'", "2 rows"},
		{id + "where status <> trim(status::text)", "2 rows"},
		{"select id from (select id, lower(status::text) as s from captured(o)) o where s <> 'paid'", "2 rows"},
		{"select o.id from captured(o) o join table(k) k on k.code = lower(o.status::text)", "0 rows"},
		{id + "where u = any(array['A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'])", "lower case"},

		{id + "where p >= 'mid'", order},
		{id + "where p between 'low' and 'mid'", order},
		{id + "where p > all(array['low'])", order},
		{id + "where greatest(p, 'mid') = 'mid'", order},
		{id + "order by p limit 1", order},
		{"select length(max(p)) as id from captured(o)", order},
		{"select rank() over (order by p) as id from captured(o)", order},
		{"select id from (select id, p from captured(o)) o where p >= 'mid'", order},
		{"select after.id from table(o) where after.p >= 'mid'", order},
		{"select 1 as id from captured(avro) where p >= 'mid'", order},
		{"select 1 as id from table(described) where p >= 'mid'", order},
		{"select 1 as id from table(symbols) where p >= 'mid'", order},
		{"select 1 as id from table(proto) where p >= 'mid'", order},
		{`select 1 as id from table(proto), unnest("all") as e where e >= 'mid'`, order},
		{"select rowoffset as id from table(proto) where d > '9.5s'", "2 rows"},
		{"select rowoffset as id from table(proto) where d > interval '10 seconds'", "1 rows"},
		{"select 1 as id from table(proto) having min(d) = '9s' and count(distinct d) = 3 and rtrim(max(d), 's') = '10.000000001'", "1 rows"},
		{"select a.rowoffset as id from table(proto) a join (select interval '10 seconds' as d) b on a.d = b.d", "1 rows"},
		{"select min(id) as id from captured(o) group by p order by p", "COLUMN::text for the order"},
		{"select min(id) as id from captured(o) group by p order by p::text", "2 rows"},
		{"select distinct on (p) id from captured(o) order by p, id desc", "COLUMN::text for the order"},
		{"select distinct on (p) id from captured(o) order by p::text, id desc", "2 rows"},
		{"select length(p) as id from (select distinct p::text as p from captured(o) order by p) o", "2 rows"},
		{id + "where p in ('mid', 'high')", "1 rows"},
		{id + "where p::text > 'high'", "1 rows"},
		{"select min(id) as id from captured(o) group by p", "2 rows"},
		{"select min(id) over (partition by p) as id from captured(o)", "2 rows"},
	} {
		d, err := must(view.Parse(s.spec("v", c[0], "id int").Props())).Compare(t.Context(), s.cfg, nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(d.Rows, " rows")
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%s: got %s, want %s", c[0], got, c[1])
		}
	}
}
