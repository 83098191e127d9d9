package herder

import "testing"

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
