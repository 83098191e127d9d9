package doctor

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/internal/client/health"
)

func TestDoctorFailsForALostVote(t *testing.T) {
	status := &cluster.Status{Nodes: []health.Node{{ID: 1, LostVote: "D1"}, {ID: 2, Voter: true}}}
	findings := judgeLostVotes(status, "millrace", "h:1")
	const want = "millrace kafka-metadata-quorum --bootstrap-server h:1 remove-controller --controller-id 1 --controller-directory-id D1"
	if len(findings) != 1 || findings[0].Level != isBroken || !strings.Contains(findings[0].Advice, want) {
		t.Errorf("%v", findings)
	}
}

func TestDoctorNamesMixedReleases(t *testing.T) {
	if findings := judgeReleases(map[string][]int32{"v1.2.0": {1, 2, 3}}, "millrace"); len(findings) != 0 {
		t.Errorf("one release: %v", findings)
	}
	findings := judgeReleases(map[string][]int32{"v1.2.0": {1, 2}, "an older release": {3}}, "millrace")
	const want = "the brokers run different releases, and new features wait for the oldest: an older release on [3], v1.2.0 on [1 2]"
	if len(findings) != 1 || findings[0].Level != isRisky || findings[0].Text != want {
		t.Errorf("two releases: %v", findings)
	}
}
