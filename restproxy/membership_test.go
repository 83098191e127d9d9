package restproxy_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAMemberThatComesAndGoesCostsNoRecord(t *testing.T) {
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
