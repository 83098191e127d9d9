package links_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/kafkatest"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// promoteAll copies and promotes all topics of a source.
func promoteAll(t *testing.T, source, here *kafkatest.Cluster) *links.Link {
	settings := map[string]string{"bootstrap.servers": source.Addrs()[0], "link.topics": ".*"}
	l, err := links.Create(t.Context(), here.Client(), "far", settings, false)
	noError(t, err)
	_, err = l.Refresh(t.Context())
	noError(t, err)
	_, err = l.Promote(t.Context(), links.Choice{}, time.Minute, nil)
	noError(t, err)
	return l
}

func TestBackCountsNoRecordsThatAnApplicationHasPurged(t *testing.T) {
	t.Parallel()
	for topic, want := range map[string]int64{"orders": 1, "orders-repartition": 1, "app-by-key-repartition": 0} {
		source := startWith(t, topic)
		l := promoteAll(t, source, kafkatest.Start(t))
		_, err := kadm.NewClient(source.Client()).DeleteRecords(t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: 1}}})
		noError(t, err)
		read := kadm.Offsets{topic: {0: {Topic: topic, At: 1, LeaderEpoch: -1}}}
		admin := kadm.NewClient(source.Client())
		noError(t, kafkaerr.Settled(t.Context(), func() error { return admin.CommitAllOffsets(t.Context(), "app", read) }))
		testrun.Await(t, time.Minute, "all group coordinators", func() bool {
			listed, err := admin.ListGroups(t.Context())
			return err == nil && len(listed) == 1
		})
		if plan, err := l.PlanBack(t.Context(), nil); err != nil || plan[0].MaxTruncate != want {
			t.Errorf("got %+v, %v; want a cut of %d", plan, err, want)
		}
	}
}

func joinAsWorker(t *testing.T, client *kgo.Client, url string) {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "workers", "connect", 300_000, 300_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "sessioned", Metadata: []byte(url)}}
	sync := kmsg.NewPtrSyncGroupRequest()
	testrun.Await(t, time.Minute, "the membership", func() bool {
		joined, err := join.RequestWith(t.Context(), client)
		noError(t, err)
		join.MemberID = joined.MemberID
		sync.Group, sync.MemberID, sync.Generation = join.Group, joined.MemberID, joined.Generation
		sync.ProtocolType, sync.Protocol = joined.ProtocolType, joined.Protocol
		return joined.ErrorCode == 0
	})
	_, err := sync.RequestWith(t.Context(), client)
	noError(t, err)
}

func TestOnlyAStandbyRefusesBackWhileAWorkerRunsConnectors(t *testing.T) {
	t.Parallel()
	source, here := kafkatest.Start(t), kafkatest.Start(t)
	source.CreateTopic("pipes-status", 1, "cleanup.policy", "compact")
	l, client := promoteAll(t, source, here), here.Client()
	l.CheckOnly = true
	joinAsWorker(t, client, "http://here:8083/")
	for _, c := range []struct {
		state, worker   string
		ignore, refused bool
	}{
		{"RUNNING", "elsewhere:8083", false, false},
		{"RUNNING", "here:8083", false, true},
		{"RUNNING", "here:8083", true, false},
		{"STOPPED", "here:8083", false, false},
	} {
		status := kgo.KeyStringRecord("status-connector-sink", fmt.Sprintf(`{"state":%q,"worker_id":%q}`, c.state, c.worker))
		status.Topic = "pipes-status"
		noError(t, client.ProduceSync(t.Context(), status).FirstErr())
		l.IgnoreWorkers = c.ignore
		l.Settings[linkproto.StandbyKey] = "false"
		returns, err := l.Back(t.Context(), nil, 10)
		if err != nil || c.refused && !strings.Contains(returns[0].Note, "are running sink") {
			t.Errorf("%+v in a migration: got %+v, %v", c, returns, err)
		}
		l.Settings[linkproto.StandbyKey] = "true"
		_, err = l.Back(t.Context(), nil, 10)
		if (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "are running sink") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestVerifyAcceptsATopicThatAFailbackHasCreated(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := startWith(t, "orders"), kafkatest.Start(t)
	promoteAll(t, source, here)
	l, err := links.Open(t.Context(), here.Client(), "far")
	noError(t, err)
	now := time.Now()
	write := func(c *kafkatest.Cluster, value string) {
		noError(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "refunds", Value: []byte(value), Timestamp: now}).FirstErr())
	}
	fails := func() bool {
		found, err := l.Verify(t.Context(), nil, func(links.Verified) {}, nil)
		noError(t, err)
		return slices.ContainsFunc(found, func(f links.Finding) bool { return f.Blocks })
	}
	for _, c := range []*kafkatest.Cluster{here, source} {
		c.CreateTopic("refunds", 1)
		write(c, "mirrored")
	}
	if fails() {
		t.Error("a mirrored record counts as lost")
	}
	write(source, "only there")
	if !fails() {
		t.Error("a record that only the source has is accepted")
	}
}
