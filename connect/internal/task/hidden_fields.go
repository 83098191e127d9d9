package task

import (
	"context"
	"fmt"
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

// columnsOf returns the columns of a change event, or of a row that the source has taken out of one, with the name of their schema.
func columnsOf(s *connect.Schema) (name string, columns []string) {
	for _, f := range s.Fields() {
		if f.Name == "after" && f.Schema.Type() == connect.TypeStruct {
			return columnsOf(f.Schema)
		}
		columns = append(columns, f.Name)
	}
	if s.Name() != "Value" && !strings.HasSuffix(s.Name(), ".Value") {
		return "", nil
	}
	return s.Name(), columns
}

// checkHiddenFields returns an error if a captured table has lost a column that the sink hides, and has gained one that it does not.
// Change events do not tell that from a rename, after which the sink would publish the values.
func (r *sink) checkHiddenFields(ctx context.Context, record *connect.Record) error {
	schema, columns := columnsOf(record.Value.Schema)
	if columns == nil || r.KeySchemas == nil {
		return nil
	}
	name := fmt.Sprint(record.Topic, " ", schema, " ", envelope.OriginOf(record.Value.Value))
	lines := strings.Split(r.KeySchemas.Load(name), "\n") // the timestamp of a record, and its columns
	since, _ := strconv.ParseInt(lines[0], 10, 64)
	former, now := lines[1:], max(0, record.Time.UnixMilli())
	if slices.Equal(former, columns) || now < since { // a replay or a lagging partition would show the migrations in reverse
		return nil
	}
	// split returns the hidden and the visible columns that only the first list has.
	split := func(first, second []string) (hidden, visible []string) {
		for _, column := range first {
			switch {
			case slices.Contains(second, column):
			case slices.ContainsFunc(r.hidden, func(h hiddenFields) bool { return h.has(record, column) }):
				hidden = append(hidden, column)
			default:
				visible = append(visible, column)
			}
		}
		return hidden, visible
	}
	missing, _ := split(former, columns)
	if covered, exposed := split(columns, former); len(missing) > len(covered) && len(exposed) > 0 {
		return fmt.Errorf("record %s lacks the masked or excluded columns %q, and has the new columns %q. If a column was renamed, "+
			"add its new name to the setting that hides it. If it was dropped, remove it from that setting for this topic",
			record.Mark, missing, exposed)
	}
	if err := r.KeySchemas.Store(ctx, name, fmt.Sprintf("%d\n%s", now, strings.Join(columns, "\n"))); err != nil {
		return fmt.Errorf("storing the columns of %s: %w", record.Topic, err)
	}
	return nil
}
