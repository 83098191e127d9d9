package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"
)

// bulkTopic is the topic of the bulk work.
const bulkTopic = "bulk"

// bulkWork is work that takes half of the bandwidth of each volume. Each of its kinds is a method that prepares a topic.
type bulkWork struct {
	*contender
	b              *testing.B
	bytesPerSecond int
	duration       time.Duration // longer than a round with its warm-up
}

// bulkRound starts the work for one round, and returns a function that waits for its end.
type bulkRound func() (wait func())

// bulkPart measures the latency of small writes beside bulk work. Their latency alone is measured first, because work that a broker
// has deferred would raise it later, and so flatter the ratios.
func (r *comparison) bulkPart() part {
	var alone samples
	start := func(b *testing.B, names []string) []*contender {
		who := r.startForSmallWrites(b, names)
		for len(alone) < r.rounds {
			alone = append(alone, r.takeSmallWrites(b, "small writes alone", who[0]))
		}
		r.addSmallWrites("none", alone, 1)
		return who
	}
	return part{"bulk", []string{onDisk}, start, []row{
		r.bulkRow("a bulk producer", bulkWork.producer, &alone),
		r.bulkRow("a replay from disk", bulkWork.replay, &alone),
		r.bulkRow("a replica move", bulkWork.move, &alone),
		r.bulkRow("compaction", bulkWork.compaction, &alone),
	}}
}

// takeSmallWrites also measures single writes to a volume and to the disk below it, to tell their delays from those of the brokers.
func (r *comparison) takeSmallWrites(b *testing.B, name string, c *contender) sample {
	volume := probeWrites(b, c.dirs[0])
	disk := probeWrites(b, os.TempDir())
	s := r.take(b, name, c, generated(smallWrites), r.clusterDuration())
	s[volumeP99], s[diskP99] = volume(), disk()
	fmt.Printf("        p99 of a write: %.1f ms to a volume, %.1f ms to the disk\n", s[volumeP99], s[diskP99])
	return s
}

func (r *report) addSmallWrites(work string, s samples, ratio float64) {
	t := r.table("1 MB/s of small writes beside bulk work", "bulk work", p50, p99, "ratio", volumeP99, diskP99,
		diskWrites, diskReads, "% of all CPUs busy", maintenanceColumn)
	t.add(work, s.median(p50), s.of(p99), ratio, s.of(volumeP99), s.of(diskP99),
		s.median(diskWrites), s.median(diskReads), s.median(brokerBusy), s.maintenance())
}

func (r *comparison) bulkRow(name string, prepare func(bulkWork) bulkRound, alone *samples) row {
	return row{name, func(b *testing.B, name string, who []*contender) {
		c := who[0]
		start := prepare(bulkWork{c, b, r.limits.bytesPerSecond / 2, r.clusterDuration() + 1500*time.Millisecond})
		var beside samples
		for range r.rounds {
			c.flush(b)
			wait := start()
			beside = append(beside, r.takeSmallWrites(b, "beside "+name, c))
			wait()
		}
		ratio := beside.median(p99) / alone.median(p99)
		r.addSmallWrites(name, beside, ratio)
		share := max(beside.median(diskWrites)-alone.median(diskWrites), beside.median(diskReads)) * 1e6 / float64(r.limits.bytesPerSecond)
		measured := fmt.Sprintf("%.2f at %.2f of the volume", ratio, share)
		stalled := alone.median(diskP99) > alone.median(p99)/2
		if stalled {
			measured += "; invalid, because the disk stalled without bulk work"
		}
		r.goal("p99 against p99 alone", name, measured, "≤ 2 at half of the volume", ratio <= 2 && share >= 0.4 && !stalled)
		c.deleteTopic(b, bulkTopic)
		c.awaitDeletion(b, bulkTopic)
	}}
}

// records is the size of a backlog that lasts for the duration.
func (w bulkWork) records() int {
	return int(w.duration.Seconds()*float64(w.bytesPerSecond)) / recordBytes
}

// createBacklog gives each node one partition without followers.
func (w bulkWork) createBacklog(configs map[string]string) {
	w.createTopic(w.b, bulkTopic, topicSpec{partitions: replicas, replicas: 1, configs: configs})
	w.reassign(0)()
	w.writeKeys(w.b, bulkTopic, replicas, rand.Perm(w.records()))
}

// reassign moves each partition to the node whose index is higher than its own by shift.
func (w bulkWork) reassign(shift int32) (wait func()) {
	var request kadm.AlterPartitionAssignmentsReq
	var partitions kadm.TopicsSet
	for p := range int32(replicas) {
		request.Assign(bulkTopic, p, []int32{1 + (p+shift)%replicas})
		partitions.Add(bulkTopic, p)
	}
	w.administer(w.b, func(ctx context.Context, admin *kadm.Client) {
		responses, err := admin.AlterPartitionAssignments(ctx, request)
		check(w.b, cmp.Or(err, responses.Error()))
	})
	return func() {
		w.administer(w.b, func(ctx context.Context, admin *kadm.Client) {
			eventually(w.b, "the reassignment", func() bool {
				moving, err := admin.ListPartitionReassignments(ctx, partitions)
				check(w.b, err)
				return len(moving.Sorted()) == 0
			})
		})
	}
}

func (w bulkWork) startLoad(flags string, bytesPerSecond int) (wait func()) {
	var background errgroup.Group
	background.Go(func() error {
		_, err := w.generate(w.b, fmt.Sprintf("%s -topic %s -rate %d", flags, bulkTopic, bytesPerSecond/recordBytes), w.duration)
		return err
	})
	return func() { check(w.b, background.Wait()) }
}

func (w bulkWork) producer() bulkRound {
	w.createTopic(w.b, bulkTopic, topicSpec{partitions: 6, segmentBytes: 32 << 20})
	return func() func() {
		return w.startLoad("-mode produce -raw -idempotent -batch-bytes 256000", w.bytesPerSecond)
	}
}

func (w bulkWork) replay() bulkRound {
	w.createBacklog(nil)
	return func() func() {
		w.evict(w.b, bulkTopic)
		return w.startLoad("-mode consume -raw -fetch-bytes 1048576", replicas*w.bytesPerSecond)
	}
}

func (w bulkWork) move() bulkRound {
	w.createBacklog(map[string]string{"leader.replication.throttled.replicas": "*", "follower.replication.throttled.replicas": "*"})
	w.setBrokerConfig(w.b, "leader.replication.throttled.rate", w.bytesPerSecond)
	w.setBrokerConfig(w.b, "follower.replication.throttled.rate", w.bytesPerSecond)
	var shift int32
	return func() func() {
		shift++
		return w.reassign(shift)
	}
}

// compaction overwrites some keys of every segment in each round, so that the cleaner rewrites the whole log.
func (w bulkWork) compaction() bulkRound {
	const segments = 12
	w.createBacklog(map[string]string{
		"segment.bytes":             fmt.Sprint(max(1<<20, w.records()*recordBytes/segments)),
		"min.cleanable.dirty.ratio": "0",
	})
	compact := func() (wait func()) {
		w.setTopicConfig(w.b, bulkTopic, "cleanup.policy", "compact")
		return func() {
			for p, dir := range w.dirs {
				eventually(w.b, "compaction", func() bool {
					_, all := compactedTo(dir, bulkTopic, p)
					return all
				})
			}
			w.setTopicConfig(w.b, bulkTopic, "cleanup.policy", "delete")
		}
	}
	compact()() // the first pass spends much of its time reading keys
	// The limit counts each byte twice: when it is read from the page cache, and when it is written.
	w.setBrokerConfig(w.b, "log.cleaner.io.max.bytes.per.second", 2*w.bytesPerSecond)
	return func() func() {
		w.writeKeys(w.b, bulkTopic, replicas, rand.Perm(w.records())[:w.records()/segments+1])
		return compact()
	}
}
