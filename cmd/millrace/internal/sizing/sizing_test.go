package sizing

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func example() Load { return Load{Write: 20 * mB, Peak: 3, Readers: 4, Replicas: 3, Keep: 7 * day} }

func planOf(t *testing.T, change func(*Load, *Machine)) *Plan {
	t.Helper()
	l, m := example(), Machine{Disk: 8 * tB}
	change(&l, &m)
	p, err := Make(l, m, nil)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestTheExample(t *testing.T) {
	p, err := Make(example(), Machine{Disk: 8 * tB}, Prices{"disk": 0.08, "broker": 0.20, "zone": 0.02})
	if err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf(`7 brokers with 8 TB each, and 3 small dedicated controllers. Limited by disk space:
  disk      3 replicas × 20 MB/s × 7 days / 0.7 full = 51.8 TB           7 brokers
  syncs     %-59s  %d
  network   60 MB/s × (2 followers + 4 readers) / half of 1.25 GB/s, +1  2
  cpu       60 MB/s × 10.1 CPU s/GB / half of 4 cores, +1                2
  replicas  3 replicas, each on its own broker                           3
With tiered storage and one day on disk (--local 1d) the load needs 3 brokers.
A single topic for this load: 7 partitions. millrace plan --properties prints the settings.
At the peak a broker writes %s to its disk, receives 25.7 MB/s, sends 51.4 MB/s and uses 0.22 cores.
Provision its volume with at least %s IOPS and %s, which includes headroom: it uses about %s IOPS.
Give it 2 GB of memory or more: it takes 60 MB, and the rest is for waiting requests and to cache 30 seconds of writes.
A year: 672 TB-months of disk, 61,320 broker hours, 1,682 TB between zones; 3,364 TB if consumers do not read in their own zone.
At your prices that is 99,662: disk 53,760 (54 %%), broker 12,264 (12 %%), zone 33,638 (34 %%).
Assumed: a disk that writes 400 MB/s (a SATA SSD), no limit on IOPS, 10 Gbit/s, 4 cores, batches of 100 KB, %s bytes written to disk per byte.
`, "3 × 60 MB/s × "+digits(busyAmplification)+" / half of 400 MB/s, and one broker down", 1+up(180*busyAmplification/200),
		rateText(p.Usage.DiskWrites/7), digits(p.Volume.IOPS), rateText(p.Volume.Throughput), digits(math.Ceil(p.Usage.IOPS/7)), digits(busyAmplification))
	if got := p.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestWhatDecides(t *testing.T) {
	for _, c := range []struct {
		change  func(*Load, *Machine)
		decides string
		brokers int
		says    string
	}{
		{func(l *Load, _ *Machine) { l.Local = day }, "replicas", 3, "(2 followers + 4 readers + 1 upload)"},
		{func(l *Load, _ *Machine) { l.Local = day }, "replicas", 3, "which are also the controllers"},
		{func(l *Load, _ *Machine) { l.Local = day }, "replicas", 3, "145 in the bucket"},
		{func(l *Load, _ *Machine) { l.Keep = 4 * day }, "disk", 4, "3 of them are also the controllers"},
		{func(_ *Load, m *Machine) { m.DiskSpeed = 40 * mB }, "syncs", 1 + up(9*busyAmplification), " / half of 40 MB/s"},
		{func(l *Load, m *Machine) { l.Batch, m.DiskSpeed = 16*kB, 40*mB }, "syncs", 1 + up(9*slowAmplification), "for the journal"},
		{func(l *Load, _ *Machine) { l.Readers = 98 }, "network", 11, "98 readers"},
		{func(l *Load, m *Machine) { l.Readers, m.Network = 0, 40*mB }, "network", 10, "60 MB/s × 3 replicas / half of 40 MB/s"},
		{func(l *Load, _ *Machine) { l.Batch = 100 }, "cpu", 11, "310 CPU s/GB"},
		{func(l *Load, _ *Machine) { l.Partitions = 30_000 }, "partitions", 9, "30,000 partitions × 3 replicas"},
		{func(l *Load, _ *Machine) { l.Write, l.Replicas = mB, 1 }, "replicas", 1, "a lost disk loses their records"},
		{func(l *Load, _ *Machine) { l.Write, l.Replicas, l.Partitions = mB, 2, 20_000 }, "partitions", 4, "dedicated controllers"},
	} {
		if p := planOf(t, c.change); p.Decides != c.decides || p.Brokers != c.brokers || !strings.Contains(p.String(), c.says) {
			t.Errorf("want %d brokers by %s, and %q:\n%s", c.brokers, c.decides, c.says, p)
		}
	}
}

func TestLayouts(t *testing.T) {
	for _, c := range []struct {
		write               float64
		brokers, partitions int
		faults              int
		says                string
	}{
		{0, 100, 100, 0, "leads up to twice as much. With 400 partitions"},
		{0, 100, 100, 0, "100 brokers, and 3 small dedicated controllers"},
		{0, 100, 40, 0, "60 of the brokers would lead nothing"},
		{0, 100, 10, 0, "70 of the brokers would get no replica"},
		{0, 2, 10, 1, "Too few brokers: the load needs 3."},
		{20 * mB, 6, 0, 1, "Too few brokers: the load needs 7."},
		{20 * mB, 0, 1, 1, "The partitions are too large: a broker with 1 replica stores 12.1 TB."},
		{20 * mB, 0, 3, 1, "Each partition takes 20 MB/s at the peak"},
		{20 * mB, 9, 36, 0, "The minimum is 7."},
	} {
		p := planOf(t, func(l *Load, _ *Machine) { l.Write, l.Brokers, l.Partitions = c.write, c.brokers, c.partitions })
		if len(p.Faults) != c.faults || !strings.Contains(p.String(), c.says) {
			t.Errorf("want %d faults and %q:\n%s", c.faults, c.says, p)
		}
	}
}

// A plan passes its own judgement, one broker less does not, and more load never needs fewer brokers.
func TestPlansAgreeWithEachOther(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	between := func(low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }
	for range 500 {
		l := Load{Write: between(kB, 300*mB), Peak: between(1, 5), Batch: between(kB, mB), Readers: r.IntN(9), Replicas: 1 + r.IntN(5),
			Keep: time.Duration(between(3600, 30*86400)) * time.Second}
		m := Machine{Disk: between(tB, 50*tB), DiskSpeed: between(100*mB, 3*gB), Network: between(125*mB, 12*gB), Cores: between(2, 64)}
		plan := func(change func(*Load)) *Plan {
			return planOf(t, func(load *Load, machine *Machine) { *load, *machine = l, m; change(load) })
		}
		p := plan(func(*Load) {})
		if _, err := json.Marshal(p); err != nil || p.Usage.Stored > full*m.Disk*float64(p.Brokers)*1.000001 {
			t.Fatalf("%v\n%s", err, p)
		}
		if again := plan(func(l *Load) { l.Brokers, l.Partitions = p.Brokers, p.Partitions }); len(again.Faults) > 0 {
			t.Fatalf("%sfails as a layout:\n%s", p, again)
		}
		if p.Brokers > 1 && len(plan(func(l *Load) { l.Brokers = p.Brokers - 1 }).Faults) == 0 {
			t.Fatalf("one broker less is enough:\n%s", p)
		}
		if more := plan(func(l *Load) { l.Write *= 1.5 }); more.Brokers < p.Brokers {
			t.Fatalf("%sneeds more than\n%s", p, more)
		}
	}
}

func TestUnits(t *testing.T) {
	for text, want := range map[string]float64{
		"20MB/s": 20e6, "1.5 GiB/s": 1.5 * (1 << 30), "10Gbit/s": 1.25e9, "10Gbps": 1.25e9, "86.4GB/d": 1e6, "3600kB/h": 1e3, "7B/s": 7,
		"": 0, "20": 0, "20MB": 0, "20Mb/s": 0, "20mb/s": 0, "-1MB/s": 0, "0MB/s": 0, "1e3MB/s": 1e9, "1,5MB/s": 0, "NaNB/s": 0, "1iB/s": 0, "1KMB/s": 0,
		"1MB/m": 0, "1.2.3MB/s": 0,
	} {
		if got, err := Rate(text); math.Abs(got-want) > 1e-6 || (err != nil) != (want == 0) {
			t.Errorf("the rate %q is %v, %v; want %v", text, got, err, want)
		}
	}
	for text, want := range map[string]time.Duration{
		"7d": 7 * day, "1.5h": 90 * time.Minute, "2w": 14 * day, "1y": year, "30 min": 30 * time.Minute,
		"7": 0, "6m": 0, "-1d": 0, "0.1s": 0, "101y": 0, "99999999999999999999d": 0,
	} {
		if got, err := Span(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("the time %q is %v, %v; want %v", text, got, err, want)
		}
	}
	for bytes, want := range map[float64]string{999.4: "999 B", 999.6: "1 KB", 99_960: "100 KB", 51.84e12: "51.8 TB", 1.6819e15: "1,682 TB"} {
		if got := sizeText(bytes); got != want {
			t.Errorf("%v bytes are %s, want %s", bytes, got, want)
		}
	}
}

func FuzzUnits(f *testing.F) {
	for _, seed := range []string{"20MB/s", "1.5 GiB/d", "10Gbps", "7d", "8TB"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		l := example()
		l.Write, _ = Rate(text)
		l.Local, _ = Span(text)
		l.Batch, _ = Size(text)
		if l.Write == 0 {
			l.Write = mB
		}
		if p, err := Make(l, Machine{Disk: l.Batch}, nil); err == nil {
			if _, err := json.Marshal(p); err != nil || p.Brokers < l.Replicas || p.String() == "" {
				t.Fatalf("%q gives %+v, %v", text, p, err)
			}
		}
	})
}

func TestIdlePartitionsTakeMemory(t *testing.T) {
	for _, c := range []struct {
		write    float64
		replicas int
		want     string
	}{
		{0, 1, "it takes 94 MB of memory, 34 MB of that for the partitions"},
		{0, 3, "it takes 138 MB of memory, 78 MB of that for the partitions"},
		{mB, 3, "it takes 138 MB, and"},
	} {
		p := planOf(t, func(l *Load, _ *Machine) {
			l.Write, l.Brokers, l.Partitions, l.Replicas = c.write, 40, 100_000, c.replicas
		})
		if !strings.Contains(p.String(), c.want) {
			t.Errorf("want %q in:\n%s", c.want, p)
		}
	}
}
