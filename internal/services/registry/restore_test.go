package registry_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestSchemasOutliveTheirTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, schemas := range []int{0, 20} {
		t.Run(fmt.Sprint(schemas), func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Start(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
			first := start(t, c, nil)
			for n := range schemas {
				first.registered(t, fmt.Sprint("s", n), body(n))
			}
			if _, err := kadm.NewClient(c.Client()).DeleteTopic(t.Context(), "_schemas"); err != nil {
				t.Fatal(err)
			}
			c.CreateTopic("_schemas", 1, "cleanup.policy", "compact", "max.message.bytes", "600") // less than all schemas together
			if id := first.registered(t, "new", body(schemas)); id != schemas+1 {
				t.Errorf("the next schema has the id %d", id)
			}
			first.stop()

			next := start(t, c, func(cfg *registry.Config) { cfg.Follower = true })
			for n := range schemas + 1 {
				if _, answer := next.do(t, "GET", fmt.Sprint("/schemas/ids/", n+1), ""); !strings.Contains(answer, fmt.Sprintf(`F%d\"`, n)) {
					t.Errorf("after a restart the id %d is %s", n+1, answer)
				}
			}
		})
	}
}

// beforeProduce is called with each record before a client sends it.
type beforeProduce func(*kgo.Record)

func (f beforeProduce) OnProduceRecordBuffered(r *kgo.Record) { f(r) }

// writeBackLate registers the subjects, and replaces the topic. A follower has decided what to write back when a leader that has started
// on the empty topic registers body(2) under "taken", with the returned id.
func writeBackLate(t *testing.T, subjects ...string) (c *kafkatest.Cluster, leader *instance, id int) {
	c = kafkatest.Start(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	first := start(t, c, func(cfg *registry.Config) { cfg.Group = "first" })
	for n, subject := range subjects {
		first.registered(t, subject, body(n))
	}
	first.stop()

	decided, decide := context.WithTimeout(t.Context(), time.Minute)
	defer decide()
	held, release := context.WithCancel(t.Context())
	defer release()
	start(t, c, func(cfg *registry.Config) {
		cfg.Follower, cfg.Group = true, "follower" // a group of its own saves a rebalance
		cfg.Timeout = time.Minute                  // its records wait until the leader has started
		cfg.Kafka = append(cfg.Kafka, kgo.WithHooks(beforeProduce(func(r *kgo.Record) {
			if strings.Contains(string(r.Key), "SCHEMA") {
				decide()
				<-held.Done()
			}
		})))
	})
	if _, err := kadm.NewClient(c.Client()).DeleteTopic(t.Context(), "_schemas"); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic("_schemas", 1, "cleanup.policy", "compact")
	if <-decided.Done(); decided.Err() != context.Canceled {
		testrun.TimedOut(t, "the follower writes nothing back")
	}
	leader = start(t, c, nil)
	return c, leader, leader.registered(t, "taken", body(2))
}

func TestALateWriteBackOverwritesNothing(t *testing.T) {
	t.Parallel()
	_, leader, id := writeBackLate(t, "taken", "free")
	testrun.Await(t, time.Minute, "the schema that is written back", func() bool {
		_, answer := leader.do(t, "GET", "/subjects/free/versions/1", "")
		return strings.Contains(answer, `F1\"`)
	})
	leader.registered(t, "last", body(3)) // the leader has applied all before it
	for _, path := range []string{"/subjects/taken/versions/1", fmt.Sprint("/schemas/ids/", id)} {
		if _, answer := leader.do(t, "GET", path, ""); !strings.Contains(answer, `F2\"`) {
			t.Errorf("%s is %s", path, answer)
		}
	}
}

// Compaction keeps the last record of a key, also a fenced one. Here the follower has nothing else to write, and the leader is idle.
func TestALateWriteBackIsRepairedWithoutAnotherWrite(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, _, _ := writeBackLate(t, "taken")
	reader := c.Client(kgo.ConsumeTopics("_schemas"))
	var fenced bool
	var last string
	testrun.Await(t, time.Minute, "the acknowledged schema behind the fenced one", func() bool {
		brief, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		for _, r := range reader.PollFetches(brief).Records() {
			if strings.Contains(string(r.Key), `"taken"`) {
				last = string(r.Value)
				fenced = fenced || strings.Contains(last, `F0\"`)
			}
		}
		return fenced && strings.Contains(last, `F2\"`)
	})
}
