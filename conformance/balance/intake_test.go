package balance

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/moves"
)

// intake is how much the logs of some brokers grow while they are filled, by their own DescribeLogDirs.
type intake struct {
	bytes int64
	// receiving is the time, once for each of the brokers. The rate also limits each leader that sends, so fed counts a broker only while
	// there is a leader for it: a node that was killed leads nothing, and one leader may then feed two brokers.
	receiving, fed time.Duration
}

func (a intake) plus(b intake) intake {
	return intake{a.bytes + b.bytes, a.receiving + b.receiving, a.fed + b.fed}
}

// replica is a partition on a broker.
type replica struct{ broker, partition int32 }

// measureIntake samples until the function that it returns is called. It counts the time in which the load's phase is moving, from the first
// sample with copied bytes to the last one before the brokers have all: the first pieces come at once, and the end lies between two samples.
func (l *load) measureIntake(ids ...int32) (stop func() intake) {
	ctx, cancel := context.WithCancel(l.c.t.Context())
	var sum intake
	var running sync.WaitGroup
	running.Go(func() {
		var previous map[replica]int64
		var previousAt time.Time
		var held, idle intake // the newest interval with growth, and those without growth since
		for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
			asked := time.Now()
			sizes, now := l.c.sizesOn(ctx, ids), time.Now()
			senders := l.c.senders(ctx)
			late := now.Sub(asked) > 250*time.Millisecond // the sizes may be from long before now
			if len(sizes) == 0 || late || l.phase.Load() != moving {
				previous, idle = nil, intake{}
				continue
			}
			took := now.Sub(previousAt)
			step := intake{receiving: took * time.Duration(len(ids)), fed: took * time.Duration(min(len(ids), max(senders, 1)))}
			for r, size := range sizes {
				step.bytes += max(size-previous[r], 0)
			}
			switch {
			case previous == nil:
			case step.bytes < 50_000: // what the load writes
				idle = idle.plus(step)
			default:
				sum, held, idle = sum.plus(held).plus(idle), step, intake{}
			}
			previous, previousAt = sizes, now
		}
	})
	l.c.t.Cleanup(func() { cancel(); running.Wait() })
	return func() intake {
		cancel()
		running.Wait()
		return sum
	}
}

// sizesOn returns the sizes of the logs of some brokers that are not empty; none while a broker does not answer.
func (c *cluster) sizesOn(ctx context.Context, ids []int32) map[replica]int64 {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	sizes := make(map[replica]int64)
	dirs, _ := moves.Loads(ctx, c.client)
	for _, d := range dirs {
		for _, r := range d.Replicas {
			if slices.Contains(ids, d.Broker) && r.Size > 0 {
				sizes[replica{d.Broker, r.Partition}] = r.Size
			}
		}
	}
	return sizes
}

// senders counts the brokers that lead a partition with a replica that is not in sync.
func (c *cluster) senders(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	leaders := make(map[int32]bool)
	topics, _ := kadm.NewClient(c.client).ListTopics(ctx, topic)
	for _, p := range topics[topic].Partitions {
		if len(p.ISR) < len(p.Replicas) {
			leaders[p.Leader] = true
		}
	}
	return len(leaders)
}

// judge holds the intake against the rate. A busy machine may be slower. Each sender may be ahead by a piece, a tenth of a second.
func (c *cluster) judge(in intake, rate int64) {
	c.t.Helper()
	if in.fed == 0 && !quiet() {
		return // all moves began at once
	}
	bytes, most, possible := float64(in.bytes), float64(rate)*in.receiving.Seconds(), float64(rate)*in.fed.Seconds()
	c.t.Logf("%.1f MB came in: %.0f %% of the rate of the receivers, and %.0f %% of what the senders' rate leaves of that", bytes/1e6, 100*bytes/most, 100*bytes/possible)
	slack := float64(rate)
	if quiet() {
		slack = 0
	}
	if bytes > 1.1*most+slack || quiet() && (in.fed == 0 || bytes < 0.9*possible) {
		c.t.Error("that is not within 10 % of the rate")
	}
}
