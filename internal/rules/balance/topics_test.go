package balance

import (
	"math"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

// withTopics divides the partitions into topics of one length. They are idle, and their sizes differ from topic to topic.
func (l layout) withTopics(length int) Cluster {
	c := l.cluster(1)
	for i := range c.Partitions {
		p, topic := &c.Partitions[i], i/length
		p.At.TopicID = kafka.TopicID{byte(topic), byte(topic >> 8)}
		p.Size, p.Written, p.Served = int64(topic%3)*gb, 0, 0
	}
	return c
}

// finish carries moves out at once.
func (c *Cluster) finish(moves []Move) {
	for _, move := range moves {
		p := &c.Partitions[move.Index]
		p.Leader, p.Replicas = move.Replicas[0], nil
		for _, id := range move.Replicas {
			p.Replicas = append(p.Replicas, Replica{Broker: id, Size: p.Size})
		}
	}
}

// decideAll carries out decisions until one changes nothing.
func (c *Cluster) decideAll(t *testing.T, decider func() *Decider) {
	for range 1000 {
		d := decider().Decide(*c, noon)
		if len(d.Moves)+len(d.Filled) == 0 {
			return
		}
		c.finish(d.Moves)
		for _, id := range d.Filled {
			c.Brokers[id-1].State = Open
		}
	}
	t.Fatal("the moves do not end")
}

func leadersOf(c *Cluster, partitions []Partition) []int {
	leads := make([]int, len(c.Brokers))
	for _, p := range partitions {
		leads[p.Leader-1]++
	}
	return leads
}

func TestNewBrokersLeadTheirShareOfEachTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, fill := range map[string]func(*Cluster){
		"a plan": func(c *Cluster) { c.finish(Plan(*c).Moves) },
		"one controller": func(c *Cluster) {
			d := new(Decider)
			c.decideAll(t, func() *Decider { return d })
		},
		"a new controller for each decision": func(c *Cluster) { c.decideAll(t, func() *Decider { return new(Decider) }) },
	} {
		for _, row := range []struct {
			layout
			length int
			off    float64 // partitions by which a broker may miss its share of a topic
		}{
			{layout{old: 3, brokers: 4, racks: 1, partitions: 240}, 12, 1},
			{layout{old: 6, brokers: 9, racks: 3, partitions: 216}, 36, 1},
			{layout{old: 10, brokers: 30, racks: 3, partitions: 300}, 100, 2},
			{layout{old: 10, brokers: 100, racks: 3, partitions: 300}, 300, 2},
		} {
			c := row.withTopics(row.length)
			fill(&c)
			share := float64(row.length) / float64(row.brokers)
			for topic := range slices.Chunk(c.Partitions, row.length) {
				leads := leadersOf(&c, topic)
				if slices.ContainsFunc(leads, func(n int) bool { return math.Abs(float64(n)-share) > row.off }) {
					t.Errorf("%s, %s: of one topic the brokers lead %v", name, row.layout, leads)
				}
			}
		}
	}
}

func TestANewBrokerKeepsItsStateUntilItHasItsLeaders(t *testing.T) {
	c := small(2, 3*leadersAtOnce, []int32{1, 2})
	c.each(func(p *Partition) { p.At.TopicID = kafka.TopicID{} })
	c.Brokers = []Broker{{ID: 1}, {ID: 2, State: Fill}}
	kept := *c
	kept.KeepLeaders = true
	if got := summary(new(Decider).Decide(kept, noon)); got != "1 filled" {
		t.Errorf("without auto.leader.rebalance.enable: %s", got)
	}
	for _, want := range []string{"1000 lead topic_leaders", "500 lead topic_leaders, 1 filled"} {
		d := new(Decider).Decide(*c, noon)
		if got := summary(d); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		c.finish(d.Moves)
	}
}

func TestTopicsDoNotMakeAFillCopyMore(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, length := range []int{1, 6, 100} {
		c := layout{old: 10, brokers: 12, racks: 3, partitions: 1200, skewed: true}.cluster(1)
		for i := range c.Partitions {
			c.Partitions[i].At.TopicID = kafka.TopicID{byte(i / length), byte(i / length >> 8)}
		}
		p := Plan(c)
		u := p.Shares[11].After
		if ratio := float64(p.Work.Bytes) / float64(p.MinBytes); ratio > 1.3 || min(u.Replicas, u.Bytes, u.Written, u.Led) < 0.9499 {
			t.Errorf("topics of %d: %.2f times the least bytes, and the new broker ends with %+v", length, ratio, u)
		}
	}
}

func TestLeadersThatWillGoBackAreNotCountedForTheirStandIn(t *testing.T) {
	for name, presence := range map[string]Presence{"away": Away, "catching up": Up} {
		c := small(3, 30, []int32{1, 2, 3})
		c.Brokers = []Broker{{ID: 1, Presence: presence}, {ID: 2}, {ID: 3, State: Fill}}
		for i := range c.Partitions {
			p := &c.Partitions[i]
			p.At.TopicID, p.Replicas[0].Behind = kafka.TopicID{}, true
			p.Replicas = slices.Concat(p.Replicas[i%3:], p.Replicas[:i%3])
			p.Leader = max(p.Replicas[0].Broker, 2)
		}
		if got := summary(new(Decider).Decide(*c, noon)); got != "1 filled" {
			t.Errorf("each broker is first in 10 partitions, and broker 1 is %s: %s", name, got)
		}
	}
}

func TestAPlanHasTheLeadersThatANewBrokerStillLacks(t *testing.T) {
	c := small(2, 10, []int32{1, 2})
	c.each(func(p *Partition) { p.At.TopicID, p.Served = kafka.TopicID{}, 0 })
	c.Brokers = []Broker{{ID: 1}, {ID: 2, State: Fill}}
	if planned, decided := len(Plan(*c).Moves), len(new(Decider).Decide(*c, noon).Moves); planned != 5 || decided != 5 {
		t.Errorf("the plan has %d moves and the decision %d, want 5", planned, decided)
	}
}
