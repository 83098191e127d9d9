package restproxy_test

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// slowBalancer keeps a group between its join and its assignment.
type slowBalancer struct{ kgo.GroupBalancer }

func (b slowBalancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	time.Sleep(10 * time.Second)
	return b.GroupBalancer.MemberBalancer(members)
}

func TestACommitDuringARebalanceStoresThePositions(t *testing.T) {
	testrun.NeedsWhole(t)
	slowJoin := kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) { time.Sleep(10 * time.Second) })
	for name, c := range map[string]struct {
		leader       kgo.Opt
		auto         bool
		method, path string
	}{
		"before the join": {slowJoin, false, "POST", "/offsets"},
		"after the join":  {kgo.Balancers(slowBalancer{kgo.RangeBalancer()}), false, "POST", "/offsets"},
		"the last commit": {slowJoin, true, "DELETE", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &ledger{reset: "earliest", member: true, auto: c.auto}
				l.start(t)
				leader := l.cluster.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("other"), kgo.DisableAutoCommit(),
					kgo.Balancers(kgo.RangeBalancer()), c.leader)
				time.Sleep(15 * time.Second)
				l.write()
				l.begin()
				time.Sleep(20 * time.Second)
				for read := 0; read < l.written; { // an answer may have one partition only
					answer, err := l.send("GET", ledgerInstance+"/records", "")
					l.must(err)
					var records []struct{}
					if l.must(json.Unmarshal(answer, &records)); len(records) == 0 {
						t.Fatalf("read %d of %d records", read, l.written)
					}
					read += len(records)
				}
				l.do("POST", "", `{"name":"b"}`)
				l.do("POST", "/instances/b/subscription", `{"topics":["other"]}`)
				time.Sleep(5 * time.Second)
				if answer, err := l.send("GET", ledgerInstance+"/assignments", ""); len(answer) > len(firstPartition) {
					t.Fatalf("the group does not rebalance: %s, %v", answer, err)
				}
				l.do(c.method, ledgerInstance+c.path, "")
				stored, err := l.admin.FetchOffsets(t.Context(), "g")
				l.must(err)
				if stored["t"][0].At != 1 || stored["t"][1].At != 1 {
					t.Errorf("the group has %v, want offset 1 in both partitions", stored["t"])
				}
				time.Sleep(30 * time.Second)
				leader.Close()
			})
		})
	}
}

// Members come and go while all of them read and commit.
func TestCommitsInIncrementalRebalancesCostNoRecord(t *testing.T) {
	for name, protocol := range map[string]kgo.Opt{
		"cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()), "consumer protocol": kgo.ServerSideBalancer(),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &ledger{consumer: []kgo.Opt{protocol}}
				l.start(t)
				var members []string
				seen := map[int]bool{}
				for _, name := range []string{"a", "b", "c", "", ""} {
					if name == "" {
						l.do("DELETE", members[0], "")
						members = members[1:]
					} else {
						l.do("POST", "", `{"name":"`+name+`","format":"json","auto.offset.reset":"earliest","auto.commit.enable":false}`)
						l.do("POST", "/instances/"+name+"/subscription", `{"topics":["t"]}`)
						members = append(members, "/instances/"+name)
					}
					for range 12 {
						l.write()
						for _, m := range members {
							answer, err := l.send("GET", m+"/records?timeout=200", "")
							l.must(err)
							var records []struct{ Value int }
							l.must(json.Unmarshal(answer, &records))
							for _, r := range records {
								seen[r.Value] = true
							}
							time.Sleep(700 * time.Millisecond)
							l.do("POST", m+"/offsets", "")
						}
					}
				}
				stored, err := l.admin.FetchOffsets(t.Context(), "g")
				if l.must(err); len(seen) != l.written || stored["t"][0].At+stored["t"][1].At != int64(l.written) {
					t.Errorf("read %d of %d records, and committed %v", len(seen), l.written, stored["t"])
				}
			})
		})
	}
}
