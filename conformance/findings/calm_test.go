package findings

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	voters    = 3
	bulkTopic = "bulk"
)

// ofTheMachine are true findings on a test machine whose disk is full or busy.
var ofTheMachine = []finding.Code{"disk.nearly_full", "disk.slow", "disk.saturated"}

func length(t *testing.T) time.Duration {
	text := os.Getenv("FINDINGS_SECONDS")
	switch {
	case text != "":
		seconds, err := strconv.Atoi(text)
		if err != nil {
			t.Fatalf("FINDINGS_SECONDS: %v", err)
		}
		return time.Duration(seconds) * time.Second
	case testrun.Long():
		return 10 * time.Minute
	}
	return 40 * time.Second
}

func TestNoFalseAlarm(t *testing.T) {
	span := length(t)
	c := startCluster(t)
	end := time.Now().Add(span)
	load := node.StartLoad(t, c.addrs...)
	stop := c.background(c.writeBulk, c.readBulk, c.examine)

	c.enter("under load")
	time.Sleep(span / 10)

	c.enter("in a roll")
	c.roll(span / 12)
	load.Flows()

	c.enter("while a new broker is filled")
	c.start(voters)
	node.Await(t, "the new broker has its share", c.filled)

	c.enter("in a drain")
	c.millrace("cluster", "drain", "1")

	c.enter("afterwards")
	time.Sleep(max(time.Until(end), finding.Interval))
	stop()
	load.Check()
	if t.Logf("doctor ran %d times", c.examined); c.examined < 5 {
		t.Error("that is too seldom")
	}
}

// cluster is three nodes with both roles, and a fourth that is a broker alone and starts later.
type cluster struct {
	t        *testing.T
	members  []oracle.Member
	running  []*process.Process
	addrs    []string // of the first three
	client   *kgo.Client
	phase    atomic.Pointer[string]
	examined int
}

func startCluster(t *testing.T) *cluster {
	c := &cluster{t: t, members: oracle.Members(t, voters+1, nil), running: make([]*process.Process, voters+1)}
	var quorum []string
	for i, m := range c.members[:voters] {
		quorum = append(quorum, fmt.Sprintf("%d@%s", i+1, m.ControllerAddr))
		c.addrs = append(c.addrs, m.Addr)
	}
	for i, m := range c.members {
		own := map[string]string{
			"node.id": fmt.Sprint(i + 1), "controller.quorum.voters": strings.Join(quorum, ","),
			"default.replication.factor": "3", "min.insync.replicas": "2", "offsets.topic.num.partitions": "3",
			"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3",
			"share.coordinator.state.topic.replication.factor": "3", "balance.bytes.per.second": "1500000",
		}
		if i == voters {
			own["process.roles"], own["listeners"] = "broker", "PLAINTEXT://"+m.Addr
		}
		c.must(os.WriteFile(m.Properties, []byte(oracle.Properties(m.Addr, m.ControllerAddr, m.Dir, own)), 0o644))
		if out, errOut, err := node.Run(t, "", "storage", "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", m.Properties); err != nil {
			t.Fatalf("format: %v\n%s%s", err, out, errOut)
		}
	}
	for i := range voters {
		c.start(i)
	}
	oracle.AwaitBrokers(t, c.addrs, time.Minute)
	c.client = c.newClient()
	c.millrace("topic", "create", bulkTopic, "--partitions", "12", "--config", "segment.bytes=1048576")
	c.enter("at the start")
	return c
}

func (c *cluster) start(i int) {
	c.running[i] = process.Start(c.t, fmt.Sprint("node ", i+1), exec.Command(node.Binary(c.t), "server", c.members[i].Properties))
}

func (c *cluster) newClient(more ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(more, kgo.SeedBrokers(c.addrs...), kgo.MetadataMinAge(100*time.Millisecond), kgo.AlwaysRetryEOF(),
		kgo.UnknownTopicRetries(-1), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	c.must(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) enter(phase string) {
	c.t.Log(time.Now().Format(time.TimeOnly), phase)
	c.phase.Store(&phase)
}

func (c *cluster) command(args ...string) *exec.Cmd {
	return exec.Command(node.Binary(c.t), slices.Insert(args, min(len(args), 2), "--bootstrap-server="+strings.Join(c.addrs, ","))...)
}

func (c *cluster) millrace(args ...string) {
	c.t.Helper()
	p := process.Start(c.t, strings.Join(args, " "), c.command(args...))
	if err := p.Await(c.t, 5*time.Minute); err != nil {
		c.t.Fatalf("millrace %s: %v\n%s", strings.Join(args, " "), err, p.Output())
	}
}

// background runs functions until stop is called or the test ends.
func (c *cluster) background(all ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	for _, run := range all {
		running.Go(func() { run(ctx) })
	}
	c.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// roll runs `cluster roll`, and keeps each node away for a time.
func (c *cluster) roll(away time.Duration) {
	asked := c.t.TempDir()
	roll := process.Start(c.t, "cluster roll", c.command("cluster", "roll", "--since", "now", "--timeout", "5m", "--", "touch", asked+"/{id}"))
	for ; !roll.Exited(); time.Sleep(20 * time.Millisecond) { // a file has no event to wait for
		for i := range voters {
			if os.Remove(filepath.Join(asked, fmt.Sprint(i+1))) == nil {
				c.must(c.running[i].Stop(c.t, time.Minute))
				time.Sleep(away)
				c.start(i)
			}
		}
	}
	if err := roll.Await(c.t, time.Second); err != nil {
		c.t.Fatalf("cluster roll: %v\n%s", err, roll.Output())
	}
}

// filled returns nil when the fourth broker has replicas, and nothing moves any more.
func (c *cluster) filled() error {
	topics, err := kadm.NewClient(c.client).ListTopics(c.t.Context())
	if err != nil {
		return err
	}
	has := false
	topics.EachPartition(func(p kadm.PartitionDetail) { has = has || slices.Contains(p.ISR, voters+1) })
	status, err := moves.Read(c.t.Context(), c.client)
	if err == nil && (!has || len(status.Moving)+status.Planned > 0) {
		err = fmt.Errorf("the balancer says %+v", status)
	}
	return err
}

// writeBulk writes 200 kB a second.
func (c *cluster) writeBulk(ctx context.Context) {
	for n := 0; retry.Sleep(ctx, 100*time.Millisecond) == nil; {
		var records []*kgo.Record
		for range 20 {
			n++
			records = append(records, &kgo.Record{Topic: bulkTopic, Key: fmt.Append(nil, n), Value: make([]byte, 1000)})
		}
		if err := c.client.ProduceSync(ctx, records...).FirstErr(); err != nil && ctx.Err() == nil {
			c.t.Errorf("a write fails %s: %v", *c.phase.Load(), err)
			return
		}
	}
}

func (c *cluster) readBulk(ctx context.Context) {
	member := c.newClient(kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(bulkTopic))
	for ctx.Err() == nil {
		member.PollFetches(ctx)
	}
}

// examine runs doctor more often than a finding lingers, and reports each false alarm once.
func (c *cluster) examine(ctx context.Context) {
	reported := map[string]bool{}
	for ; retry.Sleep(ctx, 2*time.Second) == nil; c.examined++ {
		phase := *c.phase.Load()
		out, errOut, err := node.Run(c.t, "", "doctor", "--output", "json", "-b", strings.Join(c.addrs, ","))
		if out == "" {
			c.t.Errorf("doctor prints nothing %s: %v\n%s", phase, err, errOut)
		}
		for text := range strings.Lines(out) {
			var line struct {
				Level, Subject string
				Code           finding.Code
			}
			if err := json.Unmarshal([]byte(text), &line); err != nil {
				c.t.Errorf("doctor prints %q: %v", text, err)
			}
			key := fmt.Sprint(line)
			if line.Level == "ok" || line.Level == "note" || slices.Contains(ofTheMachine, line.Code) || reported[key] {
				continue
			}
			reported[key] = true
			c.t.Errorf("a false alarm %s: %s", phase, text)
		}
	}
}
