package apply_test

import (
	"bytes"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

func TestViews(t *testing.T) {
	s := newStage(t)
	s.RegistryURL = s.registryURL
	const revenue = `MaterializedView revenue {every: 90s, key: [region], format: avro, columns: {region: text, total: "numeric(18,2)", n: bigint},
	config: {schema.registry.basic.auth.user.info: "ada:hunter2-hunter2"},
	query: "select region, count(*) as n, sum(amount) as total\nfrom captured(orders) group by 1"}`
	const lines = "\nKafkaConnector lines {class: FileStreamSource, state: stopped, config: {file: DIR/none, topic: lines}}"
	said := s.apply(&apply.Applier{Wait: time.Second}, s.resources("", revenue))
	if !strings.Contains(said, "it is not running after 1s") {
		t.Fatalf("a view without its source counts as running: %s", said)
	}
	must(s.admin.CreateTopic(t.Context(), 1, 1, nil, "orders"))
	if said := s.apply(&apply.Applier{Wait: time.Minute}, s.resources("", revenue+lines)); strings.Contains(said, "failed") {
		t.Fatal(said)
	}
	s.RegistryURL = "http://127.0.0.1:1" // the view keeps its registry
	s.is(s.apply(new(apply.Applier), s.resources("", revenue)), "1 unchanged")
	s.is(s.apply(&apply.Applier{DryRun: true}, s.resources("", strings.Replace(revenue, "90s", "2m", 1))),
		"MaterializedView revenue refresh.interval.ms 90000 → 120000\n1 changed")
	if said := s.apply(&apply.Applier{DryRun: true}, s.resources("", strings.Replace(revenue, "sum(", "max(", 1))); !strings.Contains(said, "max(") {
		t.Errorf("the plan lacks the new query: %s", said)
	}

	s.RegistryURL = s.registryURL
	text, warnings, err := apply.Export(t.Context(), s.Targets, []string{manifest.KindView})
	if err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	s.is(string(text), `
---
apiVersion: millrace.io/v1
kind: MaterializedView
metadata:
  name: revenue
spec:
  every: 1m30s
  key: [region]
  columns:
    region: text
    total: numeric(18,2)
    n: bigint
  format: avro
  query: |
    select region, count(*) as n, sum(amount) as total
    from captured(orders) group by 1
  config:
    schema.registry.basic.auth.user.info: '[hidden]'`)
	if text, _, _ := apply.Export(t.Context(), s.Targets, []string{manifest.KindConnector}); bytes.Contains(text, []byte("revenue")) {
		t.Errorf("the view is also exported as a connector:\n%s", text)
	}
	both := []string{manifest.KindTopic, manifest.KindView}
	if text, _, _ := apply.Export(t.Context(), s.Targets, both); bytes.Count(text, []byte("name: revenue")) != 1 {
		t.Errorf("in another cluster, the view would refuse its exported topic:\n%s", text)
	}
	existing, _, err := apply.Inventory(t.Context(), s.Targets, both)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range apply.Undeclared(existing, s.resources("", revenue)) {
		if r.Name == "revenue" {
			t.Errorf("the %s of a declared view counts as undeclared", r.Kind)
		}
	}

	for resource, want := range map[string]string{
		"MaterializedView lines {state: absent}":               "the connector lines exists, and is no view",
		strings.Replace(revenue, "revenue", "lines", 1):        "the connector lines exists, and is no view",
		strings.Replace(revenue, "[region]", "[region, n]", 1): "create a view with another name",
	} {
		if said := s.apply(new(apply.Applier), s.resources("", resource)); !strings.Contains(said, want) {
			t.Errorf("%s\ngives %s", resource, said)
		}
	}
	s.is(s.apply(new(apply.Applier), s.resources("", "MaterializedView revenue {state: absent}")), "MaterializedView revenue deleted\n1 deleted")
	if !must(s.admin.ListTopics(t.Context())).Has("revenue") {
		t.Error("the topic of the view is gone")
	}
}

func TestAWrittenViewIsReadAsTheSameView(t *testing.T) {
	base := view.Spec{Name: "v", Query: "select id from stream(t)", Columns: []view.Column{{Name: "id", Type: "bigint"}}, Every: view.IncrementalEvery}
	resident, sharded, appended := base, base, base
	resident.Key = []string{"id"}
	sharded.Key, sharded.Stored, sharded.Shards, sharded.Partitioner = resident.Key, true, 4, "consistent_random"
	appended.Append, appended.Rejects = true, "bad"
	for _, spec := range []view.Spec{resident, sharded, appended} {
		var text bytes.Buffer
		if err := manifest.WriteView(&text, spec); err != nil {
			t.Fatal(err)
		}
		set, _, err := manifest.Source{Paths: []string{manifest.Stdin}, Input: bytes.NewReader(text.Bytes())}.Read()
		if err != nil || !maps.Equal(set.Connectors[0].Config, spec.Props()) {
			t.Fatalf("%s is read as %v: %v", &text, set, err)
		}
		existing := []apply.Document{{Kind: manifest.KindTopic}}
		existing[0].Metadata.Name = "v-state"
		if isDeclared := apply.Undeclared(existing, set) == nil; isDeclared != view.IsStored(spec.Props()) {
			t.Errorf("the state topic is declared by %s: %t", &text, isDeclared)
		}
	}
}

func TestAnInvalidViewIsRefusedWithItsField(t *testing.T) {
	const valid = `{apiVersion: millrace.io/v1, kind: MaterializedView, metadata: {name: v},
		spec: {every: 1m, key: [id], columns: {id: int}, query: select id from table(t)}}`
	for _, c := range [][3]string{
		{"table(t)", "tabel(t)", "spec.query is refused: the query: line 1, column 16: tabel(…) is not supported"},
		{"[id]", "[n]", "spec.key is refused"},
		{"id: int", "id: numeric(18,2)", "put it in quotes"},
		{"id: int", "id: serial", "spec.columns is refused: the column id: there is no type"},
		{"1m", "often", "spec.every is \"often\""},
		{"every: 1m", "format: xml", "spec.format"},
		{"every: 1m", "config: {query: select 1}", "differs from what the view's other fields say"},
		{"every: 1m", "config: {errors.tolerance: all}", "spec.config is refused"},
		{"key: [id],", "", "spec.key"},
		{"every: 1m", "rejects: bad", "spec.rejects is refused: only a stored view takes"},
		{"every: 1m", "stored: true, rejects: t", "spec.rejects is refused: the view already reads or writes t"},
		{"every: 1m", "stored: true, shards: 0", "spec.shards is \"0\""},
		{"every: 1m", "stored: true, shards: 2, partitioner: random", "spec.partitioner is refused"},
		{"every: 1m", "stored: false, output: append", "always stored"},
		{"every: 1m", "output: upsert", "spec.output"},
	} {
		_, _, err := manifest.Source{Paths: []string{manifest.Stdin}, Input: strings.NewReader(strings.Replace(valid, c[0], c[1], 1))}.Read()
		if err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s: got %v", c[1], err)
		}
	}
}
