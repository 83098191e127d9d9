package view_test

import (
	"testing"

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
