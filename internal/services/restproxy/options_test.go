package restproxy_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestTheOptionsForAutomaticCommitsAct(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, member := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var reported atomic.Bool
			l := &ledger{reset: "earliest", member: member, auto: true, consumer: []kgo.Opt{
				kgo.AutoCommitMarks(), kgo.AutoCommitInterval(time.Second),
				kgo.AutoCommitCallback(func(_ *kgo.Client, q *kmsg.OffsetCommitRequest, r *kmsg.OffsetCommitResponse, err error) {
					reported.Store(err == nil && q.Topics[0].Partitions[0].Offset == 1 && r.Topics[0].Topic == "t")
				})}}
			l.start(t)
			l.write()
			l.begin()
			for range 2 {
				l.do("GET", ledgerInstance+"/records?timeout=200", "")
				time.Sleep(1200 * time.Millisecond)
			}
			answer, err := l.send("GET", ledgerInstance+"/offsets", firstPartition)
			if l.must(err); !strings.Contains(string(answer), `"offset":1`) || reported.Load() != member {
				t.Errorf("member=%t committed %s; the callback got the commit: %t", member, answer, reported.Load())
			}
		})
	}
}

func TestASeekToTheEndStopsBeforeAnOpenTransaction(t *testing.T) {
	testrun.NeedsWhole(t)
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "earliest", consumer: []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}}
		l.start(t)
		l.write()
		l.begin()
		producer := l.cluster.Client(kgo.TransactionalID("p"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for want, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			l.must(producer.BeginTransaction())
			l.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("9")}).FirstErr())
			l.do("POST", ledgerInstance+"/positions/end", firstPartition)
			l.must(producer.EndTransaction(t.Context(), end))
			if got := l.drain(nil)[0]; len(got) != want {
				t.Errorf("read %v, want %d records", got, want)
			}
		}
	})
}

// A coordinator gives a static member that returns its old partitions, whatever it subscribes to.
func TestAStaticMemberChangesItsSubscription(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, protocol := range map[string]kgo.Opt{"classic": kgo.Balancers(kgo.RangeBalancer()), "consumer": kgo.ServerSideBalancer()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &ledger{reset: "earliest", member: true, auto: true, consumer: []kgo.Opt{protocol, kgo.InstanceID("one")}}
				l.start(t)
				l.cluster.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("other"), kgo.Balancers(kgo.RangeBalancer()), protocol)
				time.Sleep(time.Second) // that client is the leader
				l.cluster.CreateTopic("next", 1)
				l.begin()
				for n, topic := range []string{"next", "t", "next"} {
					time.Sleep(10 * time.Second)
					switch n {
					case 1:
						l.do("DELETE", ledgerInstance+"/subscription", "")
					case 2:
						l.do("DELETE", ledgerInstance, "")
						l.do("POST", "", `{"name":"a"}`)
					}
					l.do("POST", ledgerInstance+"/subscription", `{"topics":["`+topic+`"]}`)
					time.Sleep(20 * time.Second)
					answer, err := l.send("GET", ledgerInstance+"/assignments", "")
					if l.must(err); !strings.Contains(string(answer), `"`+topic+`"`) {
						t.Errorf("subscription %d, to %s, has %s", n, topic, answer)
					}
				}
			})
		})
	}
}

func TestAStaticMemberThatReturnsRebalancesOnlyForOtherTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "earliest", member: true, consumer: []kgo.Opt{kgo.InstanceID("one")}}
		l.start(t)
		var rebalanced atomic.Bool
		l.cluster.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("other"), kgo.Balancers(kgo.RangeBalancer()),
			kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { rebalanced.Store(true) }))
		time.Sleep(time.Second) // that client is the leader
		l.cluster.CreateTopic("next", 1)
		l.cluster.CreateTopic("last", 1)
		l.begin()
		time.Sleep(20 * time.Second)
		for _, c := range []struct {
			subscription string
			partitions   int
			rebalances   bool
		}{
			{`{"topics":["t"]}`, 2, false},
			{`{"topics":["t","next"]}`, 3, true},
			{`{"topic_pattern":".*t"}`, 4, true},
			{`{"topic_pattern":".*t"}`, 4, false},
		} {
			rebalanced.Store(false)
			l.do("DELETE", ledgerInstance, "")
			l.do("POST", "", `{"name":"a"}`)
			l.do("POST", ledgerInstance+"/subscription", c.subscription)
			time.Sleep(20 * time.Second)
			answer, err := l.send("GET", ledgerInstance+"/assignments", "")
			l.must(err)
			if strings.Count(string(answer), `"topic"`) != c.partitions || rebalanced.Load() != c.rebalances {
				t.Errorf("%+v: the instance has %s; the group rebalanced: %t", c, answer, rebalanced.Load())
			}
		}
	})
}

func TestAnInvalidCommitIntervalIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{consumer: []kgo.Opt{kgo.AutoCommitInterval(50 * time.Millisecond)}}
		l.start(t)
		l.do("POST", "", `{"name":"a"}`)
		_, err := l.send("POST", ledgerInstance+"/subscription", `{"topics":["t"]}`)
		if err == nil || !strings.Contains(err.Error(), "autocommit interval") {
			t.Errorf("the subscription returned %v", err)
		}
	})
}
