package task

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/envelope"
)

type keepingTask struct {
	connect.SinkTask
	keeps bool
}

func (k keepingTask) KeepsUnchanged() bool { return k.keeps }

// The records have the fields a, b and s, and the sink masks s.
func TestWhatASinkDoesWithALostValue(t *testing.T) {
	for _, c := range []struct {
		lost, unchanged, settings string
		keeps                     bool
		want                      string
	}{
		{"", "", "", false, "written"},
		{"b", "", "errors.tolerance all", true, "failed"},
		{"s,b", "", "", true, "failed"},
		{"", "b", "", false, "failed"},
		{"", "b", "", true, "written"},
		{"b", "b", "", true, "written"},
		{"renamed", "renamed", "", true, "failed"},
		{"s", "", "", false, "written"},
		{"b", "", "field.exclude.list b", false, "written"},
		{"b", "", "field.include.list a", false, "written"},
		{"b", "", "lost.values.handling.mode skip", false, "skipped, reported"},
		{"b", "", "lost.values.handling.mode write", false, "written, reported"},
	} {
		s, r := maskingSink(schemasInMemory{}, c.settings), rowOfLetters("abs")
		s.Stats, s.Losses = &Stats{}, NewLosses(nil)
		r.Value = connect.Struct(r.Value.Schema, make([]connect.Value, 3)...)
		for key, names := range map[string]string{envelope.LostHeader: c.lost, envelope.UnchangedHeader: c.unchanged} {
			if names != "" {
				r.Headers = append(r.Headers, connect.Header{Key: key, Value: connect.String(names)})
			}
		}
		mark := connect.NewMark(&connect.TopicPartition{Topic: "in"}, 7)
		g := withholder{sink: &sink{Sink: s, hidden: s.hiddenFields(), task: keepingTask{keeps: c.keeps}}}
		keep, tolerable, err := g.apply(t.Context(), mark, r)
		got := map[bool]string{true: "written", false: "skipped"}[keep]
		if err != nil && BadRecordIn(err.Error()).Offset() == 7 && strings.Contains(err.Error(), "lost.values.handling.mode") {
			got = "failed"
		}
		if len(s.Losses.pending) > 0 {
			got += ", reported"
		}
		if got != c.want || tolerable != nil {
			t.Errorf("%+v: the record is %s: %v, %v", c, got, tolerable, err)
		}
	}
}
