package task

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// A sink's transforms mask or exclude columns by name. Release 0.7.0 also withheld new columns that could have been hidden columns under a new
// name, and an upgrade must not publish those. They stay withheld until the sink's settings hide them, or confirm that they may be written (see
// withheldAdvice). This release adds no column to the stored lists.

// withholder removes the withheld columns from records, and stops at a record that must not be written. One withholder handles the records of one
// fetch of one partition.
type withholder struct {
	*sink
	tables   map[tableVersion]*storedTable
	accepted map[fieldsVersion]bool // by checkRenames
	reported []string               // the columns that have a finding
}

type tableVersion struct {
	table  envelope.Origin
	schema *connect.Schema
}

type storedTable struct {
	key      string
	withheld []string
}

// lookUp takes a record before its transforms. It returns nil unless the record's table has withheld columns.
func (g *withholder) lookUp(record *connect.Record) *storedTable {
	if g.hidden == nil || g.KeySchemas == nil || record.Value.Schema == nil {
		return nil
	}
	version := tableVersion{tableOf(record), record.Value.Schema}
	t, known := g.tables[version]
	if !known {
		key := layoutKey(record, version.table)
		if names := WithheldIn(g.KeySchemas.Load(key)); names != nil {
			t = &storedTable{key, names}
		}
		if g.tables == nil {
			g.tables = map[tableVersion]*storedTable{}
		}
		g.tables[version] = t
	}
	return t
}

// check takes a record before and after its transforms, and returns the columns to leave out. It stores a confirmation, so that the user
// can remove its transform.
func (g *withholder) check(ctx context.Context, t *storedTable, original connect.Record, record *connect.Record) (omit []string, _ error) {
	hidden := g.hiddenIn(original)
	for _, name := range t.withheld {
		switch {
		case g.confirms(record, name):
			entry := withConfirmed(g.KeySchemas.Load(t.key), name)
			if err := g.KeySchemas.Store(ctx, t.key, entry); err != nil {
				return nil, err
			}
			t.withheld = WithheldIn(entry)
		case namesField(hidden, record.Topic, name), g.ignores(record, name), g.leavesOut(record, name):
		case rowSchema(original.Value.Schema).FieldIndex(name) >= 0 || g.exposesKey(original.Key.Schema, []string{name}):
			omit = append(omit, name)
		}
	}
	return omit, nil
}

// apply is Spec.transform without the withheld columns. The tolerance for errors applies to failed, and not to err.
func (g *withholder) apply(ctx context.Context, mark connect.Mark, record *connect.Record) (keep bool, failed, err error) {
	t, original := g.lookUp(record), *record
	keep, failed = g.transform(ctx, record)
	if g.skipsLost(original.Topic, failed) {
		return false, nil, nil
	}
	if keep {
		if err := g.checkRenames(ctx, t, mark, original, record); err != nil {
			return false, nil, err
		}
		if keep, err = g.checkLost(mark, original, record); !keep {
			return false, nil, err
		}
	}
	if t == nil || !keep {
		return keep, failed, nil
	}
	omit, err := g.check(ctx, t, original, record)
	if err != nil {
		return false, nil, fmt.Errorf("storing the columns of record %s: %w", mark, err)
	}
	if len(omit) == 0 {
		return keep, failed, nil
	}
	*record = original
	record.Value = envelope.WithoutColumns(record.Value, omit)
	if keep, _ = g.transform(ctx, record); !keep || g.exposesKey(original.Key.Schema, omit) {
		return false, nil, fmt.Errorf("record %s cannot be written without the columns %q, because its key or a transform needs them. "+
			"They are new, and a masked or excluded column has disappeared. %s", mark, omit, withheldAdvice(omit[0]))
	}
	g.report(original.Topic, omit)
	return true, nil, nil
}

// exposesKey reports whether a key has a withheld column, although the sink hides columns of keys. Without that column, different rows
// would have the same key.
func (g *withholder) exposesKey(key *connect.Schema, omit []string) bool {
	return key != nil && slices.ContainsFunc(omit, func(name string) bool { return key.FieldIndex(name) >= 0 }) &&
		slices.ContainsFunc(g.hidden, func(h hiddenFields) bool { return strings.HasSuffix(h.step.Class, "$Key") })
}

// report raises a finding for each column, once in a fetch.
func (g *withholder) report(topic string, omit []string) {
	for _, name := range omit {
		if slices.Contains(g.reported, name) {
			continue
		}
		g.reported = append(g.reported, name)
		// Verdict: stops: The column is left out until the user decides.
		g.Losses.Report(connect.Loss{Subject: topic, Cause: "withheld " + name, Text: fmt.Sprintf("The sink has left out the column %q of %s, "+
			"because it appeared when a masked or excluded column disappeared. %s. To add the missing values afterwards, run "+
			"`millrace capture verify --repair` for a JDBC sink, and otherwise `millrace capture copy`, or reset the sink's offsets.",
			name, topic, withheldAdvice(name))})
	}
}

func withheldAdvice(name string) string {
	return fmt.Sprintf("If that column was renamed, add %q to the setting that hides it. Otherwise confirm the new column with a "+
		"ReplaceField$Value transform that renames it to itself (renames=%[1]s:%[1]s). "+
		"Keep the former name hidden, because older records still have it", name)
}

// CheckWithheld returns an error if the sink would leave out a column of a row that is read from its table now. It takes the row's record
// before and after the sink's transforms, and stores nothing.
func (s *Sink) CheckWithheld(ctx context.Context, original, transformed connect.Record) error {
	if original.Value.Schema == nil {
		return nil
	}
	dry := *s
	dry.KeySchemas = readOnlySchemas{s.KeySchemas, plainName(rowSchema(original.Value.Schema).Name())}
	g := withholder{sink: &sink{Sink: &dry, hidden: s.hiddenFields()}}
	t := g.lookUp(&original)
	if t == nil {
		return nil
	}
	omit, err := g.check(ctx, t, original, &transformed)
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
