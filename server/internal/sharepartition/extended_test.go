package sharepartition

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// memoryLetters is a LetterStore in memory, which also notes what the operator is told.
type memoryLetters struct {
	mu       sync.Mutex
	err      error
	offsets  []int64
	outcomes []Outcome
}

func (m *memoryLetters) Add(_ context.Context, _ string, letters []Letter) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range letters {
		if m.err == nil {
			m.offsets = append(m.offsets, l.Offset)
		}
	}
	return m.err
}

func (m *memoryLetters) attach(n *node) {
	n.shares.o.Letters = m
	n.shares.o.OnFailed = func(f FailedRecords) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.outcomes = append(m.outcomes, f.Outcome)
	}
	n.join("a", 1)
}

func (m *memoryLetters) String() string {
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	return fmt.Sprint("letters ", m.offsets, ", outcomes ", m.outcomes)
}

// withBadJob runs a test on a node whose first record has just failed five times.
func withBadJob(t *testing.T, test func(*testing.T, *node, *memoryLetters), settings ...string) {
	synctest.Test(t, func(t *testing.T) {
		n, letters := newNode(t, 1, append(settings, "share.auto.offset.reset", "earliest")...), &memoryLetters{}
		defer n.close()
		letters.attach(n)
		n.append(0, 2)
		time.Sleep(time.Second)
		check(t, "both records", n.fetch("a", 2, time.Second), "0: 0-1*1")
		check(t, "release", n.acknowledge("a", 0, 0, 0, ackRelease), kafka.None)
		for range 4 {
			n.failFirst(time.Millisecond)
		}
		test(t, n, letters)
	})
}

// failFirst fetches the first record, and releases it.
func (n *node) failFirst(wait time.Duration) {
	n.t.Helper()
	if got := n.fetch("a", 1, wait); !strings.HasPrefix(got, "0: 0-0*") {
		n.t.Fatalf("the fetch returns %q", got)
	}
	check(n.t, "release", n.acknowledge("a", 0, 0, 0, ackRelease), kafka.None)
}

// succeed accepts the second record, and then a new one.
func (n *node) succeed() {
	time.Sleep(time.Second)
	check(n.t, "accept", n.acknowledge("a", 0, 1, 1, ackAccept), kafka.None)
	n.append(0, 1)
	check(n.t, "a new record", n.fetch("a", 1, time.Second), "0: 2-2*1")
	check(n.t, "accept", n.acknowledge("a", 0, 2, 2, ackAccept), kafka.None)
}

func TestARecordOutlastsAnOutageOfAnHour(t *testing.T) {
	for _, restartEvery := range []int{1000, 50} {
		withBadJob(t, func(t *testing.T, n *node, letters *memoryLetters) {
			began := time.Now()
			time.Sleep(time.Second)
			check(t, "a record from before the outage proves nothing", n.acknowledge("a", 0, 1, 1, ackAccept), kafka.None)
			for i := 1; letters.String() == "letters [], outcomes []"; i++ {
				if i%restartEvery == 0 {
					n.shares.Close()
					n.start()
					n.apply()
					letters.attach(n)
				}
				n.failFirst(time.Minute)
			}
			if took := time.Since(began); took < time.Hour || took > 65*time.Minute {
				t.Errorf("the record was archived after %v", took)
			}
			check(t, "the end", letters.String(), "letters [0], outcomes []")
			check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 2)
		})
	}
}

func TestARecordIsArchivedOnlyWithItsLetter(t *testing.T) {
	withBadJob(t, func(t *testing.T, n *node, letters *memoryLetters) {
		letters.err = kafka.LeaderNotAvailable
		n.succeed()
		n.failFirst(time.Minute)
		check(t, "without a store", letters.String(), fmt.Sprint("letters [], outcomes ", []Outcome{Retried}))
		check(t, "stored state", n.persister.state("g", topicT, 0).records[0], storedRecord{available, 7})

		n.append(0, 2)
		time.Sleep(time.Second)
		check(t, "new records", n.fetch("a", 2, time.Second), "0: 3-4*1")
		check(t, "reject", n.acknowledge("a", 0, 3, 3, ackReject), kafka.None)
		check(t, "a rejected record", letters.String(), fmt.Sprint("letters [], outcomes ", []Outcome{Retried, Lost}))

		letters.err = nil
		check(t, "accept", n.acknowledge("a", 0, 4, 4, ackAccept), kafka.None)
		n.failFirst(time.Minute)
		check(t, "with a store", letters.String(), fmt.Sprint("letters [0], outcomes ", []Outcome{Retried, Lost}))
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 5)
	})
}

func TestSlowRetriesLeaveTimeForNewRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, letters := newNode(t, 1, "share.auto.offset.reset", "earliest"), &memoryLetters{}
		defer n.close()
		letters.attach(n)
		const bad = 20
		n.append(0, bad)
		work := func(d time.Duration) {
			for until := time.Now().Add(d); time.Now().Before(until); {
				var first, last, count int64
				if _, err := fmt.Sscanf(n.fetch("a", 1, time.Second), "0: %d-%d*%d", &first, &last, &count); err != nil {
					continue
				}
				time.Sleep(time.Second) // so the bad records take twice their delay
				kind := ackAccept
				if first < bad {
					kind = ackRelease
				}
				check(t, "acknowledge", n.acknowledge("a", 0, first, last, kind), kafka.None)
				time.Sleep(time.Millisecond)
			}
		}
		work(3 * time.Minute)
		check(t, "without a good record", letters.String(), "letters [], outcomes []")
		n.append(0, 1)
		work(time.Minute)
		synctest.Wait()
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, bad+1)
		check(t, "letters", len(letters.offsets), bad)
	})
}

func TestBadRecordsThatHoldAllLocksLetOneNewRecordPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1, "share.auto.offset.reset", "earliest", "share.partition.max.record.locks", "100")
		defer n.close()
		letters := &memoryLetters{}
		letters.attach(n)
		n.append(0, 100)
		n.append(0, 1000)
		work := func(d time.Duration, good int64) (highest int64) {
			for until := time.Now().Add(d); time.Now().Before(until); time.Sleep(time.Millisecond) {
				var first, last, count int64
				if _, err := fmt.Sscanf(n.fetch("a", 100, time.Second), "0: %d-%d*%d", &first, &last, &count); err != nil {
					continue
				}
				kind := ackRelease
				if first >= good {
					kind = ackAccept
				}
				check(t, "acknowledge", n.acknowledge("a", 0, first, last, kind), kafka.None)
				highest = max(highest, last)
			}
			return highest
		}
		check(t, "the last record of an outage of 35 s", work(35*time.Second, 1100), 102)
		work(25*time.Second, 100)
		synctest.Wait()
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 1100)
	})
}

func TestAWrittenLimitArchivesAtOnceAndIsReported(t *testing.T) {
	withBadJob(t, func(t *testing.T, _ *node, letters *memoryLetters) {
		check(t, "after five deliveries", letters.String(), fmt.Sprint("letters [0], outcomes ", []Outcome{LimitReached}))
	}, "share.delivery.count.limit", "5")
}

func TestKafkasNamesOfTheDelay(t *testing.T) {
	for want, own := range map[string]map[string]string{
		"0s 0s 0s":     {metadata.ShareReleaseMode: "off", metadata.ShareBackoff: "1000"},
		"2s 2s 2s":     {metadata.ShareReleaseMode: "Fixed", metadata.ShareReleaseBackoffMax: "1000"},
		"1s 2s 3s":     {metadata.ShareReleaseMode: "exponential", metadata.ShareReleaseBackoff: "1000", metadata.ShareReleaseBackoffMax: "3000"},
		"1s 1s 1s":     {metadata.ShareReleaseMode: "exponential", metadata.ShareReleaseBackoffMax: "1000"},
		"20s 40s 1m0s": {metadata.ShareReleaseBackoff: "1000", metadata.ShareBackoff: "20000"},
	} {
		config, err := ParseConfig(func(string) string { return "" })
		check(t, "the brokers' settings", err, nil)
		s := config.Settings(own)
		check(t, fmt.Sprint(own), fmt.Sprint(s.dueAt(1, 0), s.dueAt(2, 0), s.dueAt(3, 0)), want)
	}
}
