package sharepartition

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// failed returns a node whose only record has failed just now, long after the node became its leader, and the session of member a.
func failed(t *testing.T, backoffMs string) (*node, *Session) {
	n := newNode(t, 1, "share.auto.offset.reset", "earliest", metadata.ShareBackoff, backoffMs)
	time.Sleep(24 * time.Hour)
	session := n.join("a", 1)
	n.append(0, 1)
	check(t, "first delivery", n.fetch("a", 1, time.Second), "0: 0-0*1")
	check(t, "release", n.acknowledge("a", 0, 0, 0, ackRelease), kafka.None)
	return n, session
}

// next checks the result of a fetch that waits, and how long it takes.
func (n *node) next(want string, after time.Duration) {
	n.t.Helper()
	begun := time.Now()
	check(n.t, "fetch", n.fetch("a", 1, 2*time.Hour), want)
	check(n.t, "the wait for "+want, time.Since(begun), after)
}

func (n *node) waiting() (records int64) {
	synctest.Wait()
	for _, p := range n.shares.Stats().Partitions {
		records += p.Waiting
	}
	return records
}

func TestEachKindOfFailureDoublesTheDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, session := failed(t, "1000")
		defer n.close()
		n.set("share.delivery.count.limit", "5")
		check(t, "waiting records", n.waiting(), 1)
		n.next("0: 0-0*2", time.Second)
		check(t, "waiting records after the delay", n.waiting(), 0)
		n.next("0: 0-0*3", 30*time.Second+2*time.Second) // the lock expires
		n.join("b", 2)
		session.Close()
		n.join("a", 1)
		n.next("0: 0-0*4", 4*time.Second)
		check(t, "release", n.acknowledge("a", 0, 0, 0, ackRelease), kafka.None)
		n.next("0: 0-0*5", 8*time.Second)
		check(t, "last release", n.acknowledge("a", 0, 0, 0, ackRelease), kafka.None)
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 1)
	})
}

func TestAChangedDelayAppliesToLaterFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := failed(t, "5000")
		defer n.close()
		n.set(metadata.ShareBackoff, "3600000")
		n.next("0: 0-0*2", 5*time.Second)
		check(t, "release", n.acknowledge("a", 0, 0, 0, ackRelease), kafka.None)
		time.AfterFunc(10*time.Minute, func() { n.set(metadata.ShareBackoff, "0") })
		n.next("0: 0-0*3", 10*time.Minute)
	})
}

func TestANewLeaderBeginsTheDelayAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := failed(t, "10000")
		defer n.close()
		time.Sleep(5 * time.Second)
		n.lead(0, 1, 2)
		n.lead(0, 2, 1)
		n.append(0, 1) // the replica is a new one
		time.Sleep(3 * time.Second)
		n.lead(0, 3, 1) // the leadership goes on
		n.next("0: 0-0*2", 7*time.Second)
	})
}

func TestADelayOutlastsTheSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, session := failed(t, "12000")
		defer n.close()
		session.Close()
		for second := 0; second < 20; second += 5 { // a member connects for 1 s every 5 s
			check(t, fmt.Sprint("waiting records at second ", second), n.waiting() == 1, second < 12)
			session = n.join("a", 1)
			check(t, fmt.Sprint("a delivery at second ", second), n.fetch("a", 1, time.Second) != "", second == 15)
			session.Close()
			time.Sleep(4 * time.Second)
		}
		time.Sleep(24 * time.Second)
		check(t, "partitions after the delay", len(n.shares.Stats().Partitions), 0)
	})
}

func TestWhatEndsADelayWithoutSessions(t *testing.T) {
	for want, end := range map[string]func(*node){
		"0: 0-0*1": func(n *node) { // a reset of the group
			n.persister.set(func(m *memoryPersister) {
				s := m.state("g", topicT, 0)
				s.epoch++
				clear(s.records)
			})
		},
		"0: 0-0*2": func(n *node) { n.set(metadata.ShareBackoff, "0") },
	} {
		synctest.Test(t, func(t *testing.T) {
			n, session := failed(t, "3600000")
			defer n.close()
			session.Close()
			synctest.Wait()
			end(n)
			n.join("a", 1)
			n.next(want, 0)
		})
	}
}

func TestTheDelayHasALimit(t *testing.T) {
	settings := Settings{Backoff: time.Hour - 1, BackoffMax: time.Hour}
	check(t, "the delay after very many failures", settings.dueAt(1<<14, 0), time.Hour)
	state := &State{next: maxSpan - 3, runs: []run{{count: 1, until: 1}, {first: 1, last: maxSpan - 4, status: archived}}}
	settings.RecordLocks = 2000
	check(t, "room in a long range", state.acquirable(&settings), 3)
}

// The share coordinator merges only equal batches, and refuses all writes once a snapshot exceeds 1 MB.
func TestFinishedRecordsFarBehindTheStartAreStoredAlike(t *testing.T) {
	b := &board{t: t}
	for _, command := range []string{"group locks=20000", "backoff 1h 1h", "log 0-19999", "fetch a 20000",
		"ack a 0-0=release 1-1=accept 10001-10004=accept,gap,accept,release"} {
		b.run(strings.Fields(command))
	}
	check(t, "the write", b.run([]string{"write"}), "start offset 0, delivery complete count 4\n"+
		"0-0 available*1\n1-1 acknowledged*1\n10001-10003 archived*25\n10004-10004 available*1\n")
}

// Waiting records that the log has deleted give up their locks, and the stored state stops showing them.
func TestDeletedRecordsDoNotWait(t *testing.T) {
	for _, c := range []struct {
		records int
		after   time.Duration
	}{{100, 0}, {1, 2 * time.Hour}} { // all locks are taken; the record becomes due
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, 1, "share.auto.offset.reset", "earliest", metadata.ShareBackoff, "3600000",
				"share.partition.max.record.locks", "100")
			defer n.close()
			end := int64(c.records)
			n.join("a", 1)
			n.append(0, c.records)
			n.fetch("a", c.records, time.Second)
			check(t, "release", n.acknowledge("a", 0, 0, end-1, ackRelease), kafka.None)
			n.replicas.DeleteRecords("t", 0, end, time.Minute, func(_ int64, err error) { check(t, "deletion", err, nil) })
			time.Sleep(time.Second + c.after)
			check(t, "a fetch of nothing", n.fetch("a", 1, time.Second), "")
			check(t, "stored start offset", n.persister.state("g", topicT, 0).start, end)
			n.append(0, 1)
			check(t, "the next record", n.fetch("a", 1, time.Second), fmt.Sprintf("0: %d-%[1]d*1", end))
		})
	}
}

func TestAResetActsAfterAMemberHasLeftDuringTheRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, session := failed(t, "3600000")
		defer n.close()
		session.Close()
		time.Sleep(time.Minute)
		n.persister.set(func(m *memoryPersister) { m.block = true })
		session = n.join("a", 1)
		n.fetch("a", 1, time.Second)
		session.Close()
		n.persister.unblock()
		synctest.Wait()
		n.persister.set(func(m *memoryPersister) { clear(m.state("g", topicT, 0).records) })
		n.join("a", 1)
		n.next("0: 0-0*1", 0)
	})
}

// A member's last request may come on another connection than its fetch, which then ends after the session.
func TestAResetActsAfterAFetchHasOutlastedTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, session := failed(t, "3600000")
		defer n.close()
		time.Sleep(time.Minute)
		_, done := n.startFetch("a", 1, time.Second, 0)
		session.Close()
		<-done
		synctest.Wait()
		n.persister.set(func(m *memoryPersister) { clear(m.state("g", topicT, 0).records) })
		n.join("a", 1)
		n.next("0: 0-0*1", 0)
	})
}

// The stored state would show the record as waiting until a later one is acknowledged.
func TestAWaitingRecordThatIsCompactedAwayLeavesTheStoredState(t *testing.T) {
	b := &board{t: t}
	for _, command := range []string{"group", "backoff 1s 1s", "log 0-0 1-9", "fetch a 10", "ack a 0-0=release 1-9=accept", "write", "written",
		"log 1-9", "wait 1s", "fetch a 10"} {
		b.run(strings.Fields(command))
	}
	check(t, "the write", b.run([]string{"write"}), "start offset 10, delivery complete count 0\n")
}
