package canary_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/canary"
	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

const testRecordSize = 100

// fixture is a cluster in memory and a test of it, on a fake clock.
type fixture struct {
	*kafkatest.Cluster
	t      *testing.T
	admin  *kadm.Client
	config canary.Config
	test   *canary.Test
	stop   context.CancelFunc
}

func withCluster(t *testing.T, do func(*testing.T, *fixture), options ...kafkatest.Option) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, append(options, kafkatest.InMemory(),
			kafkatest.Property("offsets.topic.num.partitions", "1"), kafkatest.Property("transaction.state.log.num.partitions", "1"))...)
		do(t, &fixture{Cluster: c, t: t, admin: kadm.NewClient(c.Client()), config: canary.Config{
			Options: append(c.KafkaOpts(), kgo.MetadataMinAge(100*time.Millisecond)),
			Prefix:  "test-", Replicas: topics.Default, Retention: time.Hour, Transactions: true, Rate: 60, RecordSize: testRecordSize,
			Duration: 5 * time.Second, Timeout: time.Minute, OutageThreshold: 2 * time.Second, Notify: func(text string) { t.Log(text) },
		}})
	})
}

// run calls meanwhile two seconds into the test.
func (f *fixture) run(want canary.Outcome, meanwhile func()) canary.Result {
	f.t.Helper()
	var err error
	if f.test, err = canary.New(f.config); err != nil {
		f.t.Fatal(err)
	}
	var ctx context.Context
	ctx, f.stop = context.WithCancel(f.t.Context())
	done := make(chan canary.Result, 1)
	go func() { done <- f.test.Run(ctx) }()
	time.Sleep(2 * time.Second)
	meanwhile()
	result := <-done
	if result.Outcome != want {
		f.t.Fatalf("want the verdict %s: %+v", want, result)
	}
	return result
}

func (f *fixture) requireTopics(want ...string) {
	f.t.Helper()
	if all, err := kadm.NewClient(f.Client()).ListTopics(f.t.Context()); err != nil || !slices.Equal(all.Names(), want) {
		f.t.Errorf("the cluster has the topics %v (%v); want %v", all.Names(), err, want)
	}
}

func TestAHealthyClusterPassesAndKeepsOtherTopics(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.CreateTopic("test-other-plain", 1)
		f.config.LargeRecordSize = 2 << 20
		r := f.run(canary.Passed, func() {})
		c := r.Records
		if c.Sent < 250 || c.Sent > 320 || c.Aborted == 0 || c.Sent != c.Verified+c.Aborted || c.Reread != c.Verified || c.Bytes < 4<<20 {
			t.Errorf("counted %+v", c)
		}
		for _, o := range r.Operations {
			if o.Count == 0 || o.Errors+o.Outages > 0 {
				t.Errorf("measured %+v", o)
			}
		}
		f.requireTopics("test-other-plain")
		if groups, err := f.admin.ListGroups(t.Context()); err != nil || len(groups) > 0 {
			t.Errorf("the groups %v remain (%v)", groups, err)
		}
	})
}

func TestKillsAreOutagesAndNoWrongData(t *testing.T) {
	testrun.NeedsWhole(t)
	withCluster(t, func(t *testing.T, f *fixture) {
		f.config.Duration, f.config.Replicas, f.config.Rate = 0, 3, 20
		r := f.run(canary.Passed, func() {
			for id := 1; id <= 3; id++ {
				f.KillNode(id)
				time.Sleep(4 * time.Second)
				f.StartNode(id)
				time.Sleep(4 * time.Second)
			}
			f.KillNode(1)
			f.KillNode(2)
			time.Sleep(10 * time.Second)
			f.stop()
			f.StartNode(1)
			f.StartNode(2)
		})
		for _, o := range r.Operations {
			if o.Operation != canary.Consume && o.LongestOutageSeconds < 9 {
				t.Errorf("measured %+v", o)
			}
		}
	}, kafkatest.Brokers(3), kafkatest.Property("min.insync.replicas", "2"), kafkatest.Property("offsets.topic.replication.factor", "3"),
		kafkatest.Property("transaction.state.log.replication.factor", "3"), kafkatest.Property("transaction.state.log.min.isr", "2"))
}

func TestAClusterThatStaysDownIsIncomplete(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		r := f.run(canary.Incomplete, func() { f.KillNode(1) })
		var page strings.Builder
		f.test.WriteMetrics(&page)
		if !strings.Contains(page.String(), `millrace_test_outages_total{operation="produce"} 1`) {
			t.Errorf("the metrics are\n%s", &page)
		}
		if !strings.Contains(r.Reason, "timed out after 1m") || len(r.Kept) != 2 || !r.Outages[0].Ongoing {
			t.Errorf("the result is %+v", r)
		}
	})
}

func TestRetentionIsNoLoss(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.config.Retention, f.config.Duration, f.config.Rate, f.config.Keep = time.Minute, 3*time.Minute, 2, true
		r := f.run(canary.Passed, func() {})
		starts, err := f.admin.ListStartOffsets(t.Context(), r.Kept...)
		if err != nil || starts[r.Kept[0]][0].Offset == 0 || r.Records.Reread < 2*r.Records.Verified {
			t.Errorf("the logs start at %v (%v), after %+v", starts, err, r.Records)
		}
	}, kafkatest.Property("log.retention.check.interval.ms", "1000"))
}

func TestAnOutageThatPreventsTheSecondReadIsIncomplete(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.config.Retention, f.config.Duration, f.config.Rate = time.Minute, 0, 2
		r := f.run(canary.Incomplete, func() {
			f.KillNode(1)
			time.Sleep(time.Minute)
			f.StartNode(1)
			time.Sleep(10 * time.Second)
			f.stop()
		})
		if !strings.Contains(r.Reason, "could not be read twice within 45s") {
			t.Errorf("the reason is %q", r.Reason)
		}
	})
}

func TestALossAfterTheFirstReadIsFound(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		r := f.run(canary.WrongData, func() {
			var before kadm.Offsets
			before.AddOffset(f.test.Topics()[0], 0, 1, -1)
			if _, err := f.admin.DeleteRecords(t.Context(), before); err != nil {
				t.Error(err)
			}
		})
		if r.Violations[check.Lost] != 1 {
			t.Errorf("found %v", r.Examples)
		}
		f.requireTopics(f.test.Topics()...)
	})
}

func TestAMissingACLIsNamed(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		deny := kadm.NewACLs().Deny("User:*").TransactionalIDs("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
		if _, err := f.admin.CreateACLs(t.Context(), deny); err != nil {
			t.Fatal(err)
		}
		r := f.run(canary.Incomplete, func() {})
		if !strings.Contains(r.Reason, "start: transaction") || strings.Contains(r.Reason, "timed out") {
			t.Errorf("the reason is %q", r.Reason)
		}
		if !strings.Contains(r.Reason, "Write on transactional ids") {
			t.Errorf("the reason is %q", r.Reason)
		}
		f.config.Transactions = false
		f.run(canary.Passed, func() {})
		f.requireTopics()

		deny = kadm.NewACLs().Deny("User:*").Topics("*").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpCreate)
		if _, err := f.admin.CreateACLs(t.Context(), deny); err != nil {
			t.Fatal(err)
		}
		r = f.run(canary.Incomplete, func() {})
		if !strings.Contains(r.Reason, `Create, Write, Read and Delete on topics with the prefix "test-"`) {
			t.Errorf("the reason is %q", r.Reason)
		}
	}, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
}

func TestADeletedGroupIsNamedAsAPossibleCause(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		r := f.run(canary.WrongData, func() {
			time.Sleep(250 * time.Millisecond) // between two commits
			if _, err := f.admin.DeleteGroup(t.Context(), f.test.Result(nil).Name); err != nil {
				t.Error(err)
			}
		})
		if len(r.Examples) != 1 || !strings.Contains(r.Examples[0].Text, "deleted the group") {
			t.Errorf("found %v", r.Examples)
		}
	})
}

func TestAQuotaOnlyDelaysTheTest(t *testing.T) {
	for key, limit := range map[string]float64{"producer_byte_rate": 2000, "consumer_byte_rate": 2000, "controller_mutation_rate": 0.12} {
		t.Run(key, func(t *testing.T) {
			withCluster(t, func(t *testing.T, f *fixture) {
				quota := kadm.AlterClientQuotaEntry{
					Entity: kadm.ClientQuotaEntity{{Type: "user"}},
					Ops:    []kadm.AlterClientQuotaOp{{Key: key, Value: limit}},
				}
				if _, err := f.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{quota}); err != nil {
					t.Fatal(err)
				}
				f.config.RecordSize = 1000
				f.config.Timeout = 30 * time.Second
				f.run(canary.Passed, func() {})
				f.requireTopics()
			})
		})
	}
}
