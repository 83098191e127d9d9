package share

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

//go:embed Member.java
var member []byte

// within bounds each wait: a Java program takes long to start on a busy machine.
const within = 3 * time.Minute

// server starts what the members talk to, which locks records for the time given.
func server(t *testing.T, lock time.Duration) *node.Node {
	settings := map[string]string{"group.share.min.record.lock.duration.ms": "1000", "group.share.record.lock.duration.ms": fmt.Sprint(lock.Milliseconds()),
		"group.share.min.heartbeat.interval.ms": "500", "group.share.heartbeat.interval.ms": "500"}
	if os.Getenv("SHARE_SERVER") == "kafka" {
		k := oracle.StartNodes(t, settings)
		return &node.Node{Addr: k.Addr, Process: k.Process}
	}
	return node.StartNodes(t, settings)
}

// queue is a topic with a share group that takes all of its records.
type queue struct {
	addr, topic, group string
	client             *kgo.Client
	// mayFail is set before the first member starts, if an acknowledgement may fail in this test.
	mayFail bool

	mu      sync.Mutex
	news    chan struct{} // closed, and replaced, with every event
	got     map[place][]delivery
	done    map[place][]string // how it was acknowledged each time
	failed  map[place]bool     // an acknowledgement has failed
	written map[place]string
	told    map[string]int // deliveries by member
}

type place struct {
	partition int32
	offset    int64
}

type delivery struct {
	member string
	count  int
	at     time.Time
}

func newQueue(t *testing.T, addr, topic string, partitions int32) *queue {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, -1, nil, topic); err != nil {
		t.Fatal(err)
	}
	q := &queue{addr: addr, topic: topic, group: "of." + topic, client: client, news: make(chan struct{}), got: map[place][]delivery{},
		done: map[place][]string{}, failed: map[place]bool{}, written: map[place]string{}, told: map[string]int{}}
	request, resource, one := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	one.Name, one.Value = "share.auto.offset.reset", kmsg.StringPtr("earliest")
	resource.ResourceType, resource.ResourceName, resource.Configs = kmsg.ConfigResourceTypeGroupConfig, q.group, append(resource.Configs, one)
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(t.Context(), client)
	if err == nil {
		err = kerr.ErrorForCode(response.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// write writes n records, whose values are numbered.
func (q *queue) write(t *testing.T, what string, n int) {
	t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, kgo.StringRecord(fmt.Sprintf("%s-%d", what, i)))
	}
	if err := q.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range records {
		q.written[place{r.Partition, r.Offset}] = string(r.Value)
	}
}

// note takes in a line of a member.
func (q *queue) note(name, line string) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	var at place
	var count int
	var what string
	var ms int64
	if n, _ := fmt.Sscanf(line, "got %d %d %d %s %d", &at.partition, &at.offset, &count, &what, &ms); n == 5 {
		q.got[at] = append(q.got[at], delivery{name, count, time.UnixMilli(ms)})
		q.told[name]++
	} else if n, _ := fmt.Sscanf(line, "done %d %d %s", &at.partition, &at.offset, &what); n == 3 {
		q.done[at] = append(q.done[at], what)
	} else if n, _ := fmt.Sscanf(line, "failed %d %d", &at.partition, &at.offset); n == 2 && q.mayFail {
		q.failed[at] = true
	} else if line != "left" {
		return fmt.Errorf("%s says %q", name, line)
	}
	close(q.news)
	q.news = make(chan struct{})
	return nil
}

// await waits until something holds of the queue.
func (q *queue) await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	patience := time.After(within)
	for {
		q.mu.Lock()
		good, news := holds(), q.news
		q.mu.Unlock()
		if good {
			return
		}
		select {
		case <-news:
		case <-patience:
			q.mu.Lock()
			defer q.mu.Unlock()
			for at, value := range q.written {
				if len(q.got[at]) == 0 && len(q.got[place{at.partition, at.offset + 1}]) > 0 {
					t.Errorf("%s at %v was never delivered, and the next record was", value, at)
				}
			}
			testrun.TimedOut(t, "after %v: not %s; deliveries %v, %d of %d records done", within, what, q.told, len(q.done), len(q.written))
		}
	}
}

// final reports whether the last acknowledgement of all records of a kind is the given one.
func (q *queue) final(kind, how string) func() bool {
	return func() bool {
		for at, value := range q.written {
			if done := q.done[at]; strings.HasPrefix(value, kind+"-") && (len(done) == 0 || done[len(done)-1] != how) {
				return false
			}
		}
		return true
	}
}

// java starts a member in a process of its own. leave ends its input and waits for it, kill kills it.
func (q *queue) java(t *testing.T, name string) (leave, kill func()) {
	t.Helper()
	program := filepath.Join(t.TempDir(), "Member.java")
	if err := os.WriteFile(program, member, 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", oracle.ClassPath(t, "broker"), program, q.addr, q.group, q.topic)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var problems strings.Builder
	cmd.Stderr = &problems
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var killed bool
	ended := make(chan error, 1)
	go func() {
		lines := bufio.NewScanner(out)
		var wrong error
		for lines.Scan() && wrong == nil {
			wrong = q.note(name, lines.Text())
		}
		io.Copy(io.Discard, out)
		if err := cmd.Wait(); wrong == nil && err != nil {
			wrong = fmt.Errorf("%s: %w\n%s", name, err, problems.String())
		}
		ended <- wrong
	}()
	var waited bool
	wait := func() {
		if waited {
			return
		}
		waited = true
		select {
		case err := <-ended:
			if err != nil && !killed {
				t.Error(err)
			}
		case <-time.After(within):
			cmd.Process.Kill()
			testrun.TimedOut(t, "%s did not leave within %v: %v", name, within, <-ended)
		}
	}
	leave = func() { in.Close(); wait() }
	t.Cleanup(leave)
	return leave, func() { killed = true; cmd.Process.Kill(); wait() }
}

// franz starts a member of franz-go in this process.
func (q *queue) franz(t *testing.T, name string) (leave func()) {
	t.Helper()
	refused := make(chan error, 100)
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(q.addr, ",")...), kgo.ConsumeTopics(q.topic), kgo.ShareGroup(q.group), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
		if err := results.Error(); err != nil {
			select {
			case refused <- err:
			default:
			}
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			var done []string
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				q.note(name, fmt.Sprintf("got %d %d %d %s %d", r.Partition, r.Offset, r.DeliveryCount(), r.Value, time.Now().UnixMilli()))
				how := kgo.AckAccept
				switch kind, _, _ := strings.Cut(string(r.Value), "-"); {
				case kind == "reject":
					how = kgo.AckReject
				case kind == "never", kind == "again" && r.DeliveryCount() < 2:
					how = kgo.AckRelease
				}
				r.Ack(how)
				done = append(done, fmt.Sprintf("done %d %d %s", r.Partition, r.Offset, how))
			})
			if err := client.FlushAcks(context.Background()); err != nil {
				t.Error(err)
			}
			for _, line := range done {
				q.note(name, line)
			}
		}
	}()
	leave = sync.OnceFunc(func() {
		cancel()
		<-ended
		client.Close()
		select {
		case err := <-refused:
			t.Errorf("%s: an acknowledgement was refused: %v", name, err)
		default:
		}
	})
	t.Cleanup(leave)
	return leave
}

// once checks how often records of a kind were delivered, and that the broker counted as we did.
func (q *queue) deliveries(t *testing.T, kind string, times int) {
	t.Helper()
	q.mu.Lock()
	defer q.mu.Unlock()
	wrong := 0
	for at, value := range q.written {
		if !strings.HasPrefix(value, kind+"-") {
			continue
		}
		good := len(q.got[at]) == times
		for i, d := range q.got[at] {
			good = good && d.count == i+1
		}
		if !good {
			if wrong++; wrong < 10 {
				t.Errorf("%s at %v was delivered as %v, want %d times", value, at, q.got[at], times)
			}
		}
	}
}

// trickle writes a record now and then until something holds of the queue.
func (q *queue) trickle(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for i := 0; ctx.Err() == nil; i++ {
			r := kgo.StringRecord(fmt.Sprintf("more-%d", i))
			if err := q.client.ProduceSync(ctx, r).FirstErr(); err == nil {
				q.mu.Lock()
				q.written[place{r.Partition, r.Offset}] = string(r.Value)
				q.mu.Unlock()
			}
			select {
			case <-ctx.Done():
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()
	q.await(t, what, holds)
	cancel()
	<-ended
}

// TestQueue lets members of two clients take the records of a topic: each goes to one of them, unless that one releases it.
func TestQueue(t *testing.T) {
	q := newQueue(t, server(t, time.Minute).Addr, "queue", 3) // a lock that expires would add a delivery
	q.command(t, "config", "set", "group", q.group, "share.delivery.count.limit=5")
	q.java(t, "java 1")
	q.java(t, "java 2")
	leave := q.franz(t, "franz")
	q.trickle(t, "records for every member", func() bool { return len(q.told) == 3 })
	q.write(t, "work", 500)
	q.write(t, "reject", 20)
	q.write(t, "again", 20)
	q.await(t, "all records done", func() bool {
		return q.final("more", "accept")() && q.final("work", "accept")() && q.final("reject", "reject")() && q.final("again", "accept")()
	})
	q.deliveries(t, "more", 1)
	q.deliveries(t, "work", 1)
	q.deliveries(t, "reject", 1)
	q.deliveries(t, "again", 2)

	leave()
	q.write(t, "never", 3)
	q.await(t, "records archived after share.delivery.count.limit deliveries", func() bool {
		n := 0
		for at, value := range q.written {
			if strings.HasPrefix(value, "never-") && len(q.done[at]) >= 5 {
				n++
			}
		}
		return n == 3
	})
	q.write(t, "last", 100)
	q.await(t, "the last records done", q.final("last", "accept"))
	q.deliveries(t, "never", 5)
}

// TestAMemberThatDies holds a record: another member gets it.
func TestAMemberThatDies(t *testing.T) {
	q := newQueue(t, server(t, 2*time.Second).Addr, "dies", 1)
	q.mayFail = true // the lock may expire for the second member too
	q.write(t, "hold", 5)
	_, kill := q.java(t, "first")
	q.await(t, "a record held", func() bool { return len(q.got) > 0 })
	kill()
	q.java(t, "second")
	q.await(t, "all records done", q.final("hold", "accept"))
}

// TestAServerThatDies keeps what was acknowledged, and gives out again what was not.
func TestAServerThatDies(t *testing.T) {
	n := server(t, time.Minute)
	// The test cannot restart a killed Kafka.
	testrun.Needs(t, "the default servers", os.Getenv("SHARE_SERVER") != "kafka")
	q := newQueue(t, n.Addr, "restart", 2)
	q.mayFail = true
	q.java(t, "java")
	q.write(t, "before", 200)
	q.await(t, "some records done", func() bool { return len(q.done) > 20 })
	q.mu.Lock()
	acknowledged := map[place]int{}
	for at := range q.done {
		acknowledged[at] = len(q.got[at])
	}
	q.mu.Unlock()
	n.Kill()
	n.Restart(t)
	q.write(t, "after", 200)
	q.await(t, "all records done", func() bool {
		for at := range q.written {
			// The server may have stored an acknowledgement and died before its response. That record does not come again.
			if len(q.done[at]) == 0 && !q.failed[at] {
				return false
			}
		}
		return q.final("after", "accept")()
	})
	q.mu.Lock()
	defer q.mu.Unlock()
	for at, times := range acknowledged {
		if len(q.got[at]) != times {
			t.Errorf("the record at %v was acknowledged, and came again", at)
		}
	}
}
