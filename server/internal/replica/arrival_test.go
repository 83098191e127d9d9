package replica

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// arriving is a partition that node 1 leads and that a reassignment adds to node 2.
func arriving(partition int32) *wire.PartitionRecord {
	r := partitionRecord(idT, partition, 1, 1, 2)
	r.Isr, r.AddingReplicas = []int32{1}, []int32{2}
	return r
}

// TestArrivingReplicasAreThrottled: by the sender and by the receiver, each by itself. A small replica gets in sync under writes while a
// large one uses up the rate.
func TestArrivingReplicasAreThrottled(t *testing.T) {
	const rate, record = 100_000, 10_000
	for _, limited := range []int32{1, 2} {
		t.Run(fmt.Sprint("on node ", limited), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cliqueOf(t, 2, func(o *Options) {
					o.Broker.Fetcher.PartitionMaxBytes = 2 * record
					if o.NodeID == limited {
						o.ArrivalRate = func(*metadata.Image) int64 { return rate }
					}
				})
				defer c.close()
				c.apply(topicRecords("t", idT, 2)...)
				for i := range 205 {
					check(t, "append", c.nodes[1].append("t", int32(i/200), 1, strings.Repeat("x", record)).Err, nil)
				}
				c.apply(arriving(0), arriving(1))
				for range 1000 {
					time.Sleep(10 * time.Millisecond)
					check(t, "append", c.nodes[1].append("t", 1, 1, "x").Err, nil)
				}
				got := 0
				for _, r := range c.nodes[2].m.DescribeLogDirs(nil)[0].Replicas {
					got += int(r.Size)
				}
				if got < 9*rate || got > 11*rate+80_000 { // with what was written meanwhile
					t.Errorf("%d bytes have arrived in ten seconds", got)
				}
				for p := range c.nodes[1].m.Partitions() {
					check(t, "under-replicated", p.UnderReplicated, false)
				}
				if isr := c.nodes[1].m.image.Load().Partition(idT, 1).ISR; !slices.Contains(isr, 2) {
					t.Errorf("the ISR of the small partition is %v", isr)
				}
			})
		})
	}
}

func TestTheLowerRateCounts(t *testing.T) {
	var all throttles
	all.set(Rates{Leader: 5, Follower: 500, Directories: NoRate}, 50)
	check(t, "sending, receiving", []int64{all.sending.Rate(), all.receiving.Rate()}, []int64{5, 50})
	all.set(Rates{Leader: 5, Follower: 500, Directories: NoRate}, NoRate)
	check(t, "limited without the balancer", all.sending.Limited() || all.receiving.Limited(), false)
}

func TestAverage(t *testing.T) {
	for _, step := range []time.Duration{2 * time.Second, time.Minute, time.Hour} {
		rate, age := 0.0, time.Duration(0)
		run := func(d time.Duration, bytesPerSecond float64) {
			for end := age + d; age < end; {
				age += step
				rate = average(rate, int64(bytesPerSecond*step.Seconds()), step, age, shortPeriod)
			}
		}
		if run(5*time.Minute, 1000); math.Abs(rate-1000) > 1 {
			t.Errorf("measured every %v, a young replica has %.0f for 1000", step, rate)
		}
		if run(time.Hour, 3000); math.Abs(rate-3000) > 30 {
			t.Errorf("measured every %v, it has %.0f an hour after the change to 3000", step, rate)
		}
	}
}

// TestReport: it has the replicas that are not empty, and counts as free what a deleted log will free.
func TestReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		disk.SetCapacity(20 << 20)
		n := newNode(t, disk, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 3)...)
		check(t, "append", n.append("t", 1, 1, strings.Repeat("x", 600_000)).Err, nil)
		d := n.m.Report(t.Context()).Directories[0]
		if logs := d.Topics[0].Partitions; len(logs) != 1 || logs[0].PartitionIndex != 1 || logs[0].Size/1000 != 600 || logs[0].Written/100 != 100 {
			t.Errorf("the report has %+v", d)
		}
		n.apply(removeTopic(idT))
		for _, wait := range []time.Duration{time.Second, 2 * time.Minute} { // before and after the files go
			time.Sleep(wait)
			if freed := n.m.Report(t.Context()).Directories[0].FreeBytes - d.FreeBytes; freed < 550_000 || freed > 700_000 {
				t.Errorf("after %v, %d bytes more are free", wait, freed)
			}
		}
		check(t, "replicas that the meter remembers", len(n.m.meter.last()), 0)
	})
}

func TestNewReplicasAvoidAFullerDisk(t *testing.T) {
	for free, want := range map[int64][]int32{85: {2, 2}, 60: {0, 4}} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, vfs.NewMem(), nil, dir1, dir2).load()
			defer n.close()
			n.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), Name: "x"})
			synctest.Wait() // for the first measurement
			n.m.dirs[0].space.set(vfs.Usage{Total: 100, Free: free}, 0)
			n.apply(topicRecords("t", idT, 4)...)
			check(t, fmt.Sprintf("replicas with %d %% free", free), []int32{n.m.dirs[0].replicas.Load(), n.m.dirs[1].replicas.Load()}, want)
		})
	}
}

// TestANearlyFullDisk: the broker notices it as it writes, and a replica that leaves it does not wait for file.delete.delay.ms.
func TestANearlyFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const disk = 64 << 20
		mem := vfs.NewMem()
		mem.SetCapacity(disk)
		n := newNode(t, mem, func(o *Options) { o.Broker.ReserveBytes = 0 }).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		used := func() int64 {
			usage, _ := mem.Usage("d1")
			return 100 - 100*usage.Free/disk
		}
		for value := strings.Repeat("x", 256<<10); n.m.Pressure() == 0; {
			check(t, "append", n.append("t", 0, -1, value).Err, nil)
		}
		if n.m.Pressure() != 1 || used() < 85 || used() > 88 {
			t.Errorf("the pressure is %d at %d %%", n.m.Pressure(), used())
		}
		n.m.Report(t.Context())
		n.apply(removeTopic(idT))
		time.Sleep(time.Second)
		if used() > 10 {
			t.Errorf("%d %% are in use a second after the replica left", used())
		}
	})
}
