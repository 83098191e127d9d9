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

// withheldSuffix follows the key of a table's columns. The names are stored apart from these, and outlast their columns. Without that:
// 1. a hidden column is renamed, 2. it is dropped, 3. a replay has it, and is older than the stored columns.
const withheldSuffix = " withheld"

func (g *renameGuard) loadWithheld(key string) []string {
	return strings.FieldsFunc(g.KeySchemas.Load(key+withheldSuffix), func(c rune) bool { return c == '\n' })
}

// withhold adds the suspects to the stored names, and removes the confirmed ones. It returns those that the task would get.
func (g *renameGuard) withhold(ctx context.Context, transformed *connect.Record, suspects []string) (omit []string, _ error) {
	l := g.current
	names := slices.DeleteFunc(slices.Clone(l.withheld), func(name string) bool { return g.confirms(transformed, name) })
	for _, name := range suspects {
		if !g.leavesOut(transformed, name) {
			names = append(names, name)
		}
	}
	if !slices.Equal(names, l.withheld) {
		if err := g.KeySchemas.Store(ctx, l.key+withheldSuffix, strings.Join(names, "\n")); err != nil {
			return nil, err
		}
		l.withheld = slices.Clone(names)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return !l.present.has(column{name: name}) || l.hides(transformed.Topic, name) ||
			g.ignores(transformed, name) || g.leavesOut(transformed, name)
	}), nil
}

// apply is Spec.transform without the withheld columns. The tolerance for errors applies to failed, and not to err.
func (g *renameGuard) apply(ctx context.Context, mark connect.Mark, record *connect.Record) (keep bool, failed, err error) {
	g.inspect(record)
	original := *record
	keep, failed = g.transform(ctx, record)
	omit, err := g.check(ctx, record, keep)
	if err != nil {
		return false, nil, fmt.Errorf("storing the columns of record %s: %w", mark, err)
	}
	if len(omit) == 0 {
		return keep, failed, nil
	}
	*record = original
	record.Value = envelope.WithoutColumns(original.Value, omit)
	if keep, _ = g.transform(ctx, record); !keep || g.exposesKey(original.Key.Schema, omit) {
		return false, nil, fmt.Errorf("record %s cannot be written without the columns %q, because its key or a transform needs them. "+
			"They are new, and a masked or excluded column has disappeared. %s", mark, omit, withheldAdvice(omit[0]))
	}
	g.report(original.Topic, omit)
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
			"because it appeared when a masked or excluded column disappeared. %s To add the missing values afterwards, run "+
			"`millrace capture verify --repair` for a JDBC sink, and otherwise `millrace capture copy`, or reset the sink's offsets.",
			name, topic, withheldAdvice(name))})
	}
}

func withheldAdvice(name string) string {
	return fmt.Sprintf("If that column was renamed, add %q to the setting that hides it. Otherwise confirm the new column with a "+
		"ReplaceField$Value transform that renames it to itself (renames=%[1]s:%[1]s, replace.null.with.default=false). "+
		"Keep the former name hidden, because older records still have it.", name)
}

// CheckWithheld returns an error if the sink would leave out a column of a row that is read from its table now. It takes the row's record
// before and after the sink's transforms, and stores nothing.
func (s *Sink) CheckWithheld(ctx context.Context, original, transformed connect.Record) error {
	if original.Value.Schema == nil {
		return nil
	}
	schema, _ := columnsOf(original.Value.Schema)
	dry := *s
	dry.KeySchemas = readOnlySchemas{s.KeySchemas, schema}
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
