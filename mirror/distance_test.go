package mirror_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/mirror"
)

// line delays the mirror's connections to one region on the clock of the bubble, so a duration there is a count of consecutive round trips.
type line struct {
	far         string
	uploadBytes int // per second and connection; 0: unlimited
}

const roundTrip = 100 * time.Millisecond

func (l *line) wrap(broker net.Conn) net.Conn {
	type packet struct {
		data []byte
		due  time.Time
	}
	client, relay := net.Pipe()
	packets := make(chan packet, 256)
	go func() {
		defer close(packets)
		for buffer := make([]byte, 16<<10); ; {
			n, err := relay.Read(buffer)
			if err != nil {
				return
			}
			packets <- packet{bytes.Clone(buffer[:n]), time.Now().Add(roundTrip)}
			if l.uploadBytes > 0 {
				time.Sleep(time.Duration(n) * time.Second / time.Duration(l.uploadBytes))
			}
		}
	}()
	go func() {
		defer broker.Close()
		for p := range packets {
			time.Sleep(time.Until(p.due))
			broker.Write(p.data)
		}
	}()
	go func() {
		defer relay.Close()
		io.Copy(relay, broker)
	}()
	return client
}

func (w *world) separate(l line) {
	w.line = &l
	w.set("B.offset.flush.interval.ms=3600000")   // a task that stops during a flush waits for a mutex, which would stop the clock
	w.Cleanup(func() { time.Sleep(time.Second) }) // for the last packets
}

// tripsUntil returns the round trips that pass until a condition holds.
func (w *world) tripsUntil(what string, done func() bool) int {
	w.Helper()
	began := time.Now()
	for !done() {
		if time.Since(began) > 5*time.Minute {
			w.Fatalf("%s does not come", what)
		}
		time.Sleep(4 * roundTrip)
	}
	return int(time.Since(began) / roundTrip)
}

func tripsOf(do func()) int {
	began := time.Now()
	do()
	return int(time.Since(began) / roundTrip)
}

// fleet is topics with two records, an ACL and a group of their name each, and as many partitions in the topic "wide".
type fleet struct {
	*pair
	names []string
}

func newFleet(p *pair, n int) fleet {
	f := fleet{pair: p}
	p.keepNames()
	p.a.CreateTopic("wide", int32(n))
	for i := range n {
		name := fmt.Sprintf("schema-%03d", i) // such a name makes the mirror read the first record
		f.names = append(f.names, name)
		p.a.CreateTopic(name, 1)
		p.a.grant(reads("app", name), reads(name, "wide"))
	}
	f.write()
	f.write()
	f.commit(0)
	return f
}

// write adds a record to each partition. It is larger than what a sample asks for.
func (f fleet) write() {
	var records []*kgo.Record
	for i, name := range f.names {
		records = append(records, &kgo.Record{Topic: name, Value: noise(2000)}, &kgo.Record{Topic: "wide", Partition: int32(i), Value: noise(2000)})
	}
	produce(f.T, f.a.Cluster, records...)
}

func noise(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func (f fleet) commit(at int64) {
	for _, name := range f.names {
		f.a.commit(name, name, at)
	}
}

func (f fleet) hasOffsets(at int64) func() bool {
	return func() bool {
		fetched := f.b.admin.FetchManyOffsets(f.Context(), f.names...)
		return !slices.ContainsFunc(f.names, func(name string) bool {
			o, has := fetched[name].Fetched.Lookup(name, 0)
			return !has || o.At < at
		})
	}
}

// copied returns a condition: each partition in B has grown since this call.
func (f fleet) copied() func() bool {
	before, _ := f.b.admin.ListEndOffsets(f.Context())
	return func() bool {
		now, _ := f.b.admin.ListCommittedOffsets(f.Context())
		for i, name := range f.names {
			if now[name][0].Offset <= before[name][0].Offset || now["wide"][int32(i)].Offset <= before["wide"][int32(i)].Offset {
				return false
			}
		}
		return true
	}
}

// roundTrips runs every job and command of a mirror.
func (f fleet) roundTrips() map[string]int {
	trips := map[string]int{}
	f.start()
	trips["the first start"] = f.tripsUntil("the first copy", f.copied())
	f.tripsUntil("the first offsets", f.hasOffsets(0))
	f.commit(1)
	trips["offsets"] = f.tripsUntil("the offsets", f.hasOffsets(1))
	f.stop()
	for _, name := range f.names {
		f.a.configure(name, "segment.ms", "7000000")
		f.a.revoke(reads("app", name), reads(name, "wide"))
	}
	f.commit(2)
	trips["promote"] = tripsOf(func() { f.promote(f.b) })
	f.is("promote has moved the groups", f.hasOffsets(2)(), "true")
	trips["verify and compare"] = tripsOf(f.verify)
	f.write()
	trips["status"] = tripsOf(func() {
		flows, err := f.runner.Status(f.Context())
		f.must(err)
		f.is("records behind", flows[0].Records, fmt.Sprint(2*len(f.names)))
	})
	f.start()
	trips["a restart"] = f.tripsUntil("the later copy", f.copied())
	return trips
}

func TestRoundTripsOfAMirror(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const few, many = 10, 100
	for _, mode := range []string{"connectors", "provenance"} {
		for _, far := range []string{"A", "B"} {
			t.Run(mode+"/far from "+far, func(t *testing.T) {
				trips := map[int]map[string]int{}
				for _, n := range []int{few, many} {
					synctest.Test(t, func(t *testing.T) {
						p := newPair(t, mode == "provenance")
						p.separate(line{far: far})
						trips[n] = newFleet(p, n).roundTrips()
					})
				}
				for _, step := range slices.Sorted(maps.Keys(trips[few])) {
					t.Logf("%s: %d and %d round trips", step, trips[few][step], trips[many][step])
					if trips[many][step]-trips[few][step] >= many-few {
						t.Errorf("%s needs a round trip for each item", step)
					}
				}
			})
		}
	}
}

func TestADistantMirror(t *testing.T) {
	testrun.NeedsWhole(t)
	scenarios := map[string]func(*pair){
		"copies a backlog through a thin line": func(p *pair) {
			p.separate(line{far: "B", uploadBytes: 200_000})
			for range 120 {
				p.must(p.a.client.ProduceSync(p.Context(), &kgo.Record{Topic: "t", Value: noise(100_000)}).FirstErr())
			}
			p.run("B->A.enabled=false")
			time.Sleep(75 * time.Second)
			p.is("copies", len(p.b.records(p.copy)), "130")
		},
	}
	for _, far := range []string{"A", "B"} {
		scenarios["does not pause for a new topic, far from "+far] = func(p *pair) {
			p.separate(line{far: far})
			f := newFleet(p, 40)
			p.start()
			p.tripsUntil("the first copy", f.copied())
			p.a.CreateTopic("new", 1)
			p.a.put("new", "k=v")
			longest := 0
			for len(p.b.records("new")) == 0 {
				time.Sleep(5 * roundTrip)
				copied := f.copied()
				f.write()
				longest = max(longest, p.tripsUntil("a record", copied))
			}
			p.Logf("a record has waited for %d round trips", longest)
			if longest > 40 {
				p.Fail()
			}
		}
	}
	inModes(t, scenarios, "connectors", "provenance")
}

func TestARoundContinuesWithTheGroupsThatTheLastHadNoTimeFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, map[string]string{"clusters": "B"})
		b := w.sites["B"]
		b.CreateTopic("t", 1)
		b.commit("other", "t", 0)
		w.separate(line{far: "B"})
		opts, err := w.options(map[string]string{"bootstrap.servers": "B:1"})
		w.must(err)
		round := mirror.MoveGroups(b.Client(opts...))
		var groups []string
		for i := range 200 {
			groups = append(groups, fmt.Sprintf("g%03d", i))
		}
		for rounds := 0; b.offset("g199", "t") < 0; rounds++ {
			if rounds == 20 {
				t.Fatal("the last group gets no offset")
			}
			ctx, cancel := context.WithTimeout(t.Context(), 6*roundTrip+roundTrip/2)
			round(ctx, groups)
			cancel()
		}
	})
}

// TestRoundTripsOfALargePromotion bounds the consecutive round trips of a promotion with 1,000 partitions and 200 groups.
func TestRoundTripsOfALargePromotion(t *testing.T) {
	testrun.NeedsWhole(t)
	// Provenance mode reads the target's log for each offset of a flow without a way back.
	usual := map[[2]string]int{{"connectors", "A"}: 58, {"connectors", "B"}: 95, {"provenance", "A"}: 24, {"provenance", "B"}: 397}
	for _, mode := range []string{"connectors", "provenance"} {
		for _, far := range []string{"A", "B"} {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, mode == "provenance")
				p.keepNames()
				const topics, partitions, groups = 20, 50, 200
				var records []*kgo.Record
				for i := range topics * partitions {
					if i%partitions == 0 {
						p.a.CreateTopic(fmt.Sprint("wide-", i/partitions), partitions)
					}
					records = append(records, &kgo.Record{Topic: fmt.Sprint("wide-", i/partitions), Partition: int32(i % partitions)})
				}
				produce(t, p.a.Cluster, records...)
				p.separate(line{far: far})
				p.run("B->A.enabled=false")
				p.tripsUntil("the copies", func() bool {
					flows, _ := p.runner.Status(p.Context())
					return flows[0].Err == nil && flows[0].Records == 0
				})
				p.stop()
				for g := range groups {
					var offsets kadm.Offsets
					for n := range int32(partitions) {
						offsets.AddOffset(fmt.Sprint("wide-", g%topics), n, 1, -1)
					}
					await(t, "a commit", func() bool { return p.a.admin.CommitAllOffsets(p.Context(), fmt.Sprint("g", g), offsets) == nil })
				}
				trips := tripsOf(func() { p.is("the moved groups", len(p.promote(p.b).Moved), fmt.Sprint(groups)) })
				t.Logf("%s, far from %s: %d round trips", mode, far, trips)
				if limit := usual[[2]string{mode, far}] * 6 / 5; trips > limit {
					t.Errorf("%s, far from %s: the promotion needs more than %d round trips", mode, far, limit)
				}
			})
		}
	}
}
