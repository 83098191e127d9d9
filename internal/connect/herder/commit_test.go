package herder

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/system/jsoncount"
)

func TestACommitOfAnImpossibleNumberOfTasksIsTorn(t *testing.T) {
	for _, number := range []string{"-1", "2", "9223372036854775807"} {
		c := NewConfigs()
		for i, r := range []Record{
			{Key: "connector-c", Value: []byte(`{"properties":{"name":"c"}}`)},
			{Key: "task-c-0", Value: []byte(`{"properties":{"name":"c"}}`)},
			{Key: "commit-c", Value: []byte(`{"tasks":` + number + `}`)},
		} {
			if _, err := c.Apply(int64(i), r); err != nil {
				t.Fatal(err)
			}
		}
		if k := c.Get("c"); !k.torn || len(k.Tasks) > 0 {
			t.Errorf("%s: torn is %v, with %d tasks", number, k.torn, len(k.Tasks))
		}
	}
}

func TestARecordThatWouldCostTooMuchChangesNothing(t *testing.T) {
	for _, r := range []Record{
		{Key: "connector-c", Value: []byte(`{"properties":{},"more":[` + strings.Repeat("0,", jsoncount.MaxStored) + `0]}`)},
		{Key: "tasks-fencing-c", Value: []byte(`{"task-count":2147483647}`)},
	} {
		c := NewConfigs()
		if _, err := c.Apply(0, r); err == nil || len(c.Connectors) > 0 || c.Offset != 1 {
			t.Errorf("%s: %v, with %d connectors at offset %d", r.Key, err, len(c.Connectors), c.Offset)
		}
	}
}

func TestAnUnreadableRecordIsReported(t *testing.T) {
	for _, effect := range New(0).read(Read{Record: Record{Key: "connector-c", Value: []byte("{")}}) {
		if _, is := effect.(Skipped); is {
			return
		}
	}
	t.Error("no effect reports the record")
}
