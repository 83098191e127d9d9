package task

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/envelope"
	"github.com/millrace-io/millrace/internal/connect/unavailable"
)

// Keeper is a sink task that may leave a stored value as it is, if a change event says that the value has not changed.
type Keeper interface {
	KeepsUnchanged() bool
}

// lostFields takes a record before and after its transforms. It returns the fields in which the sink would write a substitute for a value
// that the CDC source could not convert or fetch. A field counts unless it is known to be harmless, because a transform may have renamed it.
func (r *sink) lostFields(original connect.Record, record *connect.Record) (names []string) {
	lost, unchanged := envelope.FieldsIn(original.Headers, envelope.LostHeader), envelope.FieldsIn(original.Headers, envelope.UnchangedHeader)
	if lost == nil && unchanged == nil || record.Value.IsNull() {
		return nil
	}
	keeper, keeps := r.task.(Keeper)
	keeps = keeps && keeper.KeepsUnchanged()
	named, hidden := envelope.FieldsIn(record.Headers, envelope.UnchangedHeader), r.hiddenIn(original)
	row := record.Value.Value
	if envelope.Operation(row) != "" {
		row, _ = row.Field("after")
	}
	listed := r.ownList("fields.whitelist")
	for _, name := range slices.Concat(lost, unchanged) {
		_, present := row.Field(name)
		switch {
		case slices.Contains(names, name):
		case keeps && (!slices.Contains(lost, name) || present && slices.Contains(named, name)):
		case namesField(hidden, record.Topic, name), r.ignores(record, name), r.leavesOut(record, name):
		case present && listed != nil && !slices.Contains(listed, name):
		default:
			names = append(names, name)
		}
	}
	return names
}

// checkLost applies unavailable.LostMode to a record. Its error fails the task, because errors.tolerance=all would lose the whole change.
func (r *sink) checkLost(mark connect.Mark, original connect.Record, record *connect.Record) (keep bool, _ error) {
	names := r.lostFields(original, record)
	if names == nil {
		return true, nil
	}
	key, fields := unavailable.LostMode.Info().Name, strings.Join(names, ", ")
	mode, _ := r.Config.Lookup(key)
	if mode != "skip" && mode != "write" {
		return false, r.badRecordError(mark, fmt.Errorf("the CDC source could not convert or fetch the values of %s, so the record has "+
			"substitutes, which the sink does not write whatever errors.tolerance says. Correct the row or follow the source's finding; "+
			"for a large value that an update has left out, %s. Then pass this record and those like it with %s=skip, and send the rows "+
			"again with `millrace capture copy`. To store the substitutes instead, set %[3]s=write", fields, unavailable.Advice, key))
	}
	did := map[string]string{"skip": "skipped records of %s that have", "write": "written records of %s with"}[mode]
	r.Losses.Report(connect.Loss{Subject: original.Topic, Cause: "lost values", Expected: mode == "write",
		Text: fmt.Sprintf("The sink has "+did+" substitutes for values that the CDC source could not convert or fetch (%s). Remove the "+
			"cause, and run `millrace capture copy`, or `millrace capture verify --repair` for a JDBC sink.", original.Topic, fields)})
	if mode == "skip" {
		r.Stats.skipped(1, "as they lack values")
	}
	return mode == "write", nil
}
