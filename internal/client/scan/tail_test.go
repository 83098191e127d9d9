package scan_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/scan/scantest"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// versions are those of Kafka in which the requests of a tail differ.
var versions = map[string]*kversion.Versions{
	"0.11": kversion.V0_11_0(), // transactions
	"2.1":  kversion.V2_1_0(),
	"2.8":  kversion.V2_8_0(), // topics have ids, but fetches have names; fetches have the last epoch
	"now":  kversion.Stable(),
}

// log is the topic "t" of a cluster in a bubble.
type log struct {
	*testing.T
	*kafkatest.Cluster
	admin *kadm.Client
}

func inBubble(t *testing.T, name string, test func(log), options ...kafkatest.Option) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			small := kafkatest.Property("transaction.state.log.num.partitions", "1")
			c := kafkatest.Start(t, append(options, kafkatest.InMemory(), small)...)
			test(log{t, c, kadm.NewClient(c.Client())})
		})
	})
}

func (l log) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// write puts each word into a batch of its own in each of the partitions, and returns the client with its transaction open, if it has one.
func (l log) write(words string, partitions int32, options ...kgo.Opt) *kgo.Client {
	l.Helper()
	c := l.Client(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	c.BeginTransaction() // fails without a transactional id
	for word := range strings.FieldsSeq(words) {
		for p := range partitions {
			l.must(c.ProduceSync(l.Context(), &kgo.Record{Topic: "t", Partition: p, Key: []byte(word), Value: []byte(word)}).FirstErr())
		}
	}
	return c
}

func (l log) transaction(words string, partitions int32, end kgo.TransactionEndTry) {
	l.must(l.write(words, partitions, kgo.TransactionalID(words)).EndTransaction(l.Context(), end))
	time.Sleep(time.Second) // for the markers
}

func (l log) deleteBefore(offset int64, partitions int32) {
	before := kadm.Offsets{}
	for p := range partitions {
		before.AddOffset("t", p, offset, -1)
	}
	_, err := l.admin.DeleteRecords(l.Context(), before)
	l.must(err)
}

func (l log) replace(words string) {
	_, err := l.admin.DeleteTopic(l.Context(), "t")
	l.must(err)
	time.Sleep(time.Second)
	l.CreateTopic("t", 1)
	l.write(words, 1)
}

// tail reads one batch at a time.
func (l log) tail(isolation scan.Isolation, options ...kgo.Opt) *scan.Tail {
	return &scan.Tail{Client: l.Client(append(options, kgo.FetchMaxPartitionBytes(1))...), Topic: "t", Isolation: isolation}
}

// read reads all that the topic has, and calls meanwhile after the first part. It returns the words of each partition.
func (l log) read(tail *scan.Tail, meanwhile func()) ([]string, error) {
	ctx, cancel := context.WithTimeout(l.Context(), 5*time.Minute)
	defer cancel()
	ranges, err := tail.Ranges(ctx)
	l.must(err)
	words, once := make([]string, len(ranges)), sync.OnceFunc(meanwhile)
	return words, tail.Read(ctx, ranges, func(p scan.Part) error {
		for _, r := range p.Records {
			words[p.Partition] += string(r.Value)
		}
		once()
		return nil
	})
}

// follower has a position that the test sets.
type follower struct {
	mu    sync.Mutex
	next  int64
	moved chan struct{}
}

func (f *follower) Position(string, int32) (int64, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.next, f.moved
}

func (f *follower) move(next int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.moved)
	f.next, f.moved = next, make(chan struct{})
}

// sync returns the error of a Sync of ten seconds, with a follower that stays at an offset.
func (l log) sync(tail *scan.Tail, at int64) error {
	ctx, cancel := context.WithTimeout(l.Context(), 10*time.Second)
	defer cancel()
	_, err := tail.Sync(ctx, &follower{next: at})
	return err
}

func TestEachWayOfReadingFindsEachKindOfEnd(t *testing.T) {
	const partitions = 3
	for name, c := range map[string]struct {
		end  func(log) // after the records a and b
		want string
		last int64 // the offset of the last record
	}{
		"a record": {func(log) {}, "ab", 1},
		"a marker": {func(l log) { l.transaction("c", partitions, kgo.TryCommit) }, "abc", 2},
		"an abort": {func(l log) { l.transaction("x y", partitions, kgo.TryAbort) }, "ab", 1},
		"open": {func(l log) {
			l.write("x", partitions, kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute))
		}, "ab", 1},
		"compacted": {func(l log) { scantest.CompactEndAway(l.T, l.Client, "t") }, "ab", 1},
		"compacted, without a producer id": {func(l log) {
			scantest.CompactEndAway(l.T, func(o ...kgo.Opt) *kgo.Client { return l.Client(append(o, kgo.DisableIdempotentWrite())...) }, "t")
		}, "ab", 1},
		"deleted": {func(l log) { l.deleteBefore(2, partitions) }, "", -1},
	} {
		inBubble(t, name, func(l log) {
			l.CreateTopic("t", partitions)
			l.write("a b", partitions)
			c.end(l)
			for version, max := range versions {
				tail := l.tail(scan.Committed, kgo.MaxVersions(max))
				if words, err := l.read(tail, func() {}); err != nil || !slices.Equal(words, slices.Repeat([]string{c.want}, partitions)) {
					l.Errorf("%s: Read has %q (%v), want %q in each partition", version, words, err, c.want)
				}
				n := 0
				if err := tail.ReadNew(l.Context(), nil, func(*kgo.Record) { n++ }); err != nil || n != partitions*len(c.want) {
					l.Errorf("%s: ReadNew has %d records (%v)", version, n, err)
				}
				if err := l.sync(tail, c.last+1); err != nil {
					l.Errorf("%s: Sync after the last record: %v", version, err)
				}
				if c.last >= 0 && !errors.Is(l.sync(tail, c.last), context.DeadlineExceeded) {
					l.Errorf("%s: Sync does not wait for the last record", version)
				}
			}
		})
	}
}

func TestASettledTailWaitsForAnOpenTransaction(t *testing.T) {
	inBubble(t, "", func(l log) {
		l.CreateTopic("t", 1)
		l.write("a", 1)
		open := l.write("x", 1, kgo.TransactionalID("x"))
		l.transaction("b", 1, kgo.TryCommit)
		if err := l.sync(l.tail(scan.Settled), 1); !errors.Is(err, context.DeadlineExceeded) {
			l.Errorf("Sync before the open transaction returns %v", err)
		}
		words, err := l.read(l.tail(scan.Settled), func() {
			time.AfterFunc(20*time.Second, func() { open.EndTransaction(l.Context(), kgo.TryAbort) })
		})
		if err != nil || words[0] != "ab" {
			l.Errorf("%q (%v), want the record behind the transaction", words, err)
		}
	})
}

// twoBrokers has a controller of its own, so that either broker may stop.
var twoBrokers = []kafkatest.Option{kafkatest.Brokers(2), kafkatest.Controllers(1)}

func (l log) leader() int {
	detail, err := scan.Describe(l.Context(), l.Client(), "t")
	l.must(err)
	return int(detail.Partitions[0].Leader)
}

func TestSilenceIsNotTheEnd(t *testing.T) {
	options := append(slices.Clone(twoBrokers), kafkatest.Property("default.replication.factor", "1"))
	inBubble(t, "Read", func(l log) {
		l.CreateTopic("t", 1)
		l.write("a b c", 1)
		leader := l.leader()
		var returning sync.WaitGroup
		defer returning.Wait()
		words, err := l.read(l.tail(scan.Committed), func() {
			l.StopNode(leader)
			returning.Go(func() {
				time.Sleep(time.Minute)
				l.StartNode(leader)
			})
		})
		if err != nil || words[0] != "abc" {
			l.Errorf("%q (%v)", words, err)
		}
	}, options...)
	inBubble(t, "Sync", func(l log) {
		l.CreateTopic("t", 1)
		l.write("a b c", 1)
		f, synced := &follower{next: 1, moved: make(chan struct{})}, make(chan error, 1)
		tail := l.tail(scan.Committed)
		go func() {
			_, err := tail.Sync(l.Context(), f)
			synced <- err
		}()
		time.Sleep(time.Second)
		l.StopNode(l.leader())
		time.Sleep(time.Minute)
		if len(synced) > 0 {
			l.Fatalf("Sync has returned %v without the records", <-synced)
		}
		f.move(3)
		l.must(<-synced)
	}, options...)
}

func TestATailGoesOnBehindDeletedRecords(t *testing.T) {
	for before, want := range map[int64]string{3: "ad", 4: "a"} {
		inBubble(t, want, func(l log) {
			l.CreateTopic("t", 1)
			l.write("a b c d", 1)
			var deleted []scan.Range
			tail := l.tail(scan.Committed)
			tail.Deleted = func(r scan.Range) { deleted = append(deleted, r) }
			words, err := l.read(tail, func() { l.deleteBefore(before, 1) })
			if err != nil || words[0] != want || !slices.Equal(deleted, []scan.Range{{From: 1, To: before}}) {
				l.Errorf("%q (%v), and %v were deleted", words, err, deleted)
			}
		})
	}
}

func TestATailDoesNotMixTwoTopics(t *testing.T) {
	for _, version := range []string{"2.8", "now"} {
		inBubble(t, version, func(l log) {
			l.CreateTopic("t", 1)
			l.write("a b c", 1)
			words, err := l.read(l.tail(scan.Committed, kgo.MaxVersions(versions[version])), func() { l.replace("w x y z") })
			if missing, _ := errors.AsType[*scan.Missing](err); missing == nil || !missing.Deleted || words[0] != "a" {
				l.Errorf("%q (%v)", words, err)
			}
		})
	}
}

// truncatable writes a to both replicas, and b, c and d to the leader alone. cut elects the other replica, and writes words there.
func (l log) truncatable() (cut func(words string)) {
	l.CreateTopic("t", 1, "unclean.leader.election.enable", "true", "min.insync.replicas", "1")
	l.write("a", 1)
	leader := l.leader()
	l.StopNode(3 - leader)
	l.write("b c d", 1)
	return func(words string) {
		l.StopNode(leader)
		l.StartNode(3 - leader)
		testrun.Await(l, 10*time.Minute, "the unclean election", func() bool { return l.leader() == 3-leader })
		l.write(words, 1)
	}
}

func TestATailReportsATruncation(t *testing.T) {
	options := append(slices.Clone(twoBrokers), kafkatest.Property("default.replication.factor", "2"))
	for name, c := range map[string]struct {
		version string
		read    int64  // before the truncation
		written string // after it
	}{
		"before the position":         {"2.1", 3, ""},
		"between position and end":    {"2.1", 1, ""},
		"and grown beyond the former": {"now", 3, "w x y z"},
	} {
		inBubble(t, name, func(l log) {
			cut := l.truncatable()
			tail := l.tail(scan.Committed, kgo.MaxVersions(versions[c.version]))
			ctx, cancel := context.WithTimeout(l.Context(), 20*time.Minute)
			defer cancel()
			err := tail.Read(ctx, []scan.Range{{To: 4}}, func(p scan.Part) error {
				if p.Next == c.read {
					cut(c.written)
				}
				return nil
			})
			if !errors.Is(err, scan.ErrTruncated) {
				l.Errorf("the error is %v", err)
			}
		}, options...)
	}
}

func TestReadSomeNoticesADivergenceBetweenItsCalls(t *testing.T) {
	inBubble(t, "grown beyond the position", func(l log) {
		cut, tail := l.truncatable(), l.tail(scan.Committed)
		ctx, cancel := context.WithTimeout(l.Context(), 20*time.Minute)
		defer cancel()
		left := []scan.Range{{To: 3}}
		step := func(p scan.Part) error {
			if left[0].From = p.Next; p.Gaps {
				l.Error("a part has gaps")
			}
			return nil
		}
		for left[0].From < left[0].To {
			if err := tail.ReadSome(ctx, left, step); err != nil {
				l.Fatal(err)
			}
		}
		cut("w x y z")
		if left[0].To = 4; !errors.Is(tail.ReadSome(ctx, left, step), scan.ErrTruncated) {
			l.Error("the tail has read on in another log")
		}
	}, append(slices.Clone(twoBrokers), kafkatest.Property("default.replication.factor", "2"))...)
}

func TestReadNewBeginsAgainInAnotherLog(t *testing.T) {
	options := append(slices.Clone(twoBrokers), kafkatest.Property("default.replication.factor", "2"))
	for want, event := range map[string]func(l log, cut func(string)){
		"abcde": func(l log, _ func(string)) { l.write("e", 1) },
		"ax":    func(_ log, cut func(string)) { cut("x") },
		"awxyz": func(_ log, cut func(string)) { cut("w x y z") },
		"wxyz": func(l log, _ func(string)) {
			l.StartNode(3 - l.leader())
			l.replace("w x y z")
		},
	} {
		inBubble(t, want, func(l log) {
			cut, tail, words := l.truncatable(), l.tail(scan.Committed), ""
			read := func() {
				l.must(tail.ReadNew(l.Context(), func() { words = "" }, func(r *kgo.Record) { words += string(r.Value) }))
			}
			read()
			event(l, cut)
			read()
			if words != want {
				l.Errorf("the owner has %q", words)
			}
		}, options...)
	}
}

func TestATailKeepsToTheLimitsOfItsClient(t *testing.T) {
	inBubble(t, "", func(l log) {
		l.CreateTopic("t", 1)
		l.write("a b "+strings.Repeat("x", 5000)+" c", 1, kgo.ProducerBatchCompression(kgo.GzipCompression()))
		words, err := l.read(&scan.Tail{Client: l.Client(unpack.Option(1000)), Topic: "t"}, func() {})
		if batch := unpack.OversizedOf("t", 0, err); batch == nil || batch.Offset != 2 || words[0] != "ab" {
			l.Errorf("%q (%v), want the records before the batch that unpacks to too much, and its error", words, err)
		}
		parts := 0
		tail := scan.Tail{Client: l.Client(kgo.FetchMaxBytes(1)), Topic: "t"}
		l.must(tail.Read(l.Context(), []scan.Range{{To: 4}}, func(scan.Part) error {
			parts++
			return nil
		}))
		if parts != 4 {
			l.Errorf("four batches came in %d fetches of one byte", parts)
		}
	})
}

func TestAnErrorOfTheOwnerIsNotRetried(t *testing.T) {
	inBubble(t, "", func(l log) {
		l.CreateTopic("t", 1)
		l.write("a b", 1)
		err := l.tail(scan.Committed).Read(l.Context(), []scan.Range{{To: 2}}, func(scan.Part) error { return kerr.NotEnoughReplicas })
		if err != kerr.NotEnoughReplicas {
			l.Errorf("the error is %v", err)
		}
	})
}

func TestFindCountsRecords(t *testing.T) {
	inBubble(t, "", func(l log) {
		l.CreateTopic("t", 2)
		l.write("a b c", 2)                       // offsets 0 to 2
		l.transaction("u v w x", 1, kgo.TryAbort) // 3 to 6
		l.transaction("d e", 1, kgo.TryCommit)    // 8 and 9
		scantest.CompactEndAway(l.T, l.Client, "t")
		l.transaction("y", 1, kgo.TryAbort) // 12
		for committed, records := range map[bool][][]int64{true: {{0, 1, 2, 8, 9}, {0, 1, 2}}, false: {{0, 1, 2, 8, 9, 12}, {0, 1, 2}}} {
			leaders := offsets.Leaders{Client: l.Client(), Committed: committed}
			spans, err := leaders.Spans(l.Context(), offsets.Partitions("t", 0, 1))
			l.must(err)
			for _, n := range []int64{0, 1, 2, 3, 4, 5, 6, 7, scan.Endless} {
				found, err := scan.Find(l.Context(), leaders, offsets.Position{Kind: offsets.BeforeEnd, N: n}, spans)
				l.must(err)
				for tp := range spans {
					all := records[tp.Partition]
					got := slices.DeleteFunc(slices.Clone(all), func(offset int64) bool { return offset < found[tp] })
					if want := all[max(0, int64(len(all))-n):]; !slices.Equal(got, want) {
						l.Errorf("-%d in %v with committed=%v has %v, want %v", n, tp, committed, got, want)
					}
				}
			}
		}
	})
}

func TestFindGivesUpWhenNoRecordsCome(t *testing.T) {
	inBubble(t, "", func(l log) {
		l.CreateTopic("t", 1)
		l.write("a b c", 1)
		leaders := offsets.Leaders{Client: l.Client()}
		spans, err := leaders.Spans(l.Context(), offsets.Partitions("t", 0))
		l.must(err)
		l.StopNode(l.leader())
		_, err = scan.Find(l.Context(), leaders, offsets.Position{Kind: offsets.BeforeEnd, N: 2}, spans)
		if err == nil || !strings.Contains(err.Error(), "no records have come") {
			l.Errorf("without a leader: %v", err)
		}
	}, append(slices.Clone(twoBrokers), kafkatest.Property("default.replication.factor", "1"))...)
}
