package task

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// hiddenFields has the fields that a sink's settings mask or exclude by name.
type hiddenFields struct {
	names []string // each is FIELD or TOPIC:FIELD
	step  Step     // zero for field.exclude.list
}

// list returns the entries of a setting.
func (s *Spec) list(key string) (entries []string) {
	text, _ := s.Config.Lookup(key)
	for entry := range strings.SplitSeq(text, ",") {
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}

// ownList returns no entries if the sink's class does not have the setting, which then has no effect.
func (s *Sink) ownList(key string) []string {
	for _, setting := range s.Class.Config {
		if setting.Info().Name == key {
			return s.list(key)
		}
	}
	return nil
}

// hiddenFields is nil if a list of included fields keeps new ones out of all topics.
func (s *Sink) hiddenFields() (all []hiddenFields) {
	included := strings.Join(append(s.ownList("field.include.list"), s.ownList("fields.whitelist")...), ",")
	if included != "" && !strings.Contains(included, ":") {
		return nil
	}
	if names := s.ownList("field.exclude.list"); names != nil {
		all = append(all, hiddenFields{names: names})
	}
	for _, step := range s.Steps {
		if names := envelope.HiddenBy(s.Config, step.Name); len(names) > 0 {
			all = append(all, hiddenFields{names, step})
		}
	}
	return all
}

// anyTopic stands for the topic of a record that has not passed all transforms.
const anyTopic = ""

// namesField reports whether a list of FIELD and TOPIC:FIELD has a field. The topic is the one that the task sees.
func namesField(list []string, topic, field string) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		of, name, _ := strings.Cut(entry, ":")
		return entry == field || name == field && (topic == of || topic == anyTopic)
	})
}

// column is stored as its type, a space and its name.
type column struct{ kind, name string }

type columns []column

func (all columns) has(c column) bool {
	return slices.ContainsFunc(all, func(other column) bool { return other.name == c.name })
}

// columnsOf returns the columns of a change event, or of a row that the source has taken out of one, with the name of their schema.
func columnsOf(s *connect.Schema) (name string, all columns) {
	for _, f := range s.Fields() {
		if f.Name == "after" && f.Schema.Type() == connect.TypeStruct {
			return columnsOf(f.Schema)
		}
		all = append(all, column{f.Schema.Type().String(), f.Name})
	}
	if s.Name() != "Value" && !strings.HasSuffix(s.Name(), ".Value") {
		return "", nil
	}
	return s.Name(), all
}

// tableOf also tells apart unwrapped rows, by the fields and headers that ExtractNewRecordState and ByLogicalTableRouter add.
func tableOf(r *connect.Record) envelope.Origin {
	if table := envelope.OriginOf(r.Value.Value); table[2] != "" {
		return table
	}
	added := func(names ...string) string {
		for _, name := range names {
			if field, has := r.Value.Field(name); has {
				return field.Str()
			}
			if at := slices.IndexFunc(r.Headers, func(h connect.Header) bool { return h.Key == name }); at >= 0 {
				return r.Headers[at].Value.Str()
			}
		}
		return ""
	}
	routed, _ := r.Key.Field("__dbz__physicalTableIdentifier")
	return envelope.Origin{added("__db", "__source_db"), added("__schema", "__source_schema"),
		cmp.Or(routed.Str(), added("__table", "__source_table"))}
}

// renameGuard keeps a sink from publishing a hidden column under a new name. It takes the records of one fetch of one partition.
type renameGuard struct {
	*sink
	tables   map[envelope.Origin]*tableLayout
	current  *tableLayout // of the last record; nil if that is not checked
	reported []string     // the withheld columns that have a finding
}

// tableLayout is how a schema differs from the stored columns of its table.
type tableLayout struct {
	schema *connect.Schema
	// untilMs is the timestamp from which the schema of a replayed record must be compared after all.
	untilMs int64
	// hidden are the entries of the settings whose predicates hold.
	hidden []string
	// withheld are the stored names of the columns that may be renamed hidden ones (withheld.go).
	withheld        []string
	former, present columns
	fixedOrder      bool // the database cannot move a column
	incomplete      bool // the record omits a column that is not stored
	// update is to be stored under key, unless it is empty.
	key, update string
}

// inspect takes a record before its transforms.
func (g *renameGuard) inspect(record *connect.Record) {
	g.current = nil
	if g.hidden == nil || g.KeySchemas == nil || record.Value.Schema == nil {
		return
	}
	if g.tables == nil {
		g.tables = map[envelope.Origin]*tableLayout{}
	}
	table := tableOf(record)
	if known := g.tables[table]; known == nil || known.schema != record.Value.Schema || record.Time.UnixMilli() >= known.untilMs {
		g.tables[table] = g.layoutOf(record, table)
	}
	g.current = g.tables[table]
}

func (g *renameGuard) layoutOf(record *connect.Record, table envelope.Origin) *tableLayout {
	l := &tableLayout{schema: record.Value.Schema, untilMs: math.MaxInt64}
	schema, present := columnsOf(l.schema)
	if present == nil {
		return l
	}
	l.key = fmt.Sprint(record.Topic, " ", schema, " ", table)
	lines := strings.Split(g.KeySchemas.Load(l.key), "\n") // the timestamp of a record, and its columns
	since, _ := strconv.ParseInt(lines[0], 10, 64)
	for _, line := range lines[1:] {
		kind, name, _ := strings.Cut(line, " ")
		l.former = append(l.former, column{kind, name})
	}
	for _, h := range g.hidden {
		if h.step.If == nil || h.step.If(record) != h.step.Negate {
			l.hidden = append(l.hidden, h.names...)
		}
	}
	l.present, l.withheld = present, g.loadWithheld(l.key)
	now := max(0, record.Time.UnixMilli())
	if now < since { // a replay or a lagging partition would show the migrations in reverse
		l.untilMs = since
		return l
	}
	l.addOmitted(record.Headers)
	if slices.Equal(l.former, l.present) {
		return l
	}
	source, _ := record.Value.Field("source")
	database, _ := source.Field("connector")
	l.fixedOrder = database.Str() == "postgresql"
	lines = []string{strconv.FormatInt(now, 10)}
	for _, c := range l.present {
		lines = append(lines, c.kind+" "+c.name)
	}
	l.update = strings.Join(lines, "\n")
	return l
}

// unknownKind is the type of a column that all records have omitted so far.
const unknownKind = "unknown"

// addOmitted adds the former and the hidden columns that only this record lacks. drop.fields.header.name removes those that a header lists.
func (l *tableLayout) addOmitted(headers []connect.Header) {
	var listed columns
	for _, h := range headers {
		for _, item := range h.Value.Items() {
			listed = append(listed, column{unknownKind, item.Str()})
		}
	}
	for i, c := range l.former {
		if listed.has(c) && !l.present.has(c) {
			l.present = slices.Insert(l.present, min(i, len(l.present)), c)
		}
	}
	for _, c := range listed {
		switch {
		case c.name == "" || l.present.has(c):
		case namesField(l.hidden, anyTopic, c.name) || slices.Contains(l.withheld, c.name):
			l.present = append(l.present, c)
		default:
			l.incomplete = true
		}
	}
}

// possibleRenames returns the hidden columns that have disappeared, and the new visible columns that can be one of them. Change events do
// not name renames. But PostgreSQL cannot move a column, so one that is appended is not one from the middle of the table. MySQL can, so
// elsewhere their types must differ too.
func (l *tableLayout) possibleRenames(topic string) (missing, suspects []string) {
	if l.update == "" {
		return nil, nil
	}
	var gone []int
	for i, c := range l.former {
		if (namesField(l.hidden, topic, c.name) || slices.Contains(l.withheld, c.name)) && !l.present.has(c) {
			gone, missing = append(gone, i), append(missing, c.name)
		}
	}
	stays := func(c column) bool { // ExtractNewRecordState puts fields such as __op after the table's columns
		return l.former.has(c) && l.present.has(c) && !strings.HasPrefix(c.name, "__")
	}
	covered := 0
	for i, c := range l.present {
		couldBe := func(old int) bool {
			appended := !slices.ContainsFunc(l.present[i:], stays) && slices.ContainsFunc(l.former[old:], stays)
			kind := l.former[old].kind
			return !appended || kind == unknownKind || !l.fixedOrder && kind == c.kind
		}
		switch {
		case l.former.has(c) || !slices.ContainsFunc(gone, couldBe):
		case l.hides(topic, c.name) || slices.Contains(l.withheld, c.name):
			covered++
		default:
			suspects = append(suspects, c.name)
		}
	}
	if covered >= len(gone) {
		return nil, nil
	}
	return missing, suspects
}

// hides reports whether a setting names a column. Unlike namesField, it never counts the entry of another topic.
func (l *tableLayout) hides(topic, name string) bool {
	return slices.Contains(l.hidden, name) || slices.Contains(l.hidden, topic+":"+name)
}

// check takes the inspected record after its transforms, and whether the task is to get it. It returns the columns to leave out.
func (g *renameGuard) check(ctx context.Context, record *connect.Record, keep bool) (omit []string, err error) {
	l := g.current
	if l == nil || l.update == "" && len(l.withheld) == 0 {
		return nil, nil
	}
	topic := anyTopic
	if keep {
		topic = record.Topic
	}
	missing, suspects := l.possibleRenames(topic)
	if len(suspects) > 0 && !keep { // the next record may pass the filter
		return nil, nil
	}
	if keep {
		suspects = slices.DeleteFunc(suspects, func(name string) bool { return g.confirms(record, name) || g.ignores(record, name) })
		if omit, err = g.withhold(ctx, record, suspects); err != nil {
			return nil, err
		}
	}
	switch {
	case l.update == "":
	case len(suspects) > 0 && slices.ContainsFunc(g.Steps, func(s Step) bool { return s.If != nil && g.includesFields(s) }):
		// Its predicate may not hold for the next record.
	case len(missing) > 0 && l.incomplete: // the omitted column may be the renamed one
	default:
		if err := g.KeySchemas.Store(ctx, l.key, l.update); err != nil {
			return nil, err
		}
		l.update = ""
	}
	return omit, nil
}

// confirms reports whether a transform renames a column to itself, which is how a user says that it may be written.
// Its predicate limits the confirmation, because another table may rename a hidden column to the same name.
func (s *Spec) confirms(transformed *connect.Record, name string) bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool {
		return slices.Contains(s.list("transforms."+step.Name+".renames"), name+":"+name) &&
			(step.If == nil || step.If(transformed) != step.Negate)
	})
}

// ignores reports whether field.include.list keeps a column out of a record's topic. It does not apply to keys.
func (s *Sink) ignores(transformed *connect.Record, name string) bool {
	included := s.ownList("field.include.list")
	applies := slices.ContainsFunc(included, func(entry string) bool {
		of, _, qualified := strings.Cut(entry, ":")
		return !qualified || of == transformed.Topic
	})
	return applies && !namesField(included, transformed.Topic, name) && !mentions(transformed.Key.Schema, name)
}

// leavesOut reports whether a list of included fields has removed a column. Other transforms may only have changed its name.
func (s *Spec) leavesOut(transformed *connect.Record, name string) bool {
	described := transformed.Value.Schema != nil || transformed.Value.IsNull()
	return described && !mentions(transformed.Value.Schema, name) && !mentions(transformed.Key.Schema, name) &&
		slices.ContainsFunc(s.Steps, s.includesFields)
}

func (s *Spec) includesFields(step Step) bool {
	include, _ := s.Config.Lookup("transforms." + step.Name + ".include")
	whitelist, _ := s.Config.Lookup("transforms." + step.Name + ".whitelist")
	return strings.HasSuffix(step.Class, "ReplaceField$Value") && cmp.Or(include, whitelist) != ""
}

// mentions reports whether a field at any depth has a name, perhaps after a prefix of Flatten.
func mentions(s *connect.Schema, name string) bool {
	return s != nil && slices.ContainsFunc(s.Fields(), func(f connect.Field) bool {
		return strings.HasSuffix(f.Name, name) || mentions(f.Schema, name)
	})
}
