//go:build unix

package balance

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// BenchmarkDecide measures one decision for 50,000 partitions.
func BenchmarkDecide(b *testing.B) {
	for _, kind := range []struct {
		name string
		layout
		change func(*Cluster)
	}{
		{"quiet-200", layout{200, 200, 4, 50_000, true}, func(*Cluster) {}},
		{"fill-3-4", layout{3, 4, 1, 50_000, true}, func(*Cluster) {}},
		{"fill-190-200", layout{190, 200, 4, 50_000, true}, func(*Cluster) {}},
		{"drain-4-3", layout{4, 4, 1, 50_000, true}, func(c *Cluster) { c.Brokers[0].State = Drain }},
		{"drain-200-199", layout{200, 200, 4, 50_000, true}, func(c *Cluster) { c.Brokers[0].State = Drain }},
		{"even-all-blocked", layout{150, 200, 4, 50_000, true}, func(c *Cluster) {
			c.Mode = Even
			for i := range c.Brokers {
				c.Brokers[i].State, c.Brokers[i].Rate = Open, 1
			}
		}},
	} {
		b.Run(kind.name, func(b *testing.B) {
			c := kind.cluster(1)
			kind.change(&c)
			began := testrun.CPU()
			for b.Loop() {
				new(Decider).Decide(c, noon)
			}
			b.ReportMetric((testrun.CPU()-began).Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}
