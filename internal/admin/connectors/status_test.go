package connectors

import (
	"encoding/json"
	"testing"

	"github.com/millrace-io/millrace/internal/client/service"
)

func TestTheStateOfAConnectorIsItsWorst(t *testing.T) {
	const java = `Exiting\n\tat a.B\nCaused by: SQLException: cannot connect\n  password authentication failed\n\tat c.D\n\t... 3 more`
	for tasks, want := range map[string]string{
		``: "running ",
		`{"state":"RUNNING"},{"state":"RUNNING","trace":"skipped 1 record"}`:                     "running skipped 1 record",
		`{"state":"RUNNING"},{"state":"RUNNING","trace":"` + service.BlockedTrace + `"}`:         "blocked " + service.BlockedTrace,
		`{"state":"RUNNING"},{"state":"UNASSIGNED"}`:                                             "unassigned ",
		`{"state":"UNASSIGNED","trace":"retrying since noon: down"}`:                             "retrying retrying since noon: down",
		`{"state":"RUNNING","trace":"retrying since"},{"state":"FAILED","trace":"` + java + `"}`: "failed SQLException: cannot connect password authentication failed",
	} {
		var s Status
		err := json.Unmarshal([]byte(`{"connector":{"state":"RUNNING"},"tasks":[`+tasks+`]}`), &s)
		if got := s.State() + " " + Cause(s.Worst().Trace); err != nil || got != want {
			t.Errorf("%s: got %q, want %q: %v", tasks, got, want, err)
		}
	}
}
