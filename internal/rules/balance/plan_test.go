package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

// full makes the tests run at the sizes that docs/operate/balancing.md names.
func full() bool { return os.Getenv("MILLRACE_BALANCE_FULL") != "" }

const (
	mb = 1_000_000
	gb = 1000 * mb
)

// layout is a cluster as Kafka's placement leaves it on its first brokers, with further brokers that are empty.
type layout struct {
	old, brokers, racks, partitions int
	skewed                          bool
}

func (l layout) String() string {
	return fmt.Sprintf("%d→%d brokers, %d racks, %d partitions, skewed %t", l.old, l.brokers, l.racks, l.partitions, l.skewed)
}

func (l layout) cluster(seed uint64) Cluster {
	rng := rand.New(rand.NewPCG(seed, 1))
	c := Cluster{Mode: Needed}
	for i := range l.brokers {
		c.Brokers = append(c.Brokers, Broker{ID: int32(i + 1), Rack: fmt.Sprint("rack", i%l.racks)})
		if i >= l.old {
			c.Brokers[i].State = Fill
		}
	}
	for i := range l.partitions {
		p := Partition{At: kafka.TopicIDPartition{Partition: int32(i)}, Size: gb, Written: 100e3}
		if l.skewed {
			scale := math.Exp(rng.NormFloat64())
			p.Size, p.Written = int64(gb*scale), 100e3*scale*math.Exp(rng.NormFloat64()/2)
		}
		p.Served = 3 * p.Written
		for _, id := range spreadOver(rng, c.Brokers[:l.old], 3) {
			p.Replicas = append(p.Replicas, Replica{Broker: id, Size: p.Size})
		}
		p.Leader = p.Replicas[0].Broker
		c.Partitions = append(c.Partitions, p)
	}
	return c
}

// spreadOver picks brokers at random, in as many racks as it can.
func spreadOver(rng *rand.Rand, brokers []Broker, n int) (ids []int32) {
	used, racks := make(map[int32]bool), make(map[string]bool)
	for tries := 0; len(ids) < min(n, len(brokers)); tries++ {
		if b := brokers[rng.IntN(len(brokers))]; !used[b.ID] && (!racks[b.Rack] || tries > 40) {
			ids, used[b.ID], racks[b.Rack] = append(ids, b.ID), true, true
		}
	}
	return ids
}

// extremes returns the least and the most that a broker which stays has of any resource after a plan, and the most that one leads.
func extremes(c Cluster, p Proposal) (least, greatest, led float64) {
	least = math.Inf(1)
	for i, s := range p.Shares {
		if u := s.After; c.Brokers[i].State != Drain {
			least, greatest, led = min(least, u.Replicas, u.Bytes, u.Written), max(greatest, u.Replicas, u.Bytes, u.Written), max(led, u.Led)
		}
	}
	return least, greatest, led
}

func TestPlansEndEvenWithFewBytes(t *testing.T) {
	testrun.NeedsWhole(t)
	layouts := []layout{{old: 3, brokers: 4, racks: 1, partitions: 300}, {old: 3, brokers: 5, racks: 3, partitions: 300},
		{old: 10, brokers: 12, racks: 3, partitions: 5000}}
	if full() {
		layouts = append(layouts, layout{old: 45, brokers: 50, racks: 4, partitions: 10_000}, layout{old: 3, brokers: 4, racks: 1, partitions: 50_000},
			layout{old: 190, brokers: 200, racks: 3, partitions: 50_000}, layout{old: 190, brokers: 200, racks: 4, partitions: 50_000},
			layout{old: 100, brokers: 200, racks: 4, partitions: 50_000})
	}
	for _, l := range layouts {
		for _, l.skewed = range []bool{false, true} {
			for _, mode := range []Mode{Needed, Even} {
				c := l.cluster(1)
				c.Mode = mode
				began := time.Now()
				p := Plan(c)
				least, greatest, led := extremes(c, p)
				ratio := float64(p.Work.Bytes) / float64(p.MinBytes)
				t.Logf("%s, %s: %.2f to %.2f, led %.2f; %d replicas, %.2f times the least bytes, %v a move", l, mode, least, greatest, led,
					p.Work.Replicas, ratio, time.Since(began)/time.Duration(len(p.Moves)))
				if ratio > 1.3 || led > 1.0501 || mode == Even && (least < 0.9499 || greatest > 1.0501) {
					t.Errorf("%s, %s: that is too uneven, or too many bytes", l, mode)
				}
				for _, s := range p.Shares[l.old:] {
					if u := s.After; min(u.Replicas, u.Bytes, u.Written) < 0.9499 || max(u.Replicas, u.Bytes, u.Written) > 1.0501 {
						t.Errorf("%s, %s: the new broker %d ends with %+v", l, mode, s.Broker, u)
					}
				}
			}
		}
	}
}

func TestADrainMovesNothingButTheBrokersOwnReplicas(t *testing.T) {
	l := layout{old: 12, brokers: 12, racks: 3, partitions: 2000, skewed: true}
	if full() {
		l = layout{old: 50, brokers: 50, racks: 4, partitions: 10_000, skewed: true}
	}
	c := l.cluster(1)
	c.Mode, c.Brokers[0].State = Off, Drain
	_, before, _ := extremes(c, Plan(l.cluster(1)))
	p := Plan(c)
	_, limit, _ := extremes(c, p)
	t.Logf("%s: the fullest had %.2f and has %.2f; %.2f times the least bytes", l, before, limit, float64(p.Work.Bytes)/float64(p.MinBytes))
	if p.Shares[0].After.Replicas != 0 || limit > before || math.Abs(float64(p.Work.Bytes)/float64(p.MinBytes)-1) > 1e-6 {
		t.Errorf("the broker keeps %+v, or the others are less even than before", p.Shares[0].After)
	}
}

func TestFairShares(t *testing.T) {
	for _, tc := range []struct {
		name   string
		racks  string
		disks  []int64
		factor int
		want   string // percent
	}{
		{"follow the disks", "aaaa", []int64{1, 1, 1, 2}, 2, "[20 20 20 40]"},
		{"are at most one replica of each partition", "aaaa", []int64{1, 1, 1, 9}, 2, "[17 17 17 50]"},
		{"give the only broker of a rack a third", "aabbc", []int64{1, 1, 1, 1, 1}, 3, "[17 17 17 17 33]"},
		{"give one of two racks at most two thirds", "aaaab", []int64{1, 1, 1, 1, 1}, 3, "[17 17 17 17 33]"},
		{"leave the rest to the other racks", "aaaabcd", []int64{1, 1, 1, 1, 1, 1, 1}, 3, "[8 8 8 8 22 22 22]"},
		{"take the mean for a disk of unknown size", "aaa", []int64{1, 3, 0}, 1, "[17 50 33]"},
	} {
		c := small(len(tc.disks), 1, []int32{1, 2, 3}[:tc.factor])
		for i := range c.Brokers {
			c.Brokers[i].Rack, c.Brokers[i].Dirs[0].Total = tc.racks[i:i+1], tc.disks[i]*gb
		}
		var got []int
		for _, b := range newModel(c, 0).brokers {
			got = append(got, percent(b.fair[replicas]))
		}
		if fmt.Sprint(got) != tc.want {
			t.Errorf("fair shares %s: got %v, want %s", tc.name, got, tc.want)
		}
	}
}

func TestAPlanNamesThePartitionThatIsTooLarge(t *testing.T) {
	c := small(3, 10, []int32{1}, []int32{2}, []int32{3})
	c.Mode, c.Partitions[7].Size = Even, 100*gb
	if p := Plan(*c); len(p.Large) != 1 || p.Large[0] != 7 {
		t.Errorf("got %v", p.Large)
	}
}

func TestEqualTopicsAllGiveToANewBroker(t *testing.T) {
	c := layout{old: 3, brokers: 4, racks: 1, partitions: 400}.cluster(1)
	var of [4]int // topics of 100 partitions
	for _, move := range Plan(c).Moves {
		of[move.Index/100] += len(move.Adding)
	}
	if min(of[0], of[1], of[2], of[3]) < 60 {
		t.Errorf("the new broker gets %v replicas of the topics", of)
	}
}

func TestCheckDrain(t *testing.T) {
	c := small(3, 200, []int32{1, 2, 3}, []int32{1, 2})
	want := "broker 3 cannot be drained: 200 of its partitions have up to 3 replicas, and the brokers that would remain are 2"
	if err := CheckDrain(*c, 3); err == nil || err.Error() != want {
		t.Errorf("got %v", err)
	}
	c = small(2, 200, []int32{1})
	if err := CheckDrain(*c, 1); err != nil {
		t.Error(err)
	}
	c.fillDisk(2, 80)
	want = "broker 1 cannot be drained: 200.0 GB would have to move, and the other brokers have space for 100.0 GB below 90 %"
	if err := CheckDrain(*c, 1); err == nil || err.Error() != want || c.Brokers[0].State != Open {
		t.Errorf("got %v", err)
	}
}
