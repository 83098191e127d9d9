package view_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

func TestAViewWritesRejectsOnlyToItsOwnTopic(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.cluster.CreateTopic("accounts", 1, "cleanup.policy", "compact")
	s.cluster.CreateTopic("empty", 1)
	s.cluster.CreateTopic("used", 1)
	s.send("used", "1")
	s.send("payments", payment(1, 5))
	spec := s.spend(view.PlanStored)
	for topic, reason := range map[string]string{"accounts": "is compacted", "empty": "exists, and nothing shows", "used": "exists, and nothing shows"} {
		spec.Rejects = topic
		s.put(spec)
		s.awaitBlocked(spec, "the topic "+topic+" "+reason)
	}

	spec.Rejects = "bad"
	s.put(spec)
	s.awaitCurrent(spec)
	s.replaceWorker() // without its offsets, the view knows the empty topic from its checkpoint
	s.put(spec)
	s.send("payments", "{")
	s.awaitRows("select count(*) from stream(bad)", "[[1]]")

	spec.Rejects, spec.Config["topic.adopt"] = "empty", "true"
	s.put(spec)
	s.awaitStatus(spec, "the adoption", func(view.Status) bool {
		return must(spec.Checkpoints(t.Context(), s.cfg.Client))[0].Rejects == "empty"
	})
	s.replaceWorker() // and the former one by its records
	spec.Rejects, spec.Config["topic.adopt"] = "bad", "false"
	s.put(spec)
	s.send("payments", "{")
	s.awaitRows("select count(*) from stream(bad)", "[[2]]")
}

func january(day int) time.Time { return time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC) }

// clickOn writes clicks whose records have the times of the events.
func (s *stage) clickOn(days ...int) {
	var records []*kgo.Record
	for _, day := range days {
		records = append(records, &kgo.Record{Topic: "clicks", Value: []byte(click(day)), Timestamp: january(day).Add(12 * time.Hour)})
	}
	s.sendTo(records...)
}

const threeDays = "[[01 1] [02 1] [03 1]]"

// daily starts a view with the rows threeDays.
func (s *stage) daily() view.Spec {
	s.cluster.CreateTopic("clicks", 1, "retention.ms", "-1")
	s.clickOn(1, 2, 3)
	spec := s.stored("daily", dailyQuery, "day timestamptz", "n bigint")
	s.put(spec)
	s.awaitCurrent(spec)
	return spec
}

func TestSinceKeepsTheTotalsOfAStreamThatHasExpiredWithUnreadRecords(t *testing.T) {
	s := newStage(t, nil)
	spec := s.daily()
	s.stop("daily")
	s.clickOn(4)
	s.trim("clicks", 4)
	s.rebuild(spec, view.Rebuild{Since: january(2)})
	s.awaitBlocked(spec, "may be as new as 2026-01-03T12:00:00Z")
	s.rebuilt(spec, view.Rebuild{Since: january(4)})
	s.expect(dailyRows, threeDays)
}

// A mirror that began after the first days had expired has the others from offset 0 on.
func TestTotalsOutliveAFailoverToAShorterLog(t *testing.T) {
	s := newStage(t, nil)
	spec := s.daily()
	s.stop("daily")
	must(s.admin.DeleteTopic(t.Context(), "clicks"))
	s.cluster.CreateTopic("clicks", 1, "retention.ms", "-1")
	s.clickOn(3, 4)
	s.rebuild(spec, view.Rebuild{Since: january(2)})
	s.awaitBlocked(spec, "may be as new as 2026-01-03T12:00:00Z")
	s.rebuilt(spec, view.Rebuild{Since: january(4)})
	const kept = "[[01 1] [02 1] [03 1] [04 1]]"
	s.expect(dailyRows, kept)

	changed := spec
	changed.Query = strings.Replace(dailyQuery, "count(*)", "sum(10)", 1)
	if status, answer := s.try(changed.Props()); status != 400 || !strings.Contains(answer, "--since TIME") {
		t.Errorf("%d %s", status, answer)
	}
	s.rebuild(spec, view.Rebuild{})
	s.awaitBlocked(spec, "cannot be computed again")
	s.rebuild(spec, view.Rebuild{Since: january(2)})
	s.awaitBlocked(spec, "may be as new as")
	s.expect(dailyRows, kept)
}

func TestTotalsOutliveAFailoverWithoutTheState(t *testing.T) {
	s := newStage(t, nil)
	spec := s.daily()
	s.stop("daily")
	must(s.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "deletion.protection.enable", Value: new("false")}}, "daily-state"))
	must(0, must(s.admin.DeleteTopics(t.Context(), "clicks", "daily-state")).Error())
	s.cluster.CreateTopic("clicks", 1, "retention.ms", "-1")
	s.clickOn(3, 4)
	s.rebuild(spec, view.Rebuild{})
	s.awaitBlocked(spec, "lacks their state")
	s.rebuild(spec, view.Rebuild{Since: january(2)})
	s.awaitBlocked(spec, "has no record from before 2026-01-02")
	s.rebuilt(spec, view.Rebuild{Since: january(4)})
	s.expect(dailyRows, "[[01 1] [02 1] [03 1] [04 1]]")
	s.rebuilt(spec, view.Rebuild{Discard: true})
	s.expect(dailyRows, "[[03 1] [04 1]]")
}

func TestSinceDoesNotGiveUpRowsThatOnlyTheStateHas(t *testing.T) {
	s := newStage(t, nil)
	spec := s.daily()
	s.trim("clicks", 2)
	s.stop("daily")
	must(s.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "deletion.protection.enable", Value: new("false")}}, "daily"))
	must(s.admin.DeleteTopic(t.Context(), "daily"))
	s.rebuild(spec, view.Rebuild{Since: january(3)})
	s.awaitBlocked(spec, "First run `millrace view rebuild daily` without flags")
	s.rebuilt(spec, view.Rebuild{})
	s.expect(dailyRows, threeDays)
}
