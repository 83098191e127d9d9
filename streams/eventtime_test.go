package streams_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

type textStream = streams.Stream[string, string]

const shopPartitions = 4

// shop has the streams "in" and "more", whose keys and values are users, and the table "users". It writes them with seeded clocks.
type shop struct {
	life
	dice     *rand.Rand
	producer *kgo.Client
	users    [shopPartitions]string // one of each partition
	latest   map[string]string      // the last result of each key
}

func newShop(l life, seed uint64) *shop {
	s := &shop{life: l, dice: rand.New(rand.NewPCG(seed, 0)), producer: l.Client(kgo.ProducerLinger(0)), latest: map[string]string{}}
	for _, topic := range []string{"in", "more", "users"} {
		l.CreateTopic(topic, shopPartitions)
	}
	for n := 0; slices.Contains(s.users[:], ""); n++ {
		user := fmt.Sprint("user", n)
		s.users[streams.Murmur2([]byte(user), shopPartitions)] = user
	}
	s.updateUsers(time.Now().Add(-24 * time.Hour))
	return s
}

func (s *shop) record(topic string, partition int, value string, at time.Time) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: []byte(s.users[partition]), Value: []byte(value), Timestamp: at}
}

func (s *shop) write(records ...*kgo.Record) {
	if err := s.producer.ProduceSync(s.Context(), records...).FirstErr(); err != nil {
		s.Fatal(err)
	}
}

func (s *shop) updateUsers(at time.Time) {
	for partition := range s.users {
		s.write(s.record("users", partition, "row", at))
	}
}

// start runs one or two instances.
func (s *shop) start(define func(*streams.Builder)) (stop func()) {
	var apps []*streams.App
	var stops []func()
	for range 1 + s.dice.IntN(2) {
		app, stop := launch(s.T, s.Cluster, define, streams.Config{Logger: logTo(s.Output())})
		apps, stops = append(apps, app), append(stops, stop)
		s.awaitReady(apps...)
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// collect reads results for a time.
func (s *shop) collect(d time.Duration) {
	ctx, cancel := context.WithTimeout(s.Context(), d)
	defer cancel()
	for ctx.Err() == nil {
		s.out.PollFetches(ctx).EachRecord(func(r *kgo.Record) { s.latest[string(r.Key)] = string(r.Value) })
	}
}

func valid(s textStream) textStream {
	return s.Filter(func(_, value string) bool { return value != "invalid" })
}

func usersOf(b *streams.Builder) streams.Table[string, string] {
	return streams.TableFrom[string, string](b, "users")
}

func known(s textStream, users streams.Table[string, string]) textStream {
	return streams.JoinTable(s, users, func(value, _ string) string { return value })
}

func perMinute(s textStream) textStream {
	counts := streams.Window(streams.GroupBy(s, byValue), streams.Tumbling(time.Minute)).Count().ToStream()
	return streams.Map(counts, func(w streams.Windowed[string], n int64) (string, string) {
		return fmt.Sprint(w.Key, " ", w.Start), fmt.Sprint(n)
	})
}

// routes are the ways from the sources to a window. None changes a valid record's value. Only "merged" reads the topic "more".
var routes = map[string]func(*streams.Builder) textStream{
	"filtered": func(b *streams.Builder) textStream { return valid(text(b, "in")) },
	"joined":   func(b *streams.Builder) textStream { return known(valid(text(b, "in")), usersOf(b)) },
	"merged":   func(b *streams.Builder) textStream { return valid(text(b, "in").Merge(text(b, "more"))) },
	"rekeyed and joined": func(b *streams.Builder) textStream {
		return known(streams.SelectKey(valid(text(b, "in")), byValue), usersOf(b))
	},
	"the table has its own windows": func(b *streams.Builder) textStream {
		users := usersOf(b)
		perMinute(users.ToStream())
		return known(valid(text(b, "in")), users)
	},
}

// history returns the old records of each partition of some topics, and their counts by value and minute. A partition may be idle or have
// only invalid records. Each has its own skew, its clock jumps, and its invalid records have any time.
func (s *shop) history(topics ...string) (partitions [][]*kgo.Record, counts map[string]int) {
	counts = map[string]int{}
	for n := range len(topics) * shopPartitions {
		topic, partition, kind := topics[n/shopPartitions], n%shopPartitions, s.dice.IntN(4)
		if partition > 1 && kind == 0 {
			continue
		}
		var records []*kgo.Record
		at := time.Now().Add(-12*time.Hour + time.Duration(s.dice.IntN(600))*time.Second)
		for range 100 {
			at = at.Add(time.Duration(s.dice.IntN(20_000)) * time.Millisecond)
			if s.dice.IntN(50) == 0 {
				at = at.Add(10 * time.Minute)
			}
			if s.dice.IntN(20) == 0 || partition > 1 && kind == 1 {
				records = append(records, s.record(topic, partition, "invalid", at.Add(time.Duration(s.dice.IntN(16)-5)*time.Hour)))
				continue
			}
			value := s.users[s.dice.IntN(shopPartitions)]
			records = append(records, s.record(topic, partition, value, at))
			counts[fmt.Sprint(value, " ", at.Truncate(time.Minute).UnixMilli())]++
		}
		partitions = append(partitions, records)
	}
	return partitions, counts
}

// backfill writes each partition at its own speed, while the table gets current updates.
func (s *shop) backfill(partitions [][]*kgo.Record) {
	speeds := s.dice.Perm(len(partitions))
	for tick := 0; len(slices.Concat(partitions...)) > 0; tick++ {
		for n, records := range partitions {
			if tick >= speeds[n]%3 { // the producers do not start together
				size := min(len(records), 8+10*speeds[n])
				s.write(records[:size]...)
				partitions[n] = records[size:]
			}
		}
		s.updateUsers(time.Now())
		s.collect(400 * time.Millisecond)
	}
}

// eachSeed runs a scenario with one seed, or with twenty in a long run.
func eachSeed(t *testing.T, name string, scenario func(*shop)) {
	first, seeds := testrun.Seed(t), uint64(1)
	if testrun.Long() {
		seeds = 20
	}
	for n := range seeds {
		t.Run(fmt.Sprint(name, " ", n), func(t *testing.T) {
			inBubble(t, func(l life) { scenario(newShop(l, first+1000*n+uint64(len(name)))) })
		})
	}
}

func TestEventTimeGivesTheBatchResult(t *testing.T) {
	t.Parallel()
	drawn := testrun.Sample(t, 3)
	for _, name := range slices.Sorted(maps.Keys(routes)) {
		for _, load := range []string{"backlog", "backfill"} {
			if !drawn() {
				continue
			}
			eachSeed(t, name+" "+load, func(s *shop) {
				define, topics := func(b *streams.Builder) { perMinute(routes[name](b)).To("out") }, []string{"in"}
				if name == "merged" {
					topics = append(topics, "more")
				}
				stop := s.start(define)
				defer stop()
				s.updateUsers(time.Now())
				s.collect(3 * time.Second)
				partitions, want := s.history(topics...)
				if load == "backlog" {
					stop()
					s.write(slices.Concat(partitions...)...)
					defer s.start(define)()
				} else {
					s.backfill(partitions)
				}
				s.awaitCounts(want)
			})
		}
	}
}

// awaitCounts fails unless the results are complete within 15 s, although the table and an invalid producer stay busy.
func (s *shop) awaitCounts(want map[string]int) {
	for began := time.Now(); !maps.EqualFunc(s.latest, want, func(got string, n int) bool { return got == strconv.Itoa(n) }); {
		if time.Since(began) > 15*time.Second {
			maps.DeleteFunc(want, func(key string, n int) bool { return s.latest[key] == strconv.Itoa(n) })
			s.Fatalf("%d windows differ from the batch result", len(want))
		}
		s.updateUsers(time.Now())
		s.write(s.record("in", 0, "invalid", time.Now().Add(-time.Hour)))
		s.collect(time.Second)
	}
}

// TestEventTimeProgressWithoutWindows: whatever the clocks say, each record of the stream and of the table has its result within 15 s.
func TestEventTimeProgressWithoutWindows(t *testing.T) {
	t.Parallel()
	drawn := testrun.Sample(t, 3)
	skews := map[string]func(partition, second int) int{ // in units of some minutes
		"one slow clock":      func(partition, _ int) int { return min(partition-1, 0) },
		"one clock is fast":   func(partition, _ int) int { return max(1-partition, 0) },
		"all clocks are slow": func(partition, _ int) int { return -1 - partition },
		"clocks jump":         func(partition, second int) int { return (partition+second/7)%3 - 1 },
	}
	for _, name := range slices.Sorted(maps.Keys(skews)) {
		if !drawn() {
			continue
		}
		eachSeed(t, name, func(s *shop) {
			defer s.start(func(b *streams.Builder) {
				users := usersOf(b)
				streams.SelectKey(known(text(b, "in").Repartition(), users).Merge(users.ToStream()), byValue).To("out")
			})()
			unit, sent := time.Duration(2+s.dice.IntN(50))*time.Minute, map[string]time.Time{}
			for second := range 25 {
				for partition := range shopPartitions - 1 { // the last one is idle
					for topic, skew := range map[string]int{"in": skews[name](partition, second), "users": 0} {
						id := fmt.Sprint(topic, partition, second)
						sent[id] = time.Now()
						s.write(s.record(topic, partition, id, time.Now().Add(time.Duration(skew)*unit)))
					}
				}
				s.collect(time.Second)
				for id, at := range sent {
					if s.latest[id] == "" && time.Since(at) > 15*time.Second {
						s.Fatalf("the record %q has no result", id)
					}
				}
			}
		})
	}
}

// TestEventTimeDoesNotWaitForLateRecords: a quiet partition begins to get records whose windows have closed. Live records keep their
// latency, also after a restart.
func TestEventTimeDoesNotWaitForLateRecords(t *testing.T) {
	t.Parallel()
	drawn := testrun.Sample(t, 3)
	all := maps.Clone(routes)
	all["stream join"] = func(b *streams.Builder) textStream {
		return streams.Join(text(b, "in").Repartition(), text(b, "more").Repartition(), streams.Within(time.Second),
			func(value, _ string) string { return value })
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !drawn() {
			continue
		}
		eachSeed(t, name, func(s *shop) {
			define := func(b *streams.Builder) { perMinute(all[name](b)).To("out") }
			stop := s.start(define)
			defer func() { stop() }()
			behind, speed := time.Duration(5+s.dice.IntN(600))*time.Minute, time.Duration(s.dice.IntN(3))
			before := ""
			for step := range time.Duration(24) {
				if step == 16 {
					stop()
					stop = s.start(define)
				}
				s.write(s.record("in", 0, s.users[0], time.Now()), s.record("more", 0, s.users[0], time.Now()))
				if step >= 8 {
					s.write(s.record("in", 3, s.users[0], time.Now().Add(speed*step*time.Second-behind)))
				}
				s.collect(time.Second)
				if step%4 == 3 {
					if step > 4 && fmt.Sprint(s.latest) == before {
						s.Fatalf("there was no result in the four steps up to %d", step)
					}
					before = fmt.Sprint(s.latest)
				}
			}
		})
	}
}
