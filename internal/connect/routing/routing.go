// Package routing derives from a connector's configuration what its transforms do to the rows of a topic.
package routing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/transform"
)

var (
	builtIn = plugin.Set{Transforms: transform.Transforms, Predicates: transform.Predicates}

	// topicKeepers are the transforms that do not change the topic of a record.
	topicKeepers = strings.Fields(`Cast DropHeaders ExtractField ExtractNewRecordState Filter Flatten HeaderFrom HoistField InsertField
		InsertHeader MaskField ReadToInsertEvent ReplaceField SetSchemaMetadata Sql TimestampConverter ValueToKey`)
	// unwrappers are the transforms that can put the columns of a change event at the top of its value. Any custom one can.
	unwrappers = []string{"ExtractNewRecordState", "ExtractField$Value", "Flatten$Value", "EventRouter", custom}
)

// custom is the value of step.class for a transform that is not built in.
const custom = ""

// Chain is the transforms of a connector. It is safe for concurrent use.
type Chain []step

type step struct {
	class    string // without its package
	settings map[string]string
	router   connect.Transform // nil unless it routes by the topic alone
	selector selector          // nil unless it is a valid Sql

	conditional, negate bool
	predicate           connect.Predicate // nil unless the predicate's result for a row depends only on the topic
}

// selector is a transform that derives its output columns from input columns, as Sql does.
type selector interface {
	ColumnsBefore(column string) []string
}

// ChainOf reads a configuration. An invalid predicate or router counts as one that depends on the content of records.
func ChainOf(c connect.Config) (chain Chain) {
	names, _ := c.Lookup("transforms")
	for _, name := range List(names) {
		s := step{settings: c.Under("transforms." + name + ".")}
		if class, err := builtIn.Transform(s.settings["type"]); err == nil {
			s.class = class.Class[strings.LastIndexByte(class.Class, '.')+1:]
			if s.class == "RegexRouter" || s.class == "ByLogicalTableRouter" {
				s.router = build(class.Config, class.New, s.settings)
			}
			if s.class == "Sql" {
				s.selector, _ = build(class.Config, class.New, s.settings).(selector)
			}
		}
		if name := strings.TrimSpace(s.settings["predicate"]); name != "" {
			s.conditional = true
			s.negate = strings.EqualFold(strings.TrimSpace(s.settings["negate"]), "true")
			own := c.Under("predicates." + name + ".")
			if class, err := builtIn.Predicate(own["type"]); err == nil && !strings.HasSuffix(class.Class, "HasHeaderKey") {
				s.predicate = build(class.Config, class.New, own)
			}
		}
		chain = append(chain, s)
	}
	return chain
}

// build returns the zero value for invalid settings.
func build[T any](def connect.ConfigDef, create func(connect.Config) (T, error), settings map[string]string) (none T) {
	c, err := def.Parse(settings)
	if err != nil {
		return none
	}
	created, err := create(c)
	if err != nil {
		return none
	}
	return created
}

// List returns the entries of a setting that is a list.
func List(text string) (entries []string) {
	for entry := range strings.SplitSeq(text, ",") {
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}

// hiddenFields returns the fields of a value that a step masks or removes. A custom variant of these classes counts too.
func (s step) hiddenFields() []string {
	switch s.class {
	case "MaskField$Value":
		return List(s.settings["fields"])
	case "ReplaceField$Value":
		return List(s.settings["exclude"] + "," + s.settings["blacklist"])
	case custom:
		if class := s.settings["type"]; strings.Contains(class, "MaskField") || strings.Contains(class, "ReplaceField") {
			return List(s.settings["fields"] + "," + s.settings["exclude"] + "," + s.settings["blacklist"])
		}
	}
	return nil
}

// appliesTo evaluates the step's predicate. That panics if its expression is too costly, which must not fail another connector.
func (s step) appliesTo(row *connect.Record) (applies, known bool) {
	if s.predicate == nil {
		return false, false
	}
	defer func() { known = recover() == nil }()
	return s.predicate(row) != s.negate, true
}

// HidesFields reports whether any transform masks or removes fields of values.
func (c Chain) HidesFields() bool {
	return slices.ContainsFunc(c, func(s step) bool { return s.hiddenFields() != nil })
}

func (s step) keepsTopic() bool {
	class, _, _ := strings.Cut(s.class, "$")
	return slices.Contains(topicKeepers, class) && s.settings["route.by.field"] == ""
}

// RenamesTopics reports whether any transform may change the topic of a record.
func (c Chain) RenamesTopics() bool {
	return slices.ContainsFunc(c, func(s step) bool { return !s.keepsTopic() })
}

// Path is what has happened to the change events of a table.
type Path struct {
	Topic string
	// ByContent says that a transform may have chosen another topic by the content of a record.
	ByContent bool
	// Hidden has the columns that a transform masks or removes, at least in some records.
	Hidden []string

	applied   []step
	unwrapped bool // until then, the fields of a value are those of the envelope
}

// Follow continues a path through the chain. A transform is left out only if its predicate is known not to hold.
func (c Chain) Follow(p Path) Path {
	p.Hidden = slices.Clip(p.Hidden)
	p.applied = slices.Clip(p.applied)
	for _, s := range c {
		row := connect.Record{Topic: p.Topic, Value: connect.String("not a tombstone")}
		if applies, known := s.appliesTo(&row); known && !p.ByContent {
			if !applies {
				continue
			}
			s.conditional = false
		}
		p.unwrapped = p.unwrapped || slices.Contains(unwrappers, s.class)
		if p.unwrapped {
			p.Hidden = append(p.Hidden, p.Columns(s.hiddenFields())...)
		} else {
			p.Hidden = append(p.Hidden, transform.ColumnsAmong(s.hiddenFields())...)
		}
		p.applied = append(p.applied, s)
		switch {
		case s.keepsTopic():
		case s.router == nil || s.conditional:
			p.ByContent = true
		default:
			_, err := s.router.Apply(&row)
			p.Topic = row.Topic
			p.ByContent = p.ByContent || err != nil
		}
	}
	return p
}

// Columns returns the columns that have the names of some fields at the end of a path.
func (p Path) Columns(fields []string) []string {
	for _, s := range slices.Backward(p.applied) {
		var before []string
		for _, field := range fields {
			before = append(before, s.formerNames(field)...)
		}
		slices.Sort(before)
		fields = slices.Compact(before)
	}
	return fields
}

// formerNames returns the names that a field may have had before a step.
func (s step) formerNames(field string) (names []string) {
	kept := true
	switch s.class {
	case "Flatten$Value":
		if column, nested := strings.CutPrefix(field, "after"+cmp.Or(s.settings["delimiter"], ".")); nested {
			names = append(names, column)
		}
	case "Sql":
		if s.selector != nil {
			names, kept = s.selector.ColumnsBefore(field), false
		}
	case "ReplaceField$Value":
		for _, rename := range List(s.settings["renames"]) {
			from, to, _ := strings.Cut(rename, ":")
			kept = kept && from != field
			if to == field {
				names = append(names, from)
			}
		}
	}
	if kept || s.conditional {
		names = append(names, field)
	}
	return names
}
