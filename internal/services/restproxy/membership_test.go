package restproxy_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestAMemberThatComesAndGoesCostsNoRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, auto := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := &ledger{reset: "latest", member: true, auto: auto}
			l.start(t)
			l.begin()
			topic := "other" // without commits, only a partition that stays has a position
			if auto {
				topic = "t"
			}
			for range 2 {
				l.write()
				l.do("POST", "", `{"name":"b"}`)
				l.do("POST", "/instances/b/subscription", `{"topics":["`+topic+`"]}`)
				time.Sleep(10 * time.Second)
				l.write()
				l.do("DELETE", "/instances/b", "")
				time.Sleep(10 * time.Second)
				l.read()
			}
		})
	}
}

func TestAnIdleMemberCommitsBehindTheMarkerOfATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "earliest", member: true, auto: true}
		l.start(t)
		producer := l.cluster.Client(kgo.TransactionalID("p"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		l.must(producer.BeginTransaction())
		l.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("1")}).FirstErr())
		l.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
		l.begin()
		got := l.drain(nil)
		time.Sleep(10 * time.Second)
		answer, err := l.send("GET", ledgerInstance+"/offsets", firstPartition)
		if l.must(err); len(got[0]) != 1 || !strings.Contains(string(answer), `"offset":2`) {
			t.Errorf("read %v and committed %s", got, answer)
		}
	})
}

func TestEachKindOfMemberKeepsItsPositions(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, options := range map[string][]kgo.Opt{
		"cooperative":       {kgo.Balancers(kgo.CooperativeStickyBalancer())},
		"consumer protocol": {kgo.ServerSideBalancer()},
		"static":            {kgo.InstanceID("one")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &ledger{reset: "latest", member: true, auto: true, consumer: options, random: rand.New(rand.NewPCG(1, 1))}
				l.start(t)
				for step := range strings.FieldsSeq("write begin write read restart read commit recreate read grow read restart read") {
					l.history = append(l.history, step)
					l.step(step)
				}
			})
		})
	}
}

// The member has no partitions while the topic is missing, and its client still works on the old records.
func TestAMemberCommitsNoOffsetOfADeletedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "earliest", member: true, consumer: []kgo.Opt{kgo.ServerSideBalancer()}}
		l.start(t)
		l.write()
		l.begin()
		l.read()
		_, err := l.admin.DeleteTopic(t.Context(), "t")
		l.must(err)
		time.Sleep(20 * time.Second)
		l.cluster.CreateTopic("t", 2)
		l.accounts = []*account{{}, {}}
		l.changed()
		const first = `{"offsets":[{"topic":"t","partition":0,"offset":0}]}`
		if _, err := l.send("POST", ledgerInstance+"/offsets", first); err == nil {
			t.Error("the group has an offset behind an unread record")
		}
		l.read()
		l.do("POST", ledgerInstance+"/offsets", first)
	})
}

func TestASpareMemberReadsAnAddedPartitionFromItsStart(t *testing.T) {
	testrun.NeedsWhole(t)
	for subscription, sticky := range map[string][]kgo.Opt{
		`{"topic_pattern":"t"}`: {kgo.Balancers(kgo.CooperativeStickyBalancer())},
		`{"topics":["t"]}`:      {kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.ServerSideBalancer()},
	} {
		t.Run(subscription, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &ledger{consumer: sticky}
				l.start(t)
				names := []string{"a", "b", "c"}
				for _, name := range names {
					l.do("POST", "", `{"name":"`+name+`","format":"json"}`)
					l.do("POST", "/instances/"+name+"/subscription", subscription)
					time.Sleep(16 * time.Second)
				}
				_, err := l.admin.CreatePartitions(t.Context(), 1, "t")
				l.must(err)
				l.accounts = append(l.accounts, &account{})
				l.changed()
				for _, name := range names {
					answer, err := l.send("GET", "/instances/"+name+"/records", "")
					if l.must(err); strings.Count(string(answer), `"offset":0`) != 1 {
						t.Errorf("%s read %s", name, answer)
					}
				}
			})
		})
	}
}
