package task

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// Change events do not tell a renamed column from a dropped and an added one. A sink therefore leaves out a new column that may be a hidden
// one, as a source does, until its settings hide or confirm it. An omitted column can be sent again, but a published one cannot be recalled.

// renameGuard keeps a sink from publishing a hidden column under a new name. It takes the records of one fetch of one partition.
type renameGuard struct {
	*sink
	tables   map[envelope.Origin]*tableLayout
	current  *tableLayout   // of the last record; nil if that is not checked
	original connect.Record // the last record, before its transforms
	reported []string       // the withheld columns that have a finding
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
	if known := g.tables[table]; known == nil || !known.describes(record) {
		g.tables[table] = g.layoutOf(record, table)
	}
	g.current, g.original = g.tables[table], *record
}

func (g *renameGuard) layoutOf(record *connect.Record, table envelope.Origin) *tableLayout {
	l := &tableLayout{schema: record.Value.Schema, timestampMs: max(0, record.Time.UnixMilli())}
	schema, present := columnsOf(l.schema)
	l.key = layoutKey(record, schema, table)
	if present == nil || l.key == "" {
		return l
	}
	l.stored, l.present = parseStoredTable(g.KeySchemas.Load(l.key)), present
	l.addOmitted(record.Headers, hiddenNames(g.hidden))
	source, _ := record.Value.Field("source")
	database, _ := source.Field("connector")
	l.fixedOrder = database.Str() == "postgresql"
	return l
}

// check takes the inspected record after its transforms, and whether the task is to get it. It returns the columns to leave out.
func (g *renameGuard) check(ctx context.Context, record *connect.Record, keep bool) (omit []string, _ error) {
	l := g.current
	if l == nil || !l.migrated() && len(l.stored.withheld) == 0 {
		return nil, nil
	}
	if !keep {
		return nil, g.checkFiltered(ctx)
	}
	hidden := g.hiddenIn(g.original)
	harmless := func(name string) bool {
		return slices.Contains(hidden, name) || slices.Contains(hidden, record.Topic+":"+name) || // not another topic's entry
			g.ignores(record, name) || g.leavesOut(record, name)
	}
	missing, suspects := l.possibleRenames(hidden, record.Topic)
	next := l.stored
	next.withheld = slices.Clone(next.withheld)
	for _, name := range suspects {
		if !harmless(name) && !slices.Contains(next.withheld, name) {
			next.withheld = append(next.withheld, name)
		}
	}
	next.withheld = slices.DeleteFunc(next.withheld, func(name string) bool { return g.confirms(record, name) })
	switch {
	case !l.migrated():
	case len(missing) > 0 && l.incomplete: // the omitted column may be the renamed one
	case slices.ContainsFunc(suspects, func(name string) bool { return g.leavesOut(record, name) }) &&
		slices.ContainsFunc(g.Steps, func(s Step) bool { return s.If != nil && g.includesFields(s) }):
		// Its predicate may not hold for the next record.
	default:
		next.sinceMs, next.columns = l.timestampMs, l.present
	}
	for _, name := range next.withheld {
		if l.present.has(column{name: name}) && !harmless(name) {
			omit = append(omit, name)
		}
	}
	return omit, g.store(ctx, next)
}

// checkFiltered leaves a possible rename to the next record that passes the filter, since no predicate can be judged without one.
func (g *renameGuard) checkFiltered(ctx context.Context) error {
	l := g.current
	missing, suspects := l.possibleRenames(hiddenNames(g.hidden), anyTopic)
	if !l.migrated() || len(suspects) > 0 || len(missing) > 0 && l.incomplete {
		return nil
	}
	return g.store(ctx, storedTable{l.timestampMs, l.present, l.stored.withheld})
}

func (g *renameGuard) store(ctx context.Context, next storedTable) error {
	l := g.current
	if slices.Equal(next.columns, l.stored.columns) && slices.Equal(next.withheld, l.stored.withheld) {
		return nil
	}
	if err := g.KeySchemas.Store(ctx, l.key, next.String()); err != nil {
		return err
	}
	l.stored = next
	return nil
}

// apply is Spec.transform without the withheld columns. The tolerance for errors applies to failed, and not to err.
func (g *renameGuard) apply(ctx context.Context, mark connect.Mark, record *connect.Record) (keep bool, failed, err error) {
	g.inspect(record)
	keep, failed = g.transform(ctx, record)
	omit, err := g.check(ctx, record, keep)
	if err != nil {
		return false, nil, fmt.Errorf("storing the columns of record %s: %w", mark, err)
	}
	if len(omit) == 0 {
		return keep, failed, nil
	}
	*record = g.original
	record.Value = envelope.WithoutColumns(record.Value, omit)
	if keep, _ = g.transform(ctx, record); !keep || g.exposesKey(g.original.Key.Schema, omit) {
		return false, nil, fmt.Errorf("record %s cannot be written without the columns %q, because its key or a transform needs them. "+
			"They are new, and a masked or excluded column has disappeared. %s", mark, omit, withheldAdvice(omit[0]))
	}
	g.report(g.original.Topic, omit)
	return true, nil, nil
}

// exposesKey reports whether a key has a withheld column, although the sink hides columns of keys. Without that column, different rows
// would have the same key.
func (g *renameGuard) exposesKey(key *connect.Schema, omit []string) bool {
	return key != nil && slices.ContainsFunc(omit, func(name string) bool { return key.FieldIndex(name) >= 0 }) &&
		slices.ContainsFunc(g.hidden, func(h hiddenFields) bool { return strings.HasSuffix(h.step.Class, "$Key") })
}

// report raises a finding for each column, once in a fetch.
func (g *renameGuard) report(topic string, omit []string) {
	for _, name := range omit {
		if slices.Contains(g.reported, name) {
			continue
		}
		g.reported = append(g.reported, name)
		g.Losses.Report(connect.Loss{Subject: topic, Cause: "withheld " + name, Text: fmt.Sprintf("The sink has left out the column %q of %s, "+
			"because it appeared when a masked or excluded column disappeared. %s. To add the missing values afterwards, run "+
			"`millrace capture verify --repair` for a JDBC sink, and otherwise `millrace capture copy`, or reset the sink's offsets.",
			name, topic, withheldAdvice(name))})
	}
}

func withheldAdvice(name string) string {
	return fmt.Sprintf("If that column was renamed, add %q to the setting that hides it. Otherwise confirm the new column with a "+
		"ReplaceField$Value transform that renames it to itself (renames=%[1]s:%[1]s, replace.null.with.default=false). "+
		"Keep the former name hidden, because older records still have it", name)
}

// CheckWithheld returns an error if the sink would leave out a column of a row that is read from its table now. It takes the row's record
// before and after the sink's transforms, and stores nothing.
func (s *Sink) CheckWithheld(ctx context.Context, original, transformed connect.Record) error {
	if original.Value.Schema == nil {
		return nil
	}
	schema, _ := columnsOf(original.Value.Schema)
	dry := *s
	dry.KeySchemas = readOnlySchemas{s.KeySchemas, plainName(schema)}
	g := renameGuard{sink: &sink{Sink: &dry, hidden: s.hiddenFields()}}
	original.Time = time.UnixMilli(math.MaxInt64) // it is no replay, whatever the clocks say
	g.inspect(&original)
	omit, err := g.check(ctx, &transformed, true)
	if err != nil || len(omit) == 0 {
		return err
	}
	return fmt.Errorf("the sink leaves out the columns %q, because they appeared when a masked or excluded column disappeared. %s",
		omit, withheldAdvice(omit[0]))
}

// readOnlySchemas serves a record that has passed no converter. The task may know its schema as Value, which is Protobuf's name for it.
type readOnlySchemas struct {
	stored KeySchemas
	schema string
}

func (r readOnlySchemas) Load(name string) string {
	return cmp.Or(r.stored.Load(name), r.stored.Load(strings.Replace(name, " "+r.schema+" ", " Value ", 1)))
}

func (readOnlySchemas) Store(context.Context, string, string) error { return nil }
