package connect

import (
	"encoding/json"
	"testing"
)

func TestConnectListNamesTrouble(t *testing.T) {
	const fine, skipped = `{"id":0,"state":"RUNNING"},`, `{"id":1,"state":"RUNNING","trace":"skipped 2 records, why"}`
	const retrying = `,{"id":2,"state":"RUNNING","trace":"retrying since noon: down\nskipped 1 record, why"}`
	for tasks, want := range map[string]string{
		fine + skipped:                         "running 2 of 2 run; task 1 has skipped 2 records, why",
		fine + skipped + retrying:              "retrying 2 of 3 run; task 2 is retrying since noon: down",
		`{"id":0,"state":"FAILED"}` + retrying: "failed 0 of 2 run",
		fine + `{"id":1,"state":"UNASSIGNED"}`: "unassigned 1 of 2 run",
	} {
		var s connectStatus
		err := json.Unmarshal([]byte(`{"connector":{"state":"RUNNING"},"tasks":[`+tasks+`]}`), &s)
		if state, text := s.summary(); err != nil || state+" "+text != want {
			t.Errorf("got %s %s, want %s: %v", state, text, want, err)
		}
	}
}
