package sizing

import (
	"strings"
	"testing"
	"time"
)

func TestTheAdvisedVolumeCarriesTheLoad(t *testing.T) {
	for _, write := range []float64{kB, mB, 20 * mB, 300 * mB} {
		for _, batch := range []float64{kB, 100 * kB, 10 * mB} {
			for replicas := 1; replicas <= 3; replicas++ {
				on := func(brokers int, v Volume) *Plan {
					return planOf(t, func(l *Load, m *Machine) {
						l.Write, l.Batch, l.Replicas, l.Keep, l.Brokers = write, batch, replicas, time.Hour, brokers
						m.IOPS, m.DiskSpeed = v.IOPS, v.Throughput
					})
				}
				p := on(0, Volume{})
				if again := on(p.Brokers, *p.Volume); len(again.Faults) > 0 || len(again.Remarks) > len(p.Remarks) {
					t.Errorf("%sfails on its own volumes:\n%s", p, again)
				}
				if less := on(p.Brokers, Volume{IOPS: p.Volume.IOPS / 2}); len(less.Faults) == 0 && !strings.Contains(less.String(), "latency") {
					t.Errorf("half of the IOPS pass without a remark:\n%s", less)
				}
			}
		}
	}
}

func TestIOPSCanDecide(t *testing.T) {
	p := planOf(t, func(l *Load, m *Machine) {
		l.Write, l.Keep = gB, time.Hour
		m.IOPS, m.DiskSpeed, m.Network, m.Cores = 2*(maxCommitWrites+2000), 10*gB, 100*gB, 64
	})
	if want := 1 + up(9*gB*busyAmplification/requestBytes/2000); p.Decides != "iops" || p.Brokers != want {
		t.Errorf("want %d brokers by their IOPS:\n%s", want, p)
	}
}

func TestCommitsAreBounded(t *testing.T) {
	p := planOf(t, func(l *Load, _ *Machine) { l.Write, l.Peak, l.Batch = mB, 1, 100 })
	if got, want := up(p.Usage.IOPS/3), up(maxCommitWrites+mB*slowAmplification/requestBytes); got != want {
		t.Errorf("%d IOPS on each volume, want %d", got, want)
	}
}

func TestSlowPartitionsAreWrittenTwice(t *testing.T) {
	for each, want := range map[float64]bool{slowRate / 2: true, slowRate * 2: false} {
		p := planOf(t, func(l *Load, _ *Machine) { l.Write, l.Peak, l.Partitions = 100*each, 1, 100 })
		if strings.Contains(p.String(), "for the journal") != want {
			t.Errorf("%s for each partition:\n%s", rateText(each), p)
		}
	}
}
