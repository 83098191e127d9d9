package links_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/kafkatest"
)

// startActive returns the active cluster of a standby pair, and its link. Both links match only the group billing.
func startActive(t *testing.T) (*kafkatest.Cluster, *links.Link) {
	testrun.NeedsWhole(t)
	t.Parallel()
	active, standby := startWith(t, "orders"), kafkatest.Start(t)
	link := func(here, source *kafkatest.Cluster) *links.Link {
		settings := map[string]string{"bootstrap.servers": source.Addrs()[0], "link.topics": ".*", "link.groups": "billing",
			linkproto.StandbyKey: "true", linkproto.ActiveKey: fmt.Sprint(here == active)}
		l, err := links.Create(t.Context(), here.Client(), "far", settings, false)
		noError(t, err)
		_, err = l.Refresh(t.Context())
		noError(t, err)
		return l
	}
	link(standby, active)
	return active, link(active, standby)
}

func TestANewTopicDoesNotFailTheStatusOfTheActiveCluster(t *testing.T) {
	active, l := startActive(t)
	active.CreateTopic("refunds", 1)
	status, err := l.Assess(t.Context())
	noError(t, err)
	if !status.Standby.Ready {
		t.Errorf("got %+v", status.Standby)
	}
}

func TestAGroupThatBothLinksExcludeCanStayBehindInASwap(t *testing.T) {
	active, l := startActive(t)
	admin := kadm.NewClient(active.Client())
	read := kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}
	noError(t, kafkaerr.Settled(t.Context(), func() error { return admin.CommitAllOffsets(t.Context(), "local", read) }))
	l.IgnoreGroups = true
	_, err := l.Back(t.Context(), nil, 0)
	noError(t, err)
}

func TestTheStatusWaitsBrieflyForASourceThatTheLinkHasLost(t *testing.T) {
	t.Parallel()
	source := startWith(t, "orders")
	settings := map[string]string{"bootstrap.servers": source.Addrs()[0], "link.topics": ".*", "link.refresh.ms": "600000"}
	l, err := links.Create(t.Context(), kafkatest.Start(t).Client(), "far", settings, false)
	noError(t, err)
	testrun.Await(t, time.Minute, "the timeout for a healthy source", func() bool {
		s, err := l.Status(t.Context())
		return err == nil && len(s.Topics) == 1 && s.Topics[0].State == links.Copying && l.ComparisonTimeout(t.Context()) == 45*time.Second
	})
	source.StopNode(1)
	testrun.Await(t, time.Minute, "the timeout for a lost source", func() bool { return l.ComparisonTimeout(t.Context()) == 10*time.Second })
}
