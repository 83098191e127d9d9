package balance

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/admin/moves"
)

// TestThreeToFiveToThree: two brokers are filled and drained under load with acks=all, while the active controller is killed. Nothing is lost,
// no partition falls below min.insync.replicas, and the throttle holds.
func TestThreeToFiveToThree(t *testing.T) {
	t.Parallel()
	const partitions = 30
	bytes, rate, kills := number("BALANCE_MB", 10)*1e6, number("BALANCE_RATE", 2_000_000), int(number("BALANCE_KILLS", 1))
	within := patience + time.Duration(3*bytes/rate)*time.Second
	c := startCluster(t, program(t), 0, fmt.Sprint("balance.bytes.per.second=", rate))
	c.createTopic(partitions, 3)
	l := c.newLoad(partitions)
	l.preload(bytes)
	stop := l.run(100, 10*time.Millisecond)
	begun := time.Now() // the latencies before: the test asks for the status as often as it does while replicas move
	c.awaitStatus("the latencies at rest are sampled", patience, func(*moves.Status) bool { return time.Since(begun) > span() })

	// during kills the controller at even steps of a series, which has so many replicas left.
	during := func(kills int, left func(*moves.Status) int) {
		all := left(c.awaitStatus("replicas move", patience, func(s *moves.Status) bool { return len(s.Moving) > 0 }))
		l.phase.Store(moving)
		for i := range kills {
			s := c.awaitStatus("the series advances", within, func(s *moves.Status) bool { return left(s) <= all*(kills-i)/kills })
			t.Logf("%d replicas are moving, %d are planned", len(s.Moving), s.Planned)
			l.phase.Store(failing)
			c.killController()
			l.phase.Store(moving)
		}
	}
	onNew := func(s *moves.Status) int { return broker(s, 4).Replicas + broker(s, 5).Replicas }

	l.phase.Store(resting)
	measured := l.measureIntake(4, 5)
	c.add(4, 5)
	during((kills+1)/2, func(s *moves.Status) int { return partitions*3*2/5 - onNew(s) })
	// One of the two brokers is full before the other.
	c.awaitStatus("the last moves have begun", within, func(s *moves.Status) bool { return onNew(s) > partitions })
	c.judge(measured(), rate)
	s := c.awaitStatus("five brokers are even", within, func(s *moves.Status) bool {
		return len(s.Brokers) == 5 && broker(s, 4).Setting+broker(s, 5).Setting == "" && len(s.Moving) == 0
	})
	for _, b := range s.Brokers {
		if b.Replicas < 17 || b.Replicas > 19 {
			t.Errorf("broker %d has %d of 90 replicas", b.ID, b.Replicas)
		}
	}

	c.set(4, "drain")
	c.set(5, "drain")
	during(kills/2, onNew)
	c.awaitStatus("two brokers are empty", within, func(s *moves.Status) bool { return onNew(s) == 0 })
	l.phase.Store(resting)
	c.nodes[4].Stop(t, patience)
	c.nodes[5].Stop(t, patience)
	stop()

	l.check()
	node.Verify(t, c.binary, c.nodes[1].addr)
	if least := c.leastISR(); least < 2 {
		t.Errorf("a partition had only %d replicas in sync", least)
	}
	t.Logf("p99 of %d writes: %v before, %v while replicas moved, %v with the %d failures of the controller",
		len(l.latencies[before])+len(l.latencies[moving])+len(l.latencies[failing]), l.p99(before), l.p99(moving), l.p99(moving, failing), kills)
	if quiet() && l.p99(moving) > l.p99(before)*3/2 {
		t.Error("that is more than 1.5 times as much")
	}
}

// TestAFourthNodeIsFilled: with nothing typed, within six minutes, at the rate.
func TestAFourthNodeIsFilled(t *testing.T) {
	t.Parallel()
	const partitions = 48
	bytes, rate := number("BALANCE_MB", 12)*1e6, number("BALANCE_RATE", 3_000_000)
	c := startCluster(t, program(t), 0, fmt.Sprint("balance.bytes.per.second=", rate))
	c.createTopic(partitions, 3)
	l := c.newLoad(partitions)
	l.preload(bytes)

	l.phase.Store(moving)
	measured, begun := l.measureIntake(4), time.Now()
	c.add(4)
	s := c.awaitStatus("four brokers are even", 6*time.Minute, func(s *moves.Status) bool {
		return broker(s, 4).Replicas > 0 && broker(s, 4).Setting == "" && len(s.Moving) == 0
	})
	t.Logf("%d MB with three replicas are even after %v", bytes/1e6, time.Since(begun).Round(100*time.Millisecond))
	c.judge(measured(), rate)
	for _, b := range s.Brokers {
		if math.Abs(float64(b.Replicas)/(partitions*3/4)-1) > 0.05 {
			t.Errorf("broker %d has %d replicas of %d", b.ID, b.Replicas, partitions*3)
		}
	}
	if bytes < 1e9 {
		l.check()
	}
}

// TestAFullDiskIsRelieved: another program fills the disk of a node to 90 %, and writes continue. The disk is below 75 % before it is full.
func TestAFullDiskIsRelieved(t *testing.T) {
	t.Parallel()
	const partitions, disk = 24, 128 << 20
	c := startCluster(t, program(t), disk)
	c.createTopic(partitions, 2)
	l := c.newLoad(partitions)
	l.preload(60e6)
	stop := l.run(2000, 20*time.Millisecond) // fills the rest of the disk in three minutes

	used := func() float64 {
		var st syscall.Statfs_t
		c.must(syscall.Statfs(c.nodes[1].dir, &st))
		return 1 - float64(st.Bavail)/float64(st.Blocks)
	}
	c.must(os.WriteFile(filepath.Join(c.nodes[1].dir, "other"), make([]byte, int((0.9-used())*disk)), 0o644))
	begun, most := time.Now(), used()
	c.await("the disk is below 75 %", 5*time.Minute, func(context.Context) bool {
		most = max(most, used())
		return used() < 0.75
	})
	s := c.awaitStatus("nothing moves", patience, func(s *moves.Status) bool { return len(s.Moving) == 0 })
	t.Logf("the disk was at most %.1f %% full, and at %.1f %% after %v", 100*most, 100*used(), time.Since(begun).Round(100*time.Millisecond))
	if most > 0.98 || broker(s, 1).Replicas == 0 {
		t.Errorf("the disk has filled up, or has lost more replicas than it had to: %+v", s.Brokers)
	}
	stop()
	l.check()
}
