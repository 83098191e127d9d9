package cdc_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/streams"
)

// markedEvent is an event with its headers, and what a query says after it.
type markedEvent struct {
	event  string
	writer completeness.Writer
	state  *completeness.State
	says   string
}

// playMarked restarts the application after each event.
func playMarked(t *testing.T, events []markedEvent) (table, inserts string) {
	d := driverOf(t, both[int64, note](nil))
	for _, step := range events {
		key, value, headers := eventOf(step.event)
		if step.writer != "" {
			headers = append(headers, streams.Header{Key: completeness.WriterHeader, Value: []byte(step.writer.Header(1))})
		}
		if step.state != nil {
			headers = append(headers, streams.Header{Key: completeness.Header, Value: []byte(step.state.String())})
		}
		checkFailure(t, d.Put("notes", key, value, 1, headers...), "")
		for range 2 {
			_, err := streams.Lookup[int64, note](d, "notes-table", 1)
			if (step.says != "") != errors.Is(err, streams.ErrIncomplete) || err != nil && !strings.Contains(err.Error(), step.says) {
				t.Errorf("after %q, a query says: %v", step.event, err)
			}
			checkFailure(t, d.Restart(), "")
		}
	}
	return notesIn(t, d, "table"), notesIn(t, d, "inserts")
}

func truncatedStates(w completeness.Writer) (open, begun, ended completeness.State) {
	open = completeness.State{Topic: "notes", Table: "notes", Writer: w, Since: 1, Version: 3, Open: completeness.Truncated}
	begun, ended = open, open
	begun.Version, begun.Epoch = 10, 10
	ended.Version, ended.Epoch, ended.Floor, ended.Open = 11, 10, 10, 0
	return open, begun, ended
}

func TestATableDropsTheKeysThatASnapshotLacksAfterABreak(t *testing.T) {
	const own, other, lacks = "o.s.c", "o.x.d", "lacks a change"
	open, begun, ended := truncatedStates(own)
	table, inserts := playMarked(t, []markedEvent{
		{"c 1 a 1", own, nil, ""}, {"c 2 b 2", own, nil, ""}, {"c 8 h 2", other, nil, ""},
		{"c 3 c 20", own, &open, lacks}, {"r 2 b 5", own, &begun, lacks}, {"r 4 d 5", own, &ended, ""},
		{"c 5 e 4", own, &open, ""}, // the end has overtaken it
		{"c 6 f 30", own, &ended, ""}, {"c 7 g 3", other, nil, ""},
	})
	if table != "1=a 2=b 8=h 3=c 4=d 1=- 3=- 6=f 7=g" || inserts != "1=a 2=b 8=h 3=c 4=d 5=e 6=f 7=g" {
		t.Errorf("the table gets %q, and the inserts are %q", table, inserts)
	}
}

func TestATableIsIncompleteWhileItHasRowsOfAnUnknownWriter(t *testing.T) {
	const own, unknown = "o.s.c", "do not show whether they were removed"
	_, _, ended := truncatedStates(own)
	table, _ := playMarked(t, []markedEvent{
		{"c 1 a 1", "", nil, ""}, {"c 2 b 2", "", nil, ""}, {"r 3 c 5", own, &ended, unknown},
		{"r 1 a 20", "o.x.d", nil, unknown}, {"d 2 - 21", "o.x.d", nil, ""},
	})
	if table != "1=a 2=b 3=c 2=-" {
		t.Errorf("the table gets %q", table)
	}
}

func TestATruncateEventKeepsTheRowsOfAnotherSource(t *testing.T) {
	const own, other = "o.s.c", "o.x.d"
	table, _ := playMarked(t, []markedEvent{{event: "c 1 a 1", writer: own}, {event: "c 2 b 2", writer: other}, {event: "t - - 9", writer: own},
		{event: "c 3 c 3", writer: other}})
	if table != "1=a 2=b 1=- 3=c" {
		t.Errorf("the table gets %q", table)
	}
}
