package restproxy_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// An unclean election takes two records from each partition after the instance has read them.
func TestAnInstanceContinuesWhereTheLogWasTruncated(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, c := range []struct {
		reset, then string
		written     int // after the election
	}{{"latest", "read", 1}, {"earliest", "read", 3}, {"latest", "restart", 3}, {"latest", "commit", 0}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &ledger{reset: c.reset, retries: 20} // a request may meet the stopped node
				l.start(t, kafkatest.Brokers(2), kafkatest.Controllers(1), kafkatest.Property("default.replication.factor", "2"),
					kafkatest.Property("offsets.topic.replication.factor", "2"),
					kafkatest.Property("min.insync.replicas", "1"), kafkatest.Property("unclean.leader.election.enable", "true"))
				l.begin()
				l.write()
				l.cluster.StopNode(2)
				l.write()
				l.write()
				l.read()
				l.cluster.StopNode(1)
				l.cluster.StartNode(2)
				for _, a := range l.accounts {
					a.values, a.at, a.committed = a.values[:1], 1, 1
				}
				for range c.written {
					l.changed()
				}
				switch c.then {
				case "restart":
					l.do("POST", ledgerInstance+"/offsets", "")
					l.do("DELETE", ledgerInstance, "")
					l.begin()
				case "commit":
					for range 5 {
						l.read()
					}
					l.do("POST", ledgerInstance+"/offsets", "")
					if answer, err := l.send("GET", ledgerInstance+"/offsets", firstPartition); !strings.Contains(string(answer), `"offset":1`) {
						t.Errorf("committed %s, %v", answer, err)
					}
					l.changed()
				}
				l.read()
			})
		})
	}
}

func TestTheLastCommitReachesANewCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "latest", auto: true}
		l.start(t, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"),
			kafkatest.Property("offsets.topic.replication.factor", "3"))
		l.begin()
		l.write()
		l.read()
		l.cluster.KillNode(int(l.admin.FindGroupCoordinators(t.Context(), "g")["g"].NodeID))
		l.do("DELETE", ledgerInstance, "")
		l.commitIf(true)
		l.write()
		l.begin()
		l.read()
	})
}

func TestAPartitionWithoutALeaderHoldsBackNoOther(t *testing.T) {
	testrun.NeedsWhole(t)
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "earliest", member: true, auto: true}
		l.start(t, kafkatest.Brokers(2), kafkatest.Controllers(1), kafkatest.Property("default.replication.factor", "1"),
			kafkatest.Property("offsets.topic.replication.factor", "1"))
		l.write()
		other := 3 - int(l.admin.FindGroupCoordinators(t.Context(), "g")["g"].NodeID)
		l.cluster.StopNode(other)
		l.begin()
		time.Sleep(10 * time.Second)
		first := l.drain(nil)
		l.cluster.StartNode(other)
		time.Sleep(10 * time.Second)
		second := l.drain(nil)
		if len(first) != 1 || len(first[0])+len(second[0]) != 1 || len(first[1])+len(second[1]) != 1 {
			t.Errorf("read %v, and then %v", first, second)
		}
	})
}

func TestAnAbandonedRequestTakesNoRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "earliest", auto: true}
		l.start(t)
		l.write()
		l.begin()
		l.do("GET", ledgerInstance+"/records?max_bytes=1", "") // fetches records, of which none fits
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		url := "http://127.0.0.1/consumers/g" + ledgerInstance + "/records"
		l.proxy.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", url, nil))
		l.read()
	})
}
