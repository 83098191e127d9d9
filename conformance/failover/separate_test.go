package failover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Each region has its own group indexer, and the one away is stopped during the failover. The group billing is one application.
func TestAFailoverMovesOnlyGroupsThatAreOneApplication(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, newRoute := range routes {
		t.Run(name, func(t *testing.T) {
			home, away := startRegion(t, "eu"), startRegion(t, "us")
			route, shop := newRoute(t, home, away), &application{t: t}
			home.run("topic create --partitions 2", ordersTopic)
			shop.place(home, 2)
			route.connect()
			hasOrders := func() {
				away.awaitOutput(func(out string) bool { return len(strings.Fields(out)) == shop.placed }, "consume --isolation read_committed", ordersTopic)
			}
			hasOrders()
			index := func(member *kgo.Client) {
				require(t, member.CommitRecords(t.Context(), member.PollFetches(t.Context()).Records()...))
			}
			var members []*kgo.Client
			for _, r := range []*region{home, away} {
				member := r.client(kgo.ConsumerGroup("indexer"), kgo.ConsumeTopics(ordersTopic), kgo.DisableAutoCommit())
				defer member.Close()
				members = append(members, member)
			}
			await(t, "the replication has told the two groups apart", func() error {
				shop.place(home, 2)
				hasOrders()
				index(members[0])
				index(members[1])
				return route.separates("indexer")
			})
			members[1].Close()
			read := func(group string) int {
				return len(strings.Fields(away.run("consume --isolation read_committed --from start --group", group, ordersTopic)))
			}
			read("indexer")

			shop.place(home, 20)
			hasOrders()
			index(members[0])
			members[0].Close()
			// The offsets of billing arrive with or after the last ones of indexer.
			home.run("consume --from start --group billing --count", fmt.Sprint(shop.placed), ordersTopic)
			await(t, "billing has its offsets", func() error {
				partitions, _, err := away.positions("billing")
				if err == nil && partitions < 2 {
					err = fmt.Errorf("it has them in %d partitions", partitions)
				}
				return err
			})
			home.Kill()
			route.force()
			if n := read("indexer"); n != 20 {
				t.Errorf("the region's own group reads %d of its 20 unread orders", n)
			}
		})
	}
}
