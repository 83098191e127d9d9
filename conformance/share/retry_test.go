package share

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// command runs millrace against the cluster of the queue.
func (q *queue) command(t *testing.T, args ...string) string {
	t.Helper()
	out, problems, err := node.Run(t, "", append(args, "-b", q.addr)...)
	if err != nil {
		t.Fatalf("millrace %s: %v\n%s%s", strings.Join(args, " "), err, out, problems)
	}
	return out
}

// delaying starts a cluster, for a test that Apache Kafka cannot pass.
func delaying(t *testing.T) *node.Node {
	// Kafka has no retry delay.
	testrun.Needs(t, "the default servers", os.Getenv("SHARE_SERVER") != "kafka")
	return server(t, time.Minute)
}

// TestRetryDelay has unchanged clients release a record until it is a dead letter.
func TestRetryDelay(t *testing.T) {
	backoff := 200 * time.Millisecond
	if testrun.Long() {
		backoff = time.Second
	}
	addr := delaying(t).Addr
	for name, join := range map[string]func(*testing.T, *queue){
		"java":  func(t *testing.T, q *queue) { q.java(t, "java") },
		"franz": func(t *testing.T, q *queue) { q.franz(t, "franz") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q, letters := newQueue(t, addr, name, 1), "dlq."+name
			q.command(t, "topic", "create", letters, "--partitions", "1", "--config", "errors.deadletterqueue.group.enable=true")
			q.command(t, "config", "set", "group", q.group, fmt.Sprint("share.retry.backoff.ms=", backoff.Milliseconds()),
				"errors.deadletterqueue.topic.name="+letters, "share.delivery.count.limit=5")
			join(t, q)
			q.write(t, "work", 1) // the first record of a JVM is slow
			q.await(t, "a record done", q.final("work", "accept"))
			q.write(t, "never", 1)
			failing := place{0, 1}
			q.await(t, "five deliveries", func() bool { return len(q.done[failing]) == 5 })
			q.deliveries(t, "never", 5)
			got := q.got[failing]
			for i := range 4 {
				gap := got[i+1].at.Sub(got[i].at)
				if t.Logf("gap %d: %v", i+1, gap); gap < backoff<<i {
					t.Errorf("delivery %d came after %v, want at least %v", i+2, gap, backoff<<i)
				}
			}
			testrun.Await(t, within, "the group has no lag", func() bool {
				return strings.Contains(q.command(t, "group", "describe", q.group, "-o", "json"), `"offset":2`)
			})
			ends, err := kadm.NewClient(q.client).ListEndOffsets(t.Context(), letters)
			if end, _ := ends.Lookup(letters, 0); err != nil || end.Offset != 1 {
				t.Errorf("%d dead letters: %v", end.Offset, err)
			}
		})
	}
}

// TestRetryDelayThroughKills kills one node after the other while records wait. With one node, each kill hits the leader.
func TestRetryDelayThroughKills(t *testing.T) {
	kills := 2
	if testrun.Long() {
		kills = 20
	}
	n := delaying(t)
	q := newQueue(t, n.Addr, "kills", 3)
	q.mayFail = true
	q.command(t, "config", "set", "group", q.group, "share.retry.backoff.ms=500", "share.delivery.count.limit=10")
	q.java(t, "java")
	for range kills {
		q.write(t, "again", 30)
		q.write(t, "work", 300)
		q.await(t, "all records delivered", func() bool { return len(q.got) == len(q.written) })
		n.Kill()
		n.Restart(t)
	}
	q.await(t, "all records done", func() bool {
		for at, value := range q.written {
			// The server may have stored the acceptance, and died before its response.
			got, retried := q.got[at], strings.HasPrefix(value, "again-")
			if !slices.Contains(q.done[at], "accept") && (!q.failed[at] || retried && got[len(got)-1].count < 2) {
				return false
			}
		}
		return true
	})
	q.mu.Lock()
	defer q.mu.Unlock()
	for at, done := range q.done {
		if i := slices.Index(done, "accept"); i >= 0 && i < len(done)-1 {
			t.Errorf("the record at %v was accepted, and came again: %v", at, done)
		}
	}
}

// TestKafkaTakesOverALongRange exports a state that spans fifty times Kafka's limit on locks.
func TestKafkaTakesOverALongRange(t *testing.T) {
	testrun.NeedsLong(t)
	const records = 100_000
	n := node.Start(t, nil)
	q := newQueue(t, n.Addr, "long", 1)
	q.command(t, "config", "set", "group", q.group, "share.retry.backoff.ms=3600000")
	for range records / 100 {
		q.write(t, "again", 1)
		q.write(t, "work", 99)
	}
	leave := q.franz(t, "millrace")
	q.await(t, "all records delivered", func() bool { return len(q.done) == records })
	leave()
	if out := q.command(t, "group", "describe", q.group); !strings.Contains(out, "1,000 records, for a retry") {
		t.Errorf("group describe prints\n%s", out)
	}
	n.Stop(t, time.Minute)

	dir := t.TempDir()
	data, file := filepath.Join(dir, "data"), filepath.Join(dir, "server.properties")
	out, problems, err := node.Run(t, "", "storage", "export", "-c", n.Properties, "--to", data)
	if err != nil || !strings.Contains(out+problems, "share.retry.backoff.ms=3600000 of group of.long, which Kafka does not have") {
		t.Fatalf("storage export: %v\n%s%s", err, out, problems)
	}
	if err := os.WriteFile(file, []byte(oracle.Properties(n.Addr, n.ControllerAddr, data)), 0o644); err != nil {
		t.Fatal(err)
	}
	oracle.On(t, file, n.Addr, n.ControllerAddr, data)
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	if err := q.client.ProduceSync(ctx, kgo.StringRecord("last-0")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	q.java(t, "kafka")
	q.await(t, "the unfinished records done", func() bool { return len(q.done[place{0, records}]) > 0 && q.final("again", "accept")() })
	q.deliveries(t, "again", 2)
	q.deliveries(t, "work", 1)
}
