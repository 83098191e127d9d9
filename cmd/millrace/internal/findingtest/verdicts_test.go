package findingtest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// The coordinator is the leader of the partition in one run, and asks another node in the other.
func TestAllViewsAgreeOnAGroup(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, remote := range []bool{false, true} {
		t.Run(fmt.Sprint("remote=", remote), func(t *testing.T) {
			scenario{code: finding.GroupStuck, nodes: 2, controllers: 1, properties: settings{"min.insync.replicas": "1"}}.run(t, func(s *scene) {
				var leader int
				s.await("the coordinator", func() bool {
					found := s.admin.FindGroupCoordinators(s.Context(), "billing")["billing"]
					leader = int(found.NodeID)
					return found.Err == nil
				})
				if remote {
					leader = 3 - leader
				}
				s.createOn(leader, "orders", "min.insync.replicas", "1")
				s.followATransactionalWriter()
			})
		})
	}
}

// The member commits in orders, and never in its second topic.
func TestOnlyACompactedTopicPassesForAChangelog(t *testing.T) {
	testrun.NeedsWhole(t)
	for policy, status := range map[string]string{"delete": "stuck", "compact": "up to date"} {
		t.Run(policy, func(t *testing.T) {
			scenario{code: finding.GroupStuck, nodes: 2, controllers: 1, properties: settings{"min.insync.replicas": "1"}}.run(t, func(s *scene) {
				s.shortenDelay()
				s.createOn(1, "orders", "min.insync.replicas", "1")
				s.createOn(1, "refunds", "cleanup.policy", policy)
				s.commit("billing", "orders", 0)
				s.background(func(ctx context.Context) error { return s.idleMember(ctx, "billing", "refunds") })
				s.viewsAgree("up to date", false, "It has read all records.")
				s.must(s.cluster.Client().ProduceSync(s.Context(), &kgo.Record{Topic: "refunds", Key: []byte("k")}).FirstErr())
				s.viewsAgree(status, false, status)
			})
		})
	}
}

// Both groups last committed 11 minutes before the restart. Only audit had a backlog then. One partition has a remote leader.
func TestANewCoordinatorTellsAQuietTopicFromADeadConsumer(t *testing.T) {
	testrun.NeedsWhole(t)
	scenario{code: finding.GroupBehind, nodes: 2, controllers: 1, properties: settings{"min.insync.replicas": "1"}}.run(t, func(s *scene) {
		s.shortenDelay()
		topics := []string{"orders", "refunds"}
		for i, topic := range topics {
			s.createOn(i+1, topic, "min.insync.replicas", "1")
			s.produce(topic, 2)
			s.commit("audit", topic, 0)
			s.commit("billing", topic, 2)
		}
		for _, group := range []string{"audit", "billing"} { // a group that never had a member counts as a job with checkpoints
			stop := s.background(func(ctx context.Context) error { return s.idleMember(ctx, group) })
			time.Sleep(30 * time.Second)
			stop()
		}
		time.Sleep(10 * time.Minute)
		for _, topic := range topics {
			s.produce(topic, 2)
		}
		for _, id := range s.nodes() {
			s.repairAndRestart(id)
		}
		time.Sleep(time.Minute)
		s.seeSaying("group/audit", "records have waited 12 minutes")
		if want := `millrace_group_overdue{group="billing"} 0`; !strings.Contains(s.scrapeNodes(), want) {
			s.Errorf("the metrics lack %s", want)
		}
	})
}

// MillraceGroupBehind fires at about the time at which the finding appears, so its rule must know of the mute earlier.
func TestAMutedGroupHasItsSeriesBeforeItsFinding(t *testing.T) {
	testrun.NeedsWhole(t)
	scenario{code: finding.GroupBehind, nodes: 2, controllers: 1, properties: settings{"min.insync.replicas": "1"}}.run(t, func(s *scene) {
		s.createOn(1, "orders", "min.insync.replicas", "1")
		s.commit("billing", "orders", 0)
		for _, step := range []struct {
			command string
			muted   map[string]bool
		}{
			{"mute group.behind group/weekly --for 1h", map[string]bool{"weekly": true, "billing": false}},
			{"unmute group.behind group/weekly", map[string]bool{"weekly": false}},
			{"mute group.behind group/bill* --for forever", map[string]bool{"billing": true}},
			{"unmute group.behind group/bill*", map[string]bool{"billing": false}},
			{"mute group.behind --for 1h", map[string]bool{"billing": true}},
		} {
			s.millrace(strings.Fields("cluster " + step.command)...)
			time.Sleep(15 * time.Second)
			for group, want := range step.muted {
				series := fmt.Sprintf(`millrace_group_findings{code="group.behind",group=%q,muted="true"} 0`, group)
				if strings.Contains(s.scrapeNodes(), series) != want {
					s.Errorf("after %s, whether the metrics have %s: want %t", step.command, series, want)
				}
			}
		}
	})
}

// scrapeNodes returns the metrics of all nodes.
func (s *scene) scrapeNodes() (metrics string) {
	for _, id := range s.nodes() {
		page, _ := s.scrape(id) // a missing page lacks the series
		metrics += page
	}
	return metrics
}

func (s *scene) followATransactionalWriter() {
	s.shortenDelay()
	producer := s.cluster.Client(kgo.TransactionalID("job-7"), kgo.TransactionTimeout(15*time.Minute))
	begin := func() {
		s.must(producer.BeginTransaction())
		s.must(producer.ProduceSync(s.Context(), &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"}).FirstErr())
	}
	begin()
	s.must(producer.EndTransaction(s.Context(), kgo.TryCommit))
	s.commit("billing", "orders", 1)
	s.viewsAgree("reading", true, "as a job with checkpoints does")

	s.commit("billing", "orders", 2)
	stop := s.background(s.idleConsumer)
	s.viewsAgree("up to date", false, "It has read all records.")

	begin()
	s.must(producer.EndTransaction(s.Context(), kgo.TryAbort))
	s.viewsAgree("up to date", false, "It has read all records.")

	begin()
	s.viewsAgree("up to date", false, `transactional id \"job-7\"`)

	s.must(producer.EndTransaction(s.Context(), kgo.TryCommit))
	s.viewsAgree("stuck", true, "The next record has offset 2.")

	stop()
	time.Sleep(15 * time.Second) // the coordinator must see it empty, or it learns that the member commits seldom
	s.commit("billing", "orders", 7)
	s.background(s.idleConsumer)
	s.viewsAgree("stuck", true, "where 1 record waits")
}

// viewsAgree lets time pass, and then checks what group describe, the console and the metrics say of the group billing.
func (s *scene) viewsAgree(status string, recordWaits bool, says string) {
	s.Helper()
	time.Sleep(70 * time.Second)
	metrics := s.scrapeNodes()
	for series, want := range map[string]bool{
		fmt.Sprintf(`millrace_group_status{group="billing",status=%q} 1`, status):                              true,
		`millrace_group_findings{code="group.stuck",group="billing",muted="false"} 1`:                          status == "stuck",
		`kafka_consumergroup_lag_seconds_max{consumergroup="billing",group="billing",topic="orders"} 0` + "\n": !recordWaits,
	} {
		if strings.Contains(metrics, series) != want {
			s.Errorf("whether the metrics have %s: want %t", series, want)
		}
	}
	var described struct {
		Status     string
		LagSeconds *float64
	}
	out := s.millrace("group", "describe", "billing", "--output", "json")
	s.must(json.Unmarshal([]byte(out), &described))
	if described.Status != status || described.LagSeconds == nil || (*described.LagSeconds > 0) != recordWaits || !strings.Contains(out, says) {
		s.Errorf("want %s with %s; the group is described as %s", status, says, out)
	}
	s.console = nil // a new one has no observations of its own
	_, err := s.askConsole()
	s.must(err)
	for _, path := range []string{"/api/groups", "/api/groups/billing"} {
		if page, err := s.get(s.console, path); !strings.Contains(page, fmt.Sprintf(`"condition":%q`, status)) {
			s.Errorf("want %s; %s has %s, %v", status, path, page, err)
		}
	}
}
