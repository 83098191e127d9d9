package herder

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestADeletionRemovesAllTaskConfigurations(t *testing.T) {
	c, props := NewConfigs(), Props{"password": "secret"}
	history := slices.Concat([]Record{ConnectorRecord("c", props)}, TaskRecords("c", []Props{props, props}), TaskRecords("c", nil))
	for offset, r := range history {
		if _, err := c.Apply(int64(offset), r); err != nil {
			t.Fatal(err)
		}
	}
	compacted := map[string]string{}
	for _, r := range slices.Concat(history, DeleteRecords("c"), c.Get("c").taskTombstones()) {
		compacted[r.Key] = string(r.Value)
	}
	if left := fmt.Sprint(compacted); strings.Contains(left, "secret") {
		t.Errorf("compaction leaves %s", left)
	}
}

func TestASuccessorFencesTheTasksOfADeletedConnector(t *testing.T) {
	c, props := NewConfigs(), Props{"name": "c"}
	create := []Record{ConnectorRecord("c", props)}
	history := slices.Concat(create, []Record{FencingRecord("c", 3)}, DeleteRecords("c"), create, TaskRecords("c", []Props{props}))
	for offset, r := range history {
		if _, err := c.Apply(int64(offset), r); err != nil {
			t.Fatal(err)
		}
	}
	if k := c.Get("c"); !k.Fence || k.Fenced != 3 {
		t.Errorf("fencing is due: %t, for %d tasks", k.Fence, k.Fenced)
	}
}

func TestAWorkerDoesNotWaitForACompactedTombstone(t *testing.T) {
	for assignedAt, want := range map[int64]bool{1: true, 4: true, 5: true, 6: false} {
		h, now := New(0), time.Unix(1, 0)
		h.Step(now, Read{0, ConnectorRecord("c", Props{"name": "c"})})
		h.Step(now, Ready{End: 5})
		effects := h.Step(now, Joined{Member: "a", Leader: "b", Offset: assignedAt, Share: Share{Assigned: []Unit{{"c", -1}}}})
		started := slices.ContainsFunc(effects, func(e Effect) bool {
			_, is := e.(Start)
			return is
		})
		if started != want || h.Configs.Offset > assignedAt {
			t.Errorf("an assignment at %d gives %v, and the offset %d", assignedAt, effects, h.Configs.Offset)
		}
	}
}
