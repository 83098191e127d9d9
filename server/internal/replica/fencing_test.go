package replica

import (
	"context"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replication"
)

func TestTheStandingOfABrokerWithoutALease(t *testing.T) {
	electOther := func(c *cutLeader) { // node 1 does not learn of it
		c.mu.Lock()
		defer c.mu.Unlock()
		change := wire.NewPartitionChangeRecord()
		change.TopicID, change.PartitionID, change.Leader = idT, 0, 2
		c.nodes[2].apply(change)
	}
	for _, row := range []struct {
		name   string
		before func(*cutLeader)
		err    error // of the other brokers; with nil they report node 1 as fenced
		want   replication.FencingState
	}{
		{"replaced", electOther, nil, replication.Replaced},
		{"its epoch is confirmed", nil, nil, replication.Serving},
		{"cut off", nil, syscall.ETIMEDOUT, replication.Isolated},
		{"the others have exited", nil, syscall.ECONNREFUSED, replication.Serving},
		{"it has an only replica", func(c *cutLeader) { c.apply(topicRecords("u", idU, 1)...) }, syscall.ETIMEDOUT, replication.Serving},
		{"it is shutting down", func(c *cutLeader) { c.nodes[1].m.HandOverAll() }, syscall.ETIMEDOUT, replication.Serving},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCutLeader(t, "2")
				defer c.close()
				if row.before != nil {
					row.before(c)
				}
				m := c.nodes[1].m
				var disconnects atomic.Int32
				describe := func(context.Context, int32) (*wire.DescribeClusterResponse, error) {
					return wire.NewDescribeClusterResponse(), row.err
				}
				go m.WatchFencing(t.Context(), describe, func() int { return int(disconnects.Add(1)) })
				c.lease.expired.Store(true)
				time.Sleep(2900 * time.Millisecond)
				check(t, "standing", m.FencingState(), row.want)
				check(t, "disconnected once", disconnects.Load() == 1, row.want != replication.Serving)
				c.lease.expired.Store(false)
				check(t, "standing with a lease", m.FencingState(), replication.Serving)
			})
		})
	}
}

func TestAnIsolatedBrokerDoesNotLogThatItsNetworkIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutLeader(t, "2")
		defer c.close()
		m := c.nodes[1].m
		silent := func(context.Context, int32) (*wire.DescribeClusterResponse, error) { return nil, syscall.ETIMEDOUT }
		go m.WatchFencing(t.Context(), silent, func() int { return 0 })
		c.lease.expired.Store(true)
		time.Sleep(20 * time.Second)
		check(t, "standing", m.FencingState(), replication.Serving)
		check(t, "it logs that it is still cut off", strings.Contains(c.log.String(), "still has no contact"), true)
		check(t, "it logs a recovery", strings.Contains(c.log.String(), "no longer isolated"), false)
	})
}
