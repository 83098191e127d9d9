package manifest

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// view reads a MaterializedView, which is a connector.
func (r *reader) view(one resource) {
	spec, before := one.spec.only("query", "key", "columns", "every", "format", "stored", "output", "rejects", "shards",
		"partitioner", "config", "state"), len(r.problems)
	c := Connector{Header: one.Header, State: cmp.Or(spec.get("state").oneOf(Running, Paused, Stopped, "absent"), Running)}
	if c.Absent = c.State == "absent"; !c.Absent {
		c.View = viewSpec(spec, c.Name)
		c.Config = c.View.Props()
	}
	if !c.Absent && len(r.problems) == before {
		checkView(spec, c)
	}
	if r.claim(c.Header, "connector "+c.Name) {
		r.set.Connectors = append(r.set.Connectors, c)
	}
}

func viewSpec(spec mapping, name string) *view.Spec {
	s := &view.Spec{Name: name, Format: spec.get("format").oneOf(view.JSON, view.Avro), Config: make(map[string]string)}
	s.Query, _ = spec.get("query").required().scalar()
	s.Append = spec.get("output").oneOf("table", "append") == "append"
	if s.Stored = spec.get("stored").flag(s.Append); s.Append && !s.Stored {
		spec.get("stored").refuse("is false, but a view with appended output is always stored")
	}
	s.Rejects, s.Partitioner = spec.get("rejects").name(), spec.get("partitioner").name()
	if shards, _ := spec.get("shards").integer(1, math.MaxInt32); shards > 1 {
		s.Shards = int(shards)
	}
	key := spec.get("key")
	if !s.Append {
		key = key.required()
	}
	for _, column := range key.items() {
		s.Key = append(s.Key, column.required().name())
	}
	columns := spec.get("columns").required().mapping()
	for _, column := range columns.keys {
		if strings.HasSuffix(column, ")") { // YAML has split numeric(18,2) at its comma
			spec.get("columns").refuse(`has a type with a comma between braces; put it in quotes, as in "numeric(18,2)"`)
			break
		}
		s.Columns = append(s.Columns, view.Column{Name: column, Type: columns.get(column).required().name()})
	}
	if every := spec.get("every").name(); every != "" {
		if s.Every, _ = amount.ParseDuration(every); s.Every <= 0 {
			spec.get("every").refuse("is %q; it is a duration such as 30s or 5m", every)
		}
	}
	settings := spec.get("config").mapping()
	for _, key := range settings.keys {
		if text := settings.get(key).required().settingOrList(); text != nil {
			s.Config[key] = *text
		}
	}
	return s
}

// checkView refuses what the worker would refuse, at the field that it concerns.
func checkView(spec mapping, c Connector) {
	for _, key := range slices.Sorted(maps.Keys(c.View.Config)) {
		if c.View.Config[key] != c.Config[key] {
			spec.get("config").mapping().get(key).refuse("differs from what the view's other fields say; remove it")
		}
	}
	_, err := view.Parse(c.Config)
	if err == nil {
		return
	}
	ofKey, _ := errors.AsType[connect.KeyError](err)
	fields := map[string]string{"query": "query", "columns": "columns", "pk.fields": "key", "refresh.interval.ms": "every",
		"rejects.topic": "rejects", "shards": "shards", "shards.partitioner": "partitioner"}
	if location := spec.get(cmp.Or(fields[ofKey.Key], "config")); location.given() && ofKey.Key != "name" {
		location.refuse("is refused: %v", err)
	} else {
		spec.refuse("is refused: %v", err)
	}
}

// ViewSpec is the spec of a MaterializedView as it is written, without its state and its config.
type ViewSpec struct {
	Stored      bool       `yaml:",omitempty"`
	Output      string     `yaml:",omitempty"`
	Rejects     string     `yaml:",omitempty"`
	Shards      int        `yaml:",omitempty"`
	Partitioner string     `yaml:",omitempty"`
	Every       string     `yaml:",omitempty"`
	Key         []string   `yaml:",omitempty,flow"`
	Columns     *yaml.Node `yaml:",omitempty"` // a map would lose their order
	Format      string     `yaml:",omitempty"`
	Query       string     `yaml:",omitempty"`
}

// SpecOfView returns the fields that stand for a view.
func SpecOfView(s view.Spec) ViewSpec {
	columns := &yaml.Node{Kind: yaml.MappingNode}
	for _, c := range s.Columns {
		for _, text := range []string{c.Name, c.Type} {
			columns.Content = append(columns.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text})
		}
	}
	every := cmp.Or(s.Every, view.DefaultEvery).String()
	for _, zero := range [][2]string{{"m0s", "m"}, {"h0m", "h"}} {
		every = strings.Replace(every, zero[0], zero[1], 1)
	}
	written := ViewSpec{Stored: s.Stored || s.Append, Rejects: s.Rejects, Partitioner: s.Partitioner, Every: every, Key: s.Key, Columns: columns,
		Format: cmp.Or(s.Format, view.JSON), Query: strings.TrimSpace(s.Query) + "\n"}
	if s.Append {
		written.Output = "append"
	}
	if s.Shards > 1 {
		written.Shards = s.Shards
	}
	return written
}

// WriteView writes the MaterializedView that [Source.Read] reads as this view.
func WriteView(out io.Writer, s view.Spec) error {
	var m struct {
		APIVersion string `yaml:"apiVersion"`
		Kind       string
		Metadata   struct{ Name string }
		Spec       struct {
			ViewSpec `yaml:",inline"`
			Config   map[string]string `yaml:",omitempty"`
		}
	}
	m.APIVersion, m.Kind, m.Metadata.Name = millraceV1, KindView, s.Name
	m.Spec.ViewSpec, m.Spec.Config = SpecOfView(s), s.Config
	encoder := yaml.NewEncoder(out)
	encoder.SetIndent(2)
	return cmp.Or(encoder.Encode(m), encoder.Close())
}
