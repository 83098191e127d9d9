package replicas

import (
	"errors"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// script plays a history of the quiet partition 0. a, b and c are its replicas in the order of the assignment, and a leads at first.
type script struct {
	*world
	a, b, c *node
}

func (s *script) wait(d time.Duration) { s.run(s.now + d) }

// until waits for a step of the history.
func (s *script) until(what string, done func() bool) {
	for limit := s.now + time.Minute; !done() && s.failure == nil; s.wait(10 * time.Millisecond) {
		if s.now > limit {
			s.fail("the history does not reach %s; the partition is %s", what, s.describe(0))
		}
	}
}

func (s *script) write(n *node, records int) {
	for range records {
		s.writeOne(n)
		s.wait(100 * time.Millisecond)
	}
}

// cut keeps followers from fetching from a leader.
func (s *script) cut(leader *node, followers ...*node) {
	for _, n := range followers {
		s.disconnected[[2]int32{n.id, leader.id}] = true
	}
	s.wait(100 * time.Millisecond)
}

// crash kills brokers, with a pause after each.
func (s *script) crash(pause time.Duration, nodes ...*node) {
	for _, n := range nodes {
		n.keepDown(forever)
		s.wait(pause)
	}
}

// powerFails kills brokers together with the controller, so that they stay in the ISR.
func (s *script) powerFails(nodes ...*node) {
	s.head.stop(controllerDown, 3*time.Second)
	s.crash(0, nodes...)
	s.wait(2 * time.Second)
}

// start starts brokers, and waits for a while.
func (s *script) start(pause time.Duration, nodes ...*node) {
	for _, n := range nodes {
		n.repair()
	}
	s.wait(pause)
}

// leaveTail has b lead, and append the first record of its epoch, which no follower gets.
func (s *script) leaveTail() {
	s.crash(3*time.Second, s.a)
	s.cut(s.b, s.c)
	s.write(s.b, 1)
}

// figure8 commits a record of a under c, while the deposed b has another one at that offset, in a later epoch. Then all are down.
func (s *script) figure8() {
	s.cut(s.a, s.b)
	s.cut(s.b, s.c)
	s.write(s.a, 1)
	s.crash(3*time.Second, s.a)
	s.write(s.b, 1)
	s.b.keepDown(forever)
	s.reconnectAll()
	s.wait(3 * time.Second)
	s.start(0, s.a)
	s.until("the commit", func() bool { return s.ledger.read[0] >= 2 })
	s.wait(100 * time.Millisecond)
	s.crash(0, s.c, s.a)
	s.wait(5 * time.Second)
}

// history ends with a leader that has all committed records, unless it says that the partition waits.
type history struct {
	name       string
	minISR     int
	withoutELR bool
	// restores is true if a disk is restored, so that 0.10.0 loses records.
	restores bool
	// waits holds by default, and waryWaits with unclean.shutdown.trust.enable=false.
	waits, waryWaits bool
	play             func(s *script)
}

var histories = []history{
	{name: "a deposed leader has a tail, and all return", minISR: 1, waryWaits: true, play: func(s *script) {
		s.leaveTail()
		s.crash(500*time.Millisecond, s.b, s.c)
		s.wait(5 * time.Second)
		s.reconnectAll()
		s.start(5*time.Second, s.b, s.c)
		s.start(0, s.a)
	}},
	{name: "a deposed leader has a tail, and returns last", minISR: 1, waryWaits: true, play: func(s *script) {
		s.leaveTail()
		s.crash(500*time.Millisecond, s.b, s.c)
		s.wait(5 * time.Second)
		s.reconnectAll()
		s.start(5*time.Second, s.a, s.c)
		s.start(0, s.b)
	}},
	{name: "a deposed leader has a tail, and another broker never returns", minISR: 2, waryWaits: true, play: func(s *script) {
		s.leaveTail()
		s.crash(3*time.Second, s.b)
		s.reconnectAll()
		s.start(5*time.Second, s.a)
		s.crash(0, s.a, s.c)
		s.wait(5 * time.Second)
		s.start(0, s.b, s.c)
	}},
	{name: "without ELR, the leader never returns", minISR: 1, withoutELR: true, play: func(s *script) {
		s.powerFails(s.nodes...)
		s.start(0, s.b, s.c)
	}},
	{name: "without ELR, a follower never returns", minISR: 2, withoutELR: true, play: func(s *script) {
		s.powerFails(s.nodes...)
		s.start(0, s.a, s.b)
	}},
	{name: "without ELR, all return", minISR: 2, withoutELR: true, play: func(s *script) {
		s.powerFails(s.nodes...)
		s.start(0, s.nodes...)
	}},
	{name: "a lone survivor crashes", minISR: 1, waits: true, waryWaits: true, play: func(s *script) {
		s.crash(3*time.Second, s.a, s.b)
		s.write(s.c, 1)
		s.crash(3*time.Second, s.c)
		s.start(0, s.c)
	}},
	{name: "figure 8", minISR: 2, play: func(s *script) {
		s.figure8()
		s.start(10*time.Second, s.b, s.c)
		s.start(0, s.a)
	}},
	{name: "figure 8, and the deposed leader runs 0.10.0", minISR: 2, play: func(s *script) {
		s.b.lastRelease = true
		s.figure8()
		s.start(10*time.Second, s.b, s.c)
		s.start(0, s.a)
	}},
	{name: "the only witness runs 0.10.0", minISR: 1, waryWaits: true, play: func(s *script) {
		s.b.lastRelease = true
		s.crash(500*time.Millisecond, s.a, s.b, s.c)
		s.wait(5 * time.Second)
		s.start(0, s.b, s.c)
	}},
	{name: "the longest log stays fenced", minISR: 2, play: func(s *script) {
		s.cut(s.a, s.b, s.c)
		s.write(s.a, 1)
		s.powerFails(s.nodes...)
		s.reconnectAll()
		s.a.wantsFence = true
		s.start(0, s.nodes...)
	}},
	{name: "the winner dies at once", minISR: 1, waryWaits: true, play: func(s *script) {
		s.powerFails(s.nodes...)
		s.start(0, s.nodes...)
		leads := func() bool {
			id := s.head.partition(0).Leader
			return id > 0 && s.nodes[id-1].epoch >= 0 && !s.head.image.Broker(id).Fenced
		}
		s.until("a leader", leads)
		if s.failure == nil {
			s.crash(0, s.nodes[s.head.partition(0).Leader-1])
		}
	}},
	{name: "the only eligible log has a bad batch", minISR: 1, play: func(s *script) {
		s.write(s.a, 5)
		s.wait(70 * time.Second) // a checkpoint puts the batch out of the reach of recovery
		s.crash(500*time.Millisecond, s.nodes...)
		s.wait(5 * time.Second)
		last := s.nodes[s.head.partition(0).ELR[0]-1]
		f, err := last.disk.OpenFile(logDir+"/t-0/00000000000000000000.log", os.O_RDWR, 0)
		if err == nil {
			_, err = f.WriteAt([]byte("@"), 70)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			s.fail("the log cannot be damaged: %v", err)
		}
		s.start(time.Second, last)
		if _, err := last.whole(0, everything); err == nil {
			s.fail("a read does not find the bad batch")
		}
		s.start(0, s.nodes...)
		clear(s.ledger.known[0]) // the leader refuses to serve them
	}},
	{name: "a deposed leader has a tail behind deleted records", minISR: 1, waryWaits: true, play: func(s *script) {
		s.cut(s.a, s.b, s.c)
		s.write(s.a, 5)
		s.crash(3*time.Second, s.a)
		s.reconnectAll()
		s.write(s.b, 2)
		s.wait(time.Second)
		s.ledger.deletions.requested[0] = 3
		s.requestDeletion(0, 3, 0)
		s.wait(10 * time.Second)
		s.crash(3*time.Second, s.c, s.b)
		s.start(10*time.Second, s.a, s.b)
		if end := s.b.logEnd(0); end != 3 {
			s.fail("the log ends at offset %d, so the tail has returned", end)
		}
	}},
	{name: "a restored broker returns first", minISR: 2, restores: true, play: func(s *script) {
		snapshot := s.a.disk.CrashClone(vfs.CrashOptions{All: true})
		s.write(s.a, 1)
		s.powerFails(s.nodes...)
		s.a.disk = snapshot
		s.start(15*time.Second, s.a)
		s.write(s.a, 1)
		s.start(0, s.b)
	}},
}

// run plays a history, and reports whether the partition has a leader at its end. The error is a lost record or another violation.
func (h history) run(o Options, wary bool) (leads bool, err error) {
	o.Brokers, o.RecordsOnly = 3, true
	s := &script{world: newWorld(new(timeline), 1, o)}
	s.mix = &mix{factor: 3, minISR: h.minISR, withoutELR: h.withoutELR, calm: 1, wary: wary}
	_, err = s.outcome(1, func() {
		s.boot()
		s.run(time.Second)
		s.head.createTopic()
		s.await(s.converged)
		s.consume(0)
		ids := s.head.partition(0).Replicas
		s.a, s.b, s.c = s.nodes[ids[0]-1], s.nodes[ids[1]-1], s.nodes[ids[2]-1]
		s.write(s.a, 1)
		s.wait(time.Second)
		h.play(s)
		known := maps.Clone(s.ledger.known[0])
		s.wait(witnessBound)
		id := s.head.partition(0).Leader
		if leads = id > 0 && s.nodes[id-1].m != nil; !leads || len(known) == 0 {
			return
		}
		has := s.nodes[id-1].records(0)
		for _, offset := range slices.Sorted(maps.Keys(known)) {
			if has[offset] != known[offset] && offset >= s.ledger.deletions.requested[0] {
				s.fail("the leader has %q at offset %d, and clients saw %q", has[offset], offset, known[offset])
			}
		}
	})
	return leads, err
}

// The brokers of 0.10.0 get a leader in each of these histories, and lose a record only if a disk is restored.
func TestHistoriesOfCrashes(t *testing.T) {
	for _, h := range histories {
		t.Run(h.name, func(t *testing.T) {
			for wary, waits := range map[bool]bool{false: h.waits, true: h.waryWaits} {
				if leads, err := h.run(Options{}, wary); err != nil || leads == waits {
					t.Errorf("with unclean.shutdown.trust.enable=%t, the partition has a leader: %t; %v", !wary, leads, err)
				}
			}
			if h.restores {
				if _, err := h.run(Options{LastRelease: true}, false); err == nil {
					t.Error("nothing is lost without a comparison, so the history shows nothing")
				}
			}
		})
	}
}
