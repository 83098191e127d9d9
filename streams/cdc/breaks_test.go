package cdc_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/streams"
)

func TestATableDropsTheKeysThatASnapshotLacksAfterABreak(t *testing.T) {
	open := completeness.State{Topic: "notes", Table: "notes", Version: 3, Open: completeness.Truncated}
	begun, ended := open, open
	begun.Version, begun.Epoch = 10, 10
	ended.Version, ended.Epoch, ended.Floor, ended.Open = 11, 10, 10, 0
	d := driverOf(t, both[int64, note](nil))
	for _, step := range []struct {
		event string
		state *completeness.State
	}{
		{"c 1 a 1", nil}, {"c 2 b 2", nil}, {"c 3 c 20", &open}, {"r 2 b 5", &begun}, {"r 4 d 5", &ended},
		{"c 5 e 4", &open}, // the end has overtaken it
		{"c 6 f 30", &ended}, {"c 7 g 31", nil},
	} {
		key, value, headers := eventOf(step.event)
		if step.state != nil {
			headers = append(headers, streams.Header{Key: completeness.Header, Value: []byte(step.state.String())})
		}
		checkFailure(t, d.Put("notes", key, value, 1, headers...), "")
		checkFailure(t, d.Restart(), "")
	}
	table, inserts := notesIn(t, d, "table"), notesIn(t, d, "inserts")
	if table != "1=a 2=b 3=c 4=d 1=- 3=- 6=f 7=g" || inserts != "1=a 2=b 3=c 4=d 5=e 6=f 7=g" {
		t.Errorf("the table gets %q, and the inserts are %q", table, inserts)
	}
}
