package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// BenchmarkClassicRebalance is a rebalance of a classic group of so many members: all join, the leader assigns, all sync, and
// each beats once.
func BenchmarkClassicRebalance(b *testing.B) {
	for _, n := range []int{100, 1000, 5000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			w := newWorld(b, map[string]string{"group.initial.rebalance.delay.ms": "100"})
			w.log.Max = 100 << 20
			ids, generation, leader := make([]string, n), int32(0), ""
			subscription := subscribe(nil, "t")
			join := func(i int) {
				r := &wire.JoinGroupRequest{GroupID: "g", MemberID: ids[i], SessionTimeoutMs: 45_000, RebalanceTimeoutMs: 300_000, ProtocolType: "consumer",
					Protocols: []wire.JoinGroupRequestProtocols{{Name: "range", Metadata: subscription}, {Name: "cooperative-sticky", Metadata: subscription}}}
				w.c.JoinGroup(r, Caller{ClientID: "c", Host: "/h", Version: 3}, func(r *wire.JoinGroupResponse, err error) {
					if err != nil {
						b.Fatal(err)
					}
					ids[i], generation, leader = r.MemberID, r.GenerationID, r.Leader
				})
			}
			rebalance := func() {
				for i := range n {
					join(i)
				}
				w.advance(time.Second)
				for _, id := range ids {
					r := &wire.SyncGroupRequest{GroupID: "g", MemberID: id, GenerationID: generation}
					for _, to := range ids {
						if id == leader {
							r.Assignments = append(r.Assignments, wire.SyncGroupRequestAssignments{MemberID: to, Assignment: subscription})
						}
					}
					w.c.SyncGroup(r, func(_ *wire.SyncGroupResponse, err error) {
						if err != nil {
							b.Fatal(err)
						}
					})
				}
				for _, id := range ids {
					w.c.Heartbeat(&wire.HeartbeatRequest{GroupID: "g", MemberID: id, GenerationID: generation}, func(err error) {
						if err != nil {
							b.Fatal(err)
						}
					})
				}
			}
			rebalance()
			for b.Loop() {
				for i, id := range ids { // the leader brings the next one about
					if id == leader {
						ids[0], ids[i] = ids[i], ids[0]
					}
				}
				rebalance()
			}
		})
	}
}
