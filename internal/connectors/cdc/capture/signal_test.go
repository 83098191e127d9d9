package capture

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func listOf(text string) (connect.Config, error) {
	return connect.ConfigDef{SignalList}.Parse(map[string]string{"signal.list": text})
}

func TestAListedSignalIsTakenOnce(t *testing.T) {
	config, _ := listOf(`[{"id": 1, "type": "log"}, {"id": 5, "type": "stop-snapshot", "data": {}}]`)
	c := Snapshots[string]{LastSignal: 1}
	if got := fmt.Sprint(c.TakeListed(config), c.TakeListed(config), c.LastSignal); got != "[{5 stop-snapshot {}}] [] 5" {
		t.Error(got)
	}
	for _, text := range []string{`{}`, `[{"id": 0}]`, `[{"id": 2}, {"id": 2}]`, `[{"id": 1, "kind": "log"}]`} {
		if _, err := listOf(text); err == nil {
			t.Errorf("%s passes", text)
		}
	}
}

func TestNoSignalStopsTheFirstSnapshot(t *testing.T) {
	for initial, want := range map[bool]int{true: 1, false: 0} {
		c := Snapshots[string]{Snapshot: []Job[string]{{Table: "a"}}}
		none := func(string) ([]string, error) { return nil, nil }
		if err := c.ExecuteSignal(Signal{Kind: "stop-snapshot"}, Scope[string]{Matching: none, Initial: initial}); err != nil || len(c.Snapshot) != want {
			t.Errorf("initial %t: %v, %v", initial, c.Snapshot, err)
		}
	}
}

func FuzzSignalList(f *testing.F) {
	f.Add(`[{"id": 1, "type": "execute-snapshot", "data": {"data-collections": ["a"]}}]`)
	f.Fuzz(func(t *testing.T, text string) {
		config, err := listOf(text)
		var c Snapshots[string]
		if first := c.TakeListed(config); err != nil && first != nil || c.TakeListed(config) != nil {
			t.Errorf("%v: %v", first, err)
		}
	})
}
