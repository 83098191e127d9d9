package mirror

import (
	"errors"
	"testing"

	"github.com/millrace-io/millrace/mirror"
)

func TestARegionIsReadyOnlyWhileItsFlowsCopy(t *testing.T) {
	flows := []mirror.Status{{Flow: mirror.Flow{Source: "A", Target: "B"}, Records: 5}, {Flow: mirror.Flow{Source: "B", Target: "A"}}}
	for want, probed := range map[string]error{
		"ready once it has 5 records more.":                    nil,
		"not ready. The flow A->B is not running.":             mirror.ErrNotRunning,
		"not ready. The flow A->B is stalled.":                 mirror.ErrStalled,
		"not ready. The flow A->B may not be running: denied.": errors.New("denied"),
	} {
		all := verdicts([]string{"A", "B"}, flows, []string{haltText(flows[0].Flow, probed), ""}, nil)
		if !all[0].Ready || all[1].Ready != (probed == nil) || all[1].String() != "Failover to B: "+want {
			t.Errorf("got %q, want A ready and B %q", all, want)
		}
	}
}

func TestWhatWasNotComparedIsNotCalledReady(t *testing.T) {
	flows := []mirror.Status{{Flow: mirror.Flow{Source: "A", Target: "B"}}}
	all := verdicts([]string{"B"}, flows, nil, []mirror.Mismatch{{Target: "B", Aspect: mirror.AspectACLs, Unknown: true}})
	if got := all[0].String(); got != "Failover to B: unknown; see the notes on acls." {
		t.Error(got)
	}
}
