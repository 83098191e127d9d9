package balance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

var noon = time.Unix(1e9, 0)

// small returns brokers 1 to n with disks of 1,000 GB, and so many partitions of 1 GB for each list of replicas.
func small(n, each int, lists ...[]int32) *Cluster {
	c := &Cluster{Mode: Needed}
	for i := range n {
		c.Brokers = append(c.Brokers, Broker{ID: int32(i + 1), Dirs: []Dir{{Total: 1000 * gb, Free: 1000 * gb}}})
	}
	for i := range each * len(lists) {
		p := Partition{At: partitionAt(i), Size: gb, Leader: lists[i%len(lists)][0]}
		for _, id := range lists[i%len(lists)] {
			p.Replicas = append(p.Replicas, Replica{Broker: id, Size: gb})
			d := &c.Brokers[id-1].Dirs[0]
			d.Free, d.Logs = d.Free-gb, d.Logs+gb
		}
		c.Partitions = append(c.Partitions, p)
	}
	return c
}

func (c *Cluster) each(change func(*Partition)) {
	for i := range c.Partitions {
		change(&c.Partitions[i])
	}
}

func (c *Cluster) fillDisk(id int32, percent int64) {
	c.Brokers[id-1].Dirs[0].Free = (100 - percent) * 10 * gb
}

// begin writes moves into the cluster, as the controller would.
func (c *Cluster) begin(moves []Move) {
	for _, move := range moves {
		p := &c.Partitions[move.Index]
		old := p.Replicas
		p.Replicas = nil
		for _, id := range append(slices.Clone(move.Replicas), move.Removing...) {
			r := Replica{Broker: id, Dir: NoDir, Adding: true, Behind: true}
			if at := slices.IndexFunc(old, func(r Replica) bool { return r.Broker == id }); at >= 0 {
				r = old[at]
			}
			r.Removing = slices.Contains(move.Removing, id)
			p.Replicas = append(p.Replicas, r)
		}
		if move.Kind == Lead {
			p.Leader = move.Replicas[0]
		}
	}
}

// summary counts the moves and waits of a decision by their reasons: "4 drain; wait 1 behind".
func summary(d Decision) string {
	var lines []string
	count := func(what string) {
		n, last := 0, len(lines)-1
		if last >= 0 && strings.HasSuffix(lines[last], " "+what) {
			fmt.Sscan(lines[last], &n)
			lines = lines[:last]
		}
		lines = append(lines, fmt.Sprint(n+1, " ", what))
	}
	for _, m := range d.Moves {
		count([]string{"move ", "lead ", "cancel "}[m.Kind] + m.Why.Reason.String())
	}
	for _, w := range d.Waits {
		count("wait " + w.Why.Reason.String())
	}
	for range d.Filled {
		count("filled")
	}
	return strings.Join(lines, ", ")
}

func TestRules(t *testing.T) {
	pairs := [][]int32{{1, 2}, {2, 3}, {3, 1}}
	drain := func(c *Cluster) { c.Brokers[2].State = Drain }
	fill := func(c *Cluster) { c.Brokers[3].State = Fill }
	hot := func(c *Cluster) { c.each(func(p *Partition) { p.Served = 1e6 }) }
	for _, rule := range []struct {
		name    string
		cluster *Cluster
		change  func(c *Cluster)
		want    string
	}{
		{"an empty broker that is not new stays empty", small(4, 10, pairs...), func(*Cluster) {}, ""},
		{"a new broker takes four replicas at once", small(4, 10, pairs...), fill, "4 move fill"},
		{"small replicas count for less", small(4, 100, pairs...), func(c *Cluster) { fill(c); c.each(func(p *Partition) { p.Size = mb }) }, "32 move fill"},
		{"ten minutes of work at most", small(4, 10, pairs...), func(c *Cluster) { fill(c); c.Brokers[3].Rate = 4 * mb }, "2 move fill"},
		{"mode off fills nothing", small(4, 10, pairs...), func(c *Cluster) { fill(c); c.Mode = Off }, ""},
		{"a new broker with its share is done", small(3, 10, pairs...), func(c *Cluster) { c.Brokers[0].State = Fill }, "1 filled"},
		{"so is one that no move helps", small(4, 1, []int32{1}), fill, "1 filled"},
		{"no series begins while a broker is away", small(5, 10, pairs...), func(c *Cluster) { fill(c); c.Brokers[4].Presence = Away }, "1 wait broker_away"},
		{"it begins when that is gone", small(5, 10, pairs...), func(c *Cluster) { fill(c); c.Brokers[4].Presence = Gone }, "4 move fill"},
		{"a full new broker waits", small(4, 10, pairs...), func(c *Cluster) { fill(c); c.fillDisk(4, 76) }, "1 wait no_room"},
		{"a cordoned one, too", small(4, 10, pairs...), func(c *Cluster) { fill(c); c.Brokers[3].Dirs[0].Cordoned = true }, "1 wait cordoned"},
		{"what a user placed rests", small(4, 2, []int32{1}), func(c *Cluster) {
			fill(c)
			c.ByHand = []kafka.TopicIDPartition{partitionAt(0), partitionAt(1)}
		}, "1 wait reassigned"},

		{"leaders leave a broker that drains first", small(4, 2, pairs...), drain, "2 lead drain, 2 move drain"},
		{"mode off drains", small(4, 2, []int32{1, 3}), func(c *Cluster) { drain(c); c.Mode = Off }, "2 move drain"},
		{"a drain may fill a disk to 90 %", small(3, 2, []int32{1, 3}), func(c *Cluster) { drain(c); c.fillDisk(2, 80) }, "2 move drain"},
		{"but no further", small(3, 1, []int32{1, 3}), func(c *Cluster) { drain(c); c.Mode = Off; c.fillDisk(2, 90) }, "1 wait no_room"},
		{"a dead broker is drained", small(3, 1, []int32{1, 3}), func(c *Cluster) { drain(c); c.Brokers[2].Presence = Gone }, "1 move drain"},
		{"its single replicas are named", small(3, 1, []int32{3}), func(c *Cluster) { drain(c); c.Partitions[0].Leader = -1 }, "1 wait no_leader"},
		{"a replica that stays must be in sync", small(4, 1, []int32{1, 2, 3}), func(c *Cluster) {
			drain(c)
			c.Partitions[0].Replicas[1].Behind = true
		}, "1 wait behind"},
		{"too few brokers", small(3, 1, []int32{1, 2, 3}), drain, "1 wait no_broker"},
		{"a held broker takes nothing", small(3, 1, []int32{1, 3}), func(c *Cluster) { drain(c); c.Brokers[1].State = Hold }, "1 wait no_broker"},
		{"the rate must be twice what is written", small(3, 1, []int32{1, 3}), func(c *Cluster) {
			drain(c)
			c.Brokers[1].Rate, c.Partitions[0].Written = 10*mb, 6*mb
		}, "1 wait too_fast"},
		{"a partition keeps its racks", small(4, 1, []int32{1, 3}), func(c *Cluster) {
			drain(c)
			c.Brokers[2].Rack, c.Brokers[3].Rack, c.Brokers[3].Presence = "b", "b", Gone
		}, "1 wait no_rack"},
		{"unless the whole rack drains", small(3, 1, []int32{1, 3}), func(c *Cluster) { drain(c); c.Brokers[2].Rack = "b" }, "1 move drain"},

		{"a disk at 85 % is left alone", small(3, 200, []int32{1}), func(c *Cluster) { c.fillDisk(1, 85) }, ""},
		{"one above gives", small(3, 200, []int32{1}), func(c *Cluster) { c.fillDisk(1, 86) }, "8 move disk_full"},
		{"above 90 % its leaders go first", small(2, 3, []int32{1, 2}), func(c *Cluster) { c.fillDisk(1, 91) }, "3 lead disk_full, 1 wait moving"},
		{"all disks are full", small(2, 3, []int32{1}), func(c *Cluster) { c.fillDisk(1, 95); c.fillDisk(2, 80) }, "1 wait no_room"},
		{"a disk is full of other data", small(2, 3, []int32{2}), func(c *Cluster) { c.fillDisk(1, 95) }, "1 wait other_data"},
		{"a held broker gives nothing", small(2, 3, []int32{1}), func(c *Cluster) { c.fillDisk(1, 95); c.Brokers[0].State = Hold }, "1 wait held"},

		{"internal topics grow", small(3, 2, []int32{1}), func(c *Cluster) { c.each(func(p *Partition) { p.Factor = 3 }) }, "2 move too_few_replicas"},
		{"as far as there are brokers", small(1, 2, []int32{1}), func(c *Cluster) { c.each(func(p *Partition) { p.Factor = 3 }) }, ""},

		{"hot leaders move", small(2, 10, []int32{1, 2}), hot, "5 lead hot_leader"},
		{"idle ones stay", small(2, 10, []int32{1, 2}), func(*Cluster) {}, ""},
		{"so do all without auto.leader.rebalance.enable", small(2, 10, []int32{1, 2}), func(c *Cluster) { hot(c); c.KeepLeaders = true }, ""},
		{"and those of internal topics", small(2, 10, []int32{1, 2}), func(c *Cluster) { hot(c); c.each(func(p *Partition) { p.Internal = true }) }, ""},

		{"a new controller has not earned a budget", small(4, 10, pairs...), func(c *Cluster) { c.Mode = Even }, "1 wait budget"},
		{"too few partitions are named", small(2, 1, []int32{1}), func(c *Cluster) { c.Mode = Even }, "2 wait coarse"},
		{"mode even repairs racks", small(3, 1, []int32{1, 2}), func(c *Cluster) {
			c.Mode, c.Brokers[2].Rack, c.Partitions[0].Size = Even, "b", mb
		}, "1 move shared_rack, 2 wait coarse"},
	} {
		rule.change(rule.cluster)
		decision := new(Decider).Decide(*rule.cluster, noon)
		if got := summary(decision); got != rule.want {
			t.Errorf("%s: got %q, want %q", rule.name, got, rule.want)
		}
	}
}

func TestEveryReasonHasALabelAndASentence(t *testing.T) {
	for r := Draining; r <= Coarse; r++ {
		if r.String() == "" || (Why{Reason: r}).String() == "" {
			t.Errorf("reason %d has the label %q and the sentence %q", r, r, Why{Reason: r})
		}
	}
}

func TestTwoDeadReplicasAreReplacedInOneMove(t *testing.T) {
	c := small(5, 1, []int32{1, 2, 3})
	for i := 1; i <= 2; i++ {
		c.Brokers[i].State, c.Brokers[i].Presence, c.Partitions[0].Replicas[i].Behind = Drain, Gone, true
	}
	if moves := new(Decider).Decide(*c, noon).Moves; len(moves) != 1 || !slices.Equal(moves[0].Replicas, []int32{1, 4, 5}) {
		t.Errorf("got %+v", moves)
	}
}

func TestADrainWaitsForItsBestTarget(t *testing.T) {
	c := small(4, 20, []int32{1}, []int32{2}, []int32{3})
	c.Brokers[2].State, c.Brokers[3].State = Drain, Fill
	d := new(Decider).Decide(*c, noon)
	if summary(d) != "4 move drain" || d.Left != (Work{16, 16 * gb}) {
		t.Errorf("got %s, and %+v left", summary(d), d.Left)
	}
	for _, move := range append(d.Moves, d.Queued...) {
		if move.Adding[0] != 4 {
			t.Errorf("a replica goes to broker %d, from where it would have to move again", move.Adding[0])
		}
	}
}

func TestOnlyOwnMovesAreTakenBack(t *testing.T) {
	for reason, harm := range map[Reason]func(*Cluster){
		TargetFull: func(c *Cluster) { c.Brokers[1].Dirs[0].Free, c.Mode = 50*gb, Off },
		TargetLost: func(c *Cluster) { c.Brokers[1].Presence = Gone },
	} {
		c, d := small(2, 1, []int32{1}), new(Decider)
		c.Brokers[0].State = Drain
		c.begin(d.Decide(*c, noon).Moves)
		harm(c)
		if got := summary(d.Decide(*c, noon.Add(time.Hour))); got != "1 cancel "+reason.String() {
			t.Errorf("the decider that began the move: %s", got)
		}
		next := new(Decider).Decide(*c, noon)
		if got := summary(next); got != "1 wait "+reason.String() || next.Underway[0].Why.Reason != Draining {
			t.Errorf("the next one: %s, with %+v under way", got, next.Underway)
		}
	}
}

func TestACancelledMoveRestsForADayOrUntilANewDrain(t *testing.T) {
	c, d := small(2, 1, []int32{1}), new(Decider)
	decide := func(after time.Duration, state State, cancels bool, want string) {
		t.Helper()
		if c.Brokers[0].State, c.Cancelled = state, nil; cancels {
			c.Cancelled = []kafka.TopicIDPartition{partitionAt(0)}
		}
		if got := summary(d.Decide(*c, noon.Add(after))); got != want {
			t.Errorf("after %v: got %q, want %q", after, got, want)
		}
	}
	decide(0, Drain, false, "1 move drain")
	decide(time.Minute, Drain, true, "1 wait cancelled")
	decide(23*time.Hour, Drain, false, "1 wait cancelled")
	decide(25*time.Hour, Drain, false, "1 move drain")
	decide(26*time.Hour, Open, true, "")
	decide(27*time.Hour, Drain, false, "1 move drain")
}

func TestAFullDiskGivesUntilItIsBelow75Percent(t *testing.T) {
	c, d := small(3, 200, []int32{1}), new(Decider)
	for _, at := range []struct {
		percent int64
		moves   bool
	}{{80, false}, {86, true}, {80, true}, {74, false}, {80, false}} {
		c.fillDisk(1, at.percent)
		if moves := d.Decide(*c, noon).Moves; len(moves) > 0 != at.moves {
			t.Errorf("at %d %%: %d moves", at.percent, len(moves))
		}
	}
}

func TestALeaderRestsForTenMinutes(t *testing.T) {
	c, d := small(2, 2, []int32{1, 2}, []int32{1}), new(Decider)
	c.Partitions[0].Served, c.Partitions[1].Served = 10*mb, 10*mb
	c.Partitions = c.Partitions[:2]
	c.Partitions = append(c.Partitions, Partition{At: partitionAt(2), Leader: 2, Replicas: []Replica{{Broker: 2}}})
	c.begin(d.Decide(*c, noon).Moves)
	c.Partitions[1].Served, c.Partitions[2].Served = 0, 10*mb
	if got := summary(d.Decide(*c, noon.Add(9*time.Minute))); got != "" || c.Partitions[0].Leader != 2 {
		t.Errorf("after 9 minutes broker %d leads, and: %s", c.Partitions[0].Leader, got)
	}
	if got := summary(d.Decide(*c, noon.Add(11*time.Minute))); got != "1 lead hot_leader" {
		t.Errorf("after 11 minutes: %s", got)
	}
}
