package metadata

import (
	"encoding/json/jsontext"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// example has a member "later" in each kind of object, as a later version of the specification may have.
func example(t testing.TB) []byte {
	text, err := os.ReadFile("testdata/other-writers.json")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func canonical(text []byte) string {
	v := jsontext.Value(text).Clone()
	v.Format(jsontext.ReorderRawObjects(true))
	return string(v)
}

func TestACommitKeepsWhatOtherWritersHaveRecorded(t *testing.T) {
	base, err := Parse(example(t))
	if err != nil {
		t.Fatal(err)
	}
	columns, _, _ := base.Schema().Union([]schema.Field{{Name: "new", Type: schema.Type{Kind: schema.Int}}}, base.LastColumnID, false)
	columns.ID = base.NextSchemaID()
	change := Change{
		Schema: columns, Snapshot: &Snapshot{ID: 4, SequenceNumber: 4, TimestampMs: 40}, Branch: Main, Properties: map[string]string{"a": "b"},
		RemoveSnapshots: []int64{2},
	}
	next, err := base.Apply(change, "v3.json", time.UnixMilli(5)) // the clock is behind
	if err != nil {
		t.Fatal(err)
	}
	if unchanged, _ := base.Marshal(); canonical(unchanged) != canonical(example(t)) {
		t.Errorf("the metadata is written as\n%s, want\n%s", canonical(unchanged), canonical(example(t)))
	}
	text, _ := next.Marshal()
	got := canonical(text)
	for _, want := range []string{
		`"current-schema-id":8,"current-snapshot-id":4,`,
		`"last-column-id":10,"last-partition-id":1000,"last-sequence-number":4,"last-updated-ms":40,"later":9007199254740993,`,
		`{"id":10,"name":"new","required":false,"type":"int"}],"identifier-field-ids":[1],"later":true,"schema-id":8`,
		`"main":{"later":true,"max-ref-age-ms":5,"min-snapshots-to-keep":2,"snapshot-id":4,"type":"branch"}`,
		`"metadata-log":[{"later":true,"metadata-file":"v2.json","timestamp-ms":20},{"metadata-file":"v3.json","timestamp-ms":30}]`,
		`"properties":{"a":"b","write.metadata.previous-versions-max":"2"}`,
		`"snapshot-log":[{"later":true,"snapshot-id":3,"timestamp-ms":30},{"snapshot-id":4,"timestamp-ms":40}]`,
		`"statistics":[{"snapshot-id":3,"statistics-path":"3.puffin"}]`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the next version lacks %s:\n%s", want, got)
		}
	}
	if next.Snapshot(2) != nil || strings.Count(got, `"initial-default":7`) != 2 || strings.Count(got, "geometry(srid:4326)") != 2 {
		t.Errorf("the next version is %s", got)
	}
}

func TestParseRefusesWhatCannotBeWrittenTo(t *testing.T) {
	for _, c := range [][3]string{
		{`"format-version": 2`, `"format-version": 1`, "upgrade it"},
		{`"format-version": 2`, `"format-version": 4`, "version 4"},
		{`"format-version": 2`, `"format-version": 3`, "next-row-id"},
		{`"current-schema-id": 7`, `"current-schema-id": 6`, "lacks a schema"},
		{`"default-spec-id": 0`, `"default-spec-id": 1`, "partition spec"},
		{`"snapshot-id": 1, "type": "tag"`, `"snapshot-id": 9, "type": "tag"`, "snapshot 9 of first"},
	} {
		if _, err := Parse([]byte(strings.Replace(string(example(t)), c[0], c[1], 1))); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("with %s: %v", c[1], err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(example(f))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := Parse(text)
		if err != nil {
			return
		}
		for range m.Ancestors(m.Head(Main)) {
		}
		m.Spec().Bind(m.Schema())
		next, err := m.Apply(Change{Snapshot: &Snapshot{ID: 1}, Branch: Main}, "", time.Time{})
		if err == nil {
			text, err = next.Marshal()
		}
		if _, unreadable := Parse(text); err != nil || unreadable != nil {
			t.Errorf("the next version %s: %v, %v", text, err, unreadable)
		}
	})
}
