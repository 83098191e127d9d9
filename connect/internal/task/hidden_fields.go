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

// hiddenFields is nil if a list of included fields keeps new ones out.
func (s *Spec) hiddenFields() (all []hiddenFields) {
	setting := func(key string) string {
		text, _ := s.Config.Lookup(key)
		return strings.TrimSpace(text)
	}
	if included := setting("field.include.list") + setting("fields.whitelist"); included != "" && !strings.Contains(included, ":") {
		return nil
	}
	if list := setting("field.exclude.list"); list != "" {
		names := strings.Split(list, ",")
		for i := range names {
			names[i] = strings.TrimSpace(names[i])
		}
		all = append(all, hiddenFields{names: names})
	}
	for _, step := range s.Steps {
		if names := envelope.HiddenBy(s.Config, step.Name); len(names) > 0 {
			all = append(all, hiddenFields{names, step})
		}
	}
	return all
}

func (h hiddenFields) has(r *connect.Record, field string) bool {
	named := slices.Contains(h.names, field) || slices.Contains(h.names, r.Topic+":"+field)
	return named && (h.step.If == nil || h.step.If(r) != h.step.Negate)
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

// tableOf also tells apart unwrapped rows, by the fields that ExtractNewRecordState and ByLogicalTableRouter add.
func tableOf(r *connect.Record) envelope.Origin {
	table := envelope.OriginOf(r.Value.Value)
	added, _ := r.Value.Field("__table")
	routed, _ := r.Key.Field("__dbz__physicalTableIdentifier")
	table[2] = cmp.Or(table[2], routed.Str(), added.Str())
	return table
}

// renameGuard stops a sink before it publishes a hidden column under a new name. It takes the records of one fetch of one partition.
type renameGuard struct {
	*sink
	tables  map[envelope.Origin]*tableLayout
	current *tableLayout // of the last record; nil if that is not checked
}

// tableLayout is how a schema differs from the stored columns of its table.
type tableLayout struct {
	schema *connect.Schema
	// untilMs is the timestamp from which the schema of a replayed record must be compared after all.
	untilMs int64
	// missing are the hidden columns that it lacks, and suspects the new columns that may have their values.
	missing, suspects []string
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
	var former columns
	for _, line := range lines[1:] {
		kind, name, _ := strings.Cut(line, " ")
		former = append(former, column{kind, name})
	}
	now := max(0, record.Time.UnixMilli())
	if now < since { // a replay or a lagging partition would show the migrations in reverse
		l.untilMs = since
		return l
	}
	present = withOmitted(record, former, present)
	if slices.Equal(former, present) {
		return l
	}
	l.missing, l.suspects = g.possibleRenames(record, former, present)
	lines = []string{strconv.FormatInt(now, 10)}
	for _, c := range present {
		lines = append(lines, c.kind+" "+c.name)
	}
	l.update = strings.Join(lines, "\n")
	return l
}

// withOmitted adds the former columns that only this record lacks. drop.fields.header.name removes those that a header lists.
func withOmitted(record *connect.Record, former, present columns) columns {
	for i, c := range former {
		listed := slices.ContainsFunc(record.Headers, func(h connect.Header) bool {
			return slices.ContainsFunc(h.Value.Items(), func(item connect.Value) bool { return item.Str() == c.name })
		})
		if listed && !present.has(c) {
			present = slices.Insert(present, min(i, len(present)), c)
		}
	}
	return present
}

// possibleRenames returns the hidden columns that have disappeared, and the new visible columns that can be one of them. Change events do
// not name renames. But PostgreSQL cannot move a column, so one that is appended is not one from the middle of the table. MySQL can, so
// elsewhere their types must differ too.
func (g *renameGuard) possibleRenames(record *connect.Record, former, present columns) (missing, suspects []string) {
	hides := func(c column) bool {
		return slices.ContainsFunc(g.hidden, func(h hiddenFields) bool { return h.has(record, c.name) })
	}
	source, _ := record.Value.Field("source")
	database, _ := source.Field("connector")
	var gone []int
	for i, c := range former {
		if hides(c) && !present.has(c) {
			gone, missing = append(gone, i), append(missing, c.name)
		}
	}
	covered := 0
	for i, c := range present {
		couldBe := func(old int) bool {
			appended := !slices.ContainsFunc(present[i:], former.has) && slices.ContainsFunc(former[old:], present.has)
			return !appended || database.Str() != "postgresql" && former[old].kind == c.kind
		}
		switch {
		case former.has(c) || !slices.ContainsFunc(gone, couldBe):
		case hides(c):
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

// check takes the inspected record after its transforms, and whether the task is to get it.
func (g *renameGuard) check(ctx context.Context, mark connect.Mark, record *connect.Record, keep bool) error {
	l := g.current
	if l == nil || l.update == "" || len(l.suspects) > 0 && !keep { // the next record may pass the filter
		return nil
	}
	if slices.ContainsFunc(l.suspects, func(name string) bool { return !g.leavesOut(record, name) }) {
		return fmt.Errorf("record %s lacks the masked or excluded columns %q, and has the new columns %q. If a column was renamed, "+
			"add its new name to the setting that hides it. If it was dropped, remove it from that setting for this topic",
			mark, l.missing, l.suspects)
	}
	if len(l.suspects) > 0 && slices.ContainsFunc(g.Steps, func(s Step) bool { return s.If != nil && g.includesFields(s) }) {
		return nil // its predicate may not hold for the next record
	}
	if err := g.KeySchemas.Store(ctx, l.key, l.update); err != nil {
		return fmt.Errorf("storing the columns of record %s: %w", mark, err)
	}
	l.update = ""
	return nil
}

// leavesOut reports whether a list of included fields has removed a column. Other transforms may only have changed its name.
func (s *Spec) leavesOut(transformed *connect.Record, name string) bool {
	return transformed.Value.Schema != nil && !mentions(transformed.Value.Schema, name) && !mentions(transformed.Key.Schema, name) &&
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
