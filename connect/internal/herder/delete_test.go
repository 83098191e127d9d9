package herder

import (
	"fmt"
	"slices"
	"strings"
	"testing"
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
