package replica

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// cutLeader is a clique whose node 1 leads t-0, and keeps its link to the controller when the followers lose theirs to it.
type cutLeader struct {
	*clique
	lease   leasedCluster
	log     strings.Builder
	refusal atomic.Pointer[refusal]
}

func newCutLeader(t *testing.T, minISR string) *cutLeader {
	c := new(cutLeader)
	c.clique = cliqueOf(t, 3, func(o *Options) {
		o.Broker.SyncStallTimeout, o.Broker.BrokerSession = 5*time.Second, 2*time.Second
		if o.NodeID == 1 {
			c.lease.Cluster, o.Cluster = o.Cluster, &c.lease
			o.Log = slog.New(slog.NewTextHandler(&c.log, nil))
		}
	})
	c.nodes[1].cluster.alter = c.alterUnlessRefused
	c.apply(append(topicRecords("t", idT, 0, "min.insync.replicas", minISR), partitionRecord(idT, 0, 0, 1, 2, 3))...)
	check(t, "append", c.nodes[1].append("t", 0, 1, "replicated in time").Err, nil)
	time.Sleep(2 * time.Second)
	return c
}

func (c *cutLeader) setCut(afterTruncation bool, nodes ...int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, node := range nodes {
		c.cut[node] = afterTruncation
	}
}

// refusal returns the controller's error for a request, or nil if it accepts the request.
type refusal func(wire.AlterPartitionRequestPartitions) error

func (c *cutLeader) refuse(r refusal) { c.refusal.Store(&r) }

func (c *cutLeader) alterUnlessRefused(ctx context.Context, r *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
	if refuse := c.refusal.Load(); refuse != nil {
		if err := (*refuse)(r.Topics[0].Partitions[0]); err != nil {
			return nil, err
		}
	}
	return c.alter(ctx, r)
}

func (c *cutLeader) fillDisk(t *testing.T) {
	disk := c.nodes[1].fs.(*vfs.Mem)
	usage, _ := disk.Usage("d1")
	disk.SetCapacity(usage.Total - usage.Free + 512<<10)
	check(t, "full", c.nodes[1].m.dirs[0].CheckFreeSpace(1<<30) != nil, true)
}

func (c *cutLeader) leader() int32 { return c.nodes[1].m.image.Load().Partition(idT, 0).Leader }

func TestALeaderThatNoFollowerReaches(t *testing.T) {
	const resigns, shrinks = "resigned as the leader", "the follower has stopped fetching"
	write := func(acks int16) func(*cutLeader) {
		return func(c *cutLeader) { c.nodes[1].appendAsync("t", 0, acks, batchOf("only here")) }
	}
	for _, row := range []struct {
		name, minISR string
		meanwhile    func(*cutLeader)
		want         string
	}{
		{"idle", "2", func(*cutLeader) {}, resigns},
		{"acks=all", "2", write(-1), resigns},
		{"cut a second apart", "2", func(c *cutLeader) {
			c.setCut(false, 3)
			time.Sleep(time.Second)
			c.setCut(true, 3)
		}, resigns},
		{"acks=1", "2", write(1), shrinks},
		{"acks=0", "2", write(0), shrinks},
		{"it may write alone", "1", write(-1), shrinks},
		{"the followers are too few", "3", write(-1), shrinks},
		{"no lease", "2", func(c *cutLeader) { c.lease.expired.Store(true) }, shrinks},
		{"a follower is fenced for a hung disk", "2", func(c *cutLeader) {
			time.Sleep(8 * time.Second)
			c.apply(&wire.FenceBrokerRecord{ID: 3, Epoch: 30})
		}, shrinks},
		{"a follower fetches other partitions", "2", func(c *cutLeader) {
			for range 12 {
				c.nodes[1].m.noteFetch(2)
				time.Sleep(time.Second)
			}
		}, shrinks},
		{"the controller refuses", "2", func(c *cutLeader) {
			c.refuse(func(r wire.AlterPartitionRequestPartitions) error {
				if r.Unreachable {
					return kafka.IneligibleReplica
				}
				return nil
			})
			write(-1)(c)
		}, shrinks},
		{"the controller refuses, and is then unavailable", "2", func(c *cutLeader) {
			back := time.Now().Add(20 * time.Second)
			c.refuse(func(r wire.AlterPartitionRequestPartitions) error {
				switch {
				case r.Unreachable:
					return kafka.IneligibleReplica
				case time.Now().Before(back):
					return kafka.NetworkException
				}
				return nil
			})
			time.Sleep(11 * time.Second)
		}, shrinks},
		{"the controller does not check the followers", "2", func(c *cutLeader) {
			c.refuse(func(r wire.AlterPartitionRequestPartitions) error {
				if !r.HandedOver && !slices.Contains(r.NewIsr, 1) { // as every release decides an ISR without its leader
					return kafka.InvalidRequest
				}
				return nil
			})
		}, shrinks},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCutLeader(t, row.minISR)
				c.setCut(true, 2, 3)
				row.meanwhile(c)
				time.Sleep(11 * time.Second)
				isr := c.isr("t", 0)
				c.close()
				check(t, "the ISR", isr, map[string][]int32{resigns: {2, 3}, shrinks: {1}}[row.want])
				if !strings.Contains(c.log.String(), row.want) {
					t.Errorf("the log lacks %q:\n%s", row.want, &c.log)
				}
			})
		})
	}
}

func TestAResignationWaitsOneSessionForTheControllerToHearTheFollowers(t *testing.T) {
	const refused = "the controller has refused its resignation"
	for _, row := range []struct {
		name string
		// electionTakes begins with the leader's first request, and heardAfter with the end of the election.
		electionTakes, heardAfter time.Duration
		isr                       []int32
		refusalsLogged            int
	}{
		{"a follower is heard late", 0, 1500 * time.Millisecond, []int32{2, 3}, 0},
		{"the election is longer than a session", 10 * time.Second, 1500 * time.Millisecond, []int32{2, 3}, 0},
		{"a follower is never heard", 0, time.Hour, []int32{1}, 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCutLeader(t, "2")
				firstRequest := sync.OnceValue(time.Now)
				c.refuse(func(r wire.AlterPartitionRequestPartitions) error {
					switch since := time.Since(firstRequest()); {
					case since < row.electionTakes:
						return kafka.NetworkException
					case r.Unreachable && since < row.electionTakes+row.heardAfter:
						return kafka.ReplicaNotAvailable
					}
					return nil
				})
				c.setCut(true, 2, 3)
				time.Sleep(14*time.Second + row.electionTakes)
				isr := c.isr("t", 0)
				c.close()
				check(t, "the ISR", isr, row.isr)
				check(t, "refusals in the log", strings.Count(c.log.String(), refused), row.refusalsLogged)
			})
		})
	}
}

// A leader on a full disk may be unable to store the metadata that has the current epochs.
func TestAResignationWithStaleEpochsSucceedsOnlyOnAFullDisk(t *testing.T) {
	for full, leader := range map[bool]int32{false: 1, true: 2} {
		synctest.Test(t, func(t *testing.T) {
			c := newCutLeader(t, "2")
			defer c.close()
			c.refuse(func(r wire.AlterPartitionRequestPartitions) error {
				if r.Unreachable || slices.Contains(r.NewIsr, 1) {
					return kafka.InvalidUpdateVersion
				}
				return nil
			})
			c.setCut(true, 2, 3)
			time.Sleep(11 * time.Second)
			if full {
				c.fillDisk(t)
			}
			time.Sleep(5 * time.Second)
			check(t, "the leader", c.leader(), leader)
		})
	}
}

// A leader that cannot store metadata has no lease, and its last record keeps it from an ordinary handover.
func TestALeaderOnAFullDiskResignsWithoutALease(t *testing.T) {
	for acks, leader := range map[int16]int32{-1: 2, 1: 1} {
		synctest.Test(t, func(t *testing.T) {
			c := newCutLeader(t, "2")
			defer c.close()
			c.setCut(true, 2, 3)
			c.nodes[1].appendAsync("t", 0, acks, batchOf("only here"))
			time.Sleep(time.Second)
			c.fillDisk(t)
			c.lease.expired.Store(true)
			time.Sleep(11 * time.Second)
			check(t, "the leader", c.leader(), leader)
		})
	}
}

func TestAfterAResignation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCutLeader(t, "2")
		defer c.close()
		c.setCut(true, 2, 3)
		time.Sleep(11 * time.Second)
		c.setCut(false, 2, 3)
		for _, follower := range []int32{2, 3} {
			var heartbeat wire.BrokerHeartbeatRequest
			c.nodes[1].m.FillHeartbeat(&heartbeat)
			check(t, "unreachable before a probe", heartbeat.Unreachable, true)
			c.nodes[follower].m.Probe([]int32{1})
			time.Sleep(2 * time.Second)
		}
		check(t, "brokers that have not reached it", len(c.nodes[1].m.UnreachableFrom()), 0)

		c.setCut(true, 2, 3)
		change := wire.NewPartitionChangeRecord()
		change.TopicID, change.PartitionID, change.Leader, change.Isr = idT, 0, 1, []int32{1, 2, 3}
		c.apply(change)
		time.Sleep(resignInterval / 2)
		check(t, "the leader within the interval", c.leader(), int32(1))
		time.Sleep(resignInterval / 2)
		check(t, "the leader after it", c.leader(), int32(2))
	})
}
