package faults_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// wide is the number of partitions of the topics here.
const wide = 100

// apacheKafka runs on the JVM options of its own start script.
func apacheKafka(t *testing.T) product {
	java := []string{"java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
		"-XX:+ExplicitGCInvokesConcurrent", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", oracle.ClassPath(t, "broker")}
	return product{"Apache Kafka", append(slices.Clip(java), "kafka.tools.StorageTool"), append(slices.Clip(java), "kafka.Kafka")}
}

// trio is a cluster with a client of its own.
type trio struct {
	*cluster
	admin *kgo.Client
}

func (p product) start(t *testing.T, settings ...string) *trio {
	c := &trio{cluster: p.cluster(t, t.TempDir(), settings...)}
	c.admin = c.client()
	t.Cleanup(c.admin.Close)
	return c
}

// create creates the topic t.
func (c *trio) create(replicas int16, settings map[string]*string) {
	settings["min.insync.replicas"] = kadm.StringPtr("2")
	admin := kadm.NewClient(c.admin)
	await(c.t, "three brokers", func() bool { // each leads as many partitions as the others then
		all, err := admin.ListBrokers(c.t.Context())
		return err == nil && len(all) == nodes
	})
	if _, err := admin.CreateTopic(c.t.Context(), wide, replicas, settings, topic); err != nil {
		c.t.Fatal(err)
	}
}

// seen returns the partitions of the topic as a node knows them, nil where it does not know all nodes and partitions.
func (c *trio) seen(by int) []kmsg.MetadataResponseTopicPartition {
	r, name := kmsg.NewPtrMetadataRequest(), topic
	r.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	answer, err := c.admin.Broker(by).RetriableRequest(ctx, r)
	if err != nil {
		return nil
	}
	m := answer.(*kmsg.MetadataResponse)
	if len(m.Brokers) != nodes || len(m.Topics) != 1 || len(m.Topics[0].Partitions) != wide {
		return nil
	}
	slices.SortFunc(m.Topics[0].Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return int(a.Partition - b.Partition) })
	return m.Topics[0].Partitions
}

// settle waits until every node knows that all replicas are in sync and the first of each partition leads it, and returns the partitions.
func (c *trio) settle() (settled []kmsg.MetadataResponseTopicPartition) {
	c.t.Helper()
	await(c.t, "all replicas are in sync, and the preferred ones lead", func() bool {
		preferred := true
		for id := 1; id <= nodes; id++ {
			settled = c.seen(id)
			if settled == nil {
				return false
			}
			for _, p := range settled {
				if len(p.ISR) != len(p.Replicas) {
					return false
				}
				preferred = preferred && p.Leader == p.Replicas[0]
			}
		}
		if !preferred {
			kadm.NewClient(c.admin).ElectLeaders(c.t.Context(), kadm.ElectPreferredReplica, nil)
		}
		return preferred
	})
	return settled
}

// controller returns the node that is the active controller, and its epoch.
func (c *trio) controller() (id int, epoch int32) {
	await(c.t, "there is an active controller", func() bool {
		r := kmsg.NewPtrDescribeQuorumRequest()
		r.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
		answer, err := r.RequestWith(c.t.Context(), c.admin)
		if err != nil || len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1 {
			return false
		}
		id, epoch = int(answer.Topics[0].Partitions[0].LeaderID), answer.Topics[0].Partitions[0].LeaderEpoch
		return id > 0
	})
	return id, epoch
}

// writers write to each partition of the topic with acks=all: one record after the other, each with the number that is its offset.
type writers struct {
	stop func() // returns when all records are acknowledged

	mu    sync.Mutex
	next  [wide]int64     // those below were acknowledged
	since time.Time       // the fault
	again [wide]time.Time // when the first record was acknowledged that was sent since
	err   error
}

func (c *trio) write(size int, pause time.Duration) *writers {
	w := &writers{}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	// A produce request times out after a second: what the server has to answer it, and the way. The way is also all that this client gives to
	// a connection and to a request for metadata. It asks any node for that, the lost one as well, and would measure its own patience.
	const way = 100 * time.Millisecond
	client := c.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.DialTimeout(way), kgo.RequestTimeoutOverhead(way), kgo.ProduceRequestTimeout(time.Second-way),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))
	w.stop = func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(func() {
		w.mu.Lock()
		if w.err != nil && c.t.Skipped() { // by a time-out
			c.t.Error(w.err)
		}
		w.mu.Unlock()
		cancel()
		client.Close() // ends what would never be acknowledged
		running.Wait()
	})
	padding := strings.Repeat(".", size)
	for p := range w.next {
		running.Go(func() {
			for n := int64(0); ctx.Err() == nil; n++ {
				sent := time.Now()
				record := &kgo.Record{Partition: int32(p), Value: fmt.Append(nil, n, " ", padding)}
				err := client.ProduceSync(context.Background(), record).FirstErr()
				if err == nil && record.Offset != n {
					err = fmt.Errorf("it has offset %d", record.Offset)
				}
				if err != nil {
					w.mu.Lock()
					w.err = errors.Join(w.err, fmt.Errorf("partition %d, record %d: %w", p, n, err))
					w.mu.Unlock()
					return
				}
				w.acknowledged(p, sent)
				time.Sleep(pause)
			}
		})
	}
	return w
}

func (w *writers) acknowledged(p int, sent time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.next[p]++
	if w.again[p].IsZero() && sent.After(w.since) {
		w.again[p] = time.Now()
	}
}

// longest does something, and returns the longest time from then to an acknowledgement of a record that was sent since, over some partitions.
func (w *writers) longest(t *testing.T, over []int, do func()) (longest time.Duration) {
	t.Helper()
	w.mu.Lock()
	w.since, w.again = time.Now(), [wide]time.Time{}
	w.mu.Unlock()
	do()
	await(t, "records are acknowledged again", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.err != nil {
			t.Fatal(w.err)
		}
		for _, p := range over {
			if w.again[p].IsZero() {
				return false
			}
			longest = max(longest, w.again[p].Sub(w.since))
		}
		return true
	})
	return longest
}

func (w *writers) written() (sum int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.next {
		sum += n
	}
	return sum
}

// failure is a fault with the bounds of what it may cost.
type failure struct {
	name          string
	median, worst time.Duration
	strike        func(c *trio, id int) (heal func())
}

var failures = []failure{
	{"killed", 700 * time.Millisecond, 1500 * time.Millisecond, func(c *trio, id int) func() {
		c.proc[id].Kill()
		return func() { c.start(id) }
	}},
	{"hung", 2500 * time.Millisecond, 4 * time.Second, func(c *trio, id int) func() {
		c.proc[id].Signal(syscall.SIGSTOP)
		return func() { c.proc[id].Signal(syscall.SIGCONT) }
	}},
	{"cut off", 2500 * time.Millisecond, 4 * time.Second, func(c *trio, id int) func() { return c.net.isolate(id) }},
	{"disk stalled", 10 * time.Second, 10 * time.Second, func(c *trio, id int) func() {
		c.disk[id].Stall(c.data(id))
		return func() {
			if err := c.disk[id].Resume(); err != nil {
				c.t.Error(err)
			}
		}
	}},
}

// failover measures how long the partitions that a node led take no records after each kind of fault. Two of five times the node is the
// active controller.
func (c *trio) failover(rounds int, kinds []failure, judged bool) {
	c.create(nodes, map[string]*string{})
	all := make([]int, wide)
	for p := range all {
		all[p] = p
	}
	w := c.write(100, 10*time.Millisecond)
	table := &strings.Builder{}
	var slow []string
	for _, kind := range kinds {
		var took []time.Duration
		for round := range rounds {
			partitions := c.settle()
			w.longest(c.t, all, func() {})
			id, _ := c.controller()
			what := "the active controller"
			if round%5%2 == 0 {
				id, what = 1+id%nodes, "no active controller"
			}
			var led []int
			for p := range partitions {
				if int(partitions[p].Leader) == id {
					led = append(led, p)
				}
			}
			var heal func()
			took = append(took, w.longest(c.t, led, func() { heal = kind.strike(c, id) }))
			c.t.Logf("%s: node %d, %s, leads %d partitions and is %s: %.2f s", c.name, id, what, len(led), kind.name, took[round].Seconds())
			heal()
			c.await()
		}
		slices.Sort(took)
		median, worst := took[len(took)/2], took[len(took)-1]
		fmt.Fprintf(table, "| %s | %s | %.2f s | %.2f s |\n", c.name, kind.name, median.Seconds(), worst.Seconds())
		if judged && (median > kind.median || worst > kind.worst) {
			slow = append(slow, fmt.Sprintf("%s: the median is %v and the worst %v; want %v and %v",
				kind.name, median, worst, kind.median, kind.worst))
		}
	}
	if w.stop(); w.err != nil {
		c.t.Error(w.err)
	}
	c.t.Logf("from a fault to the next acknowledged write on every partition that the node led\n| | the node is | median | worst |\n|---|---|---|---|\n%s", table)
	if judged {
		node.Verify(c.t, c.server[0], address(1)+":9092")
	}
	if len(slow) > 0 {
		testrun.TimedOut(c.t, "%s", strings.Join(slow, "\n"))
	}
}

// TestFailover has a node of three fail in each way, FAILOVER_ROUNDS times, while a client writes to 100 partitions with acks=all, and holds
// the time until all of them take records again to its bounds. Otherwise it kills one node, and has time. FAILOVER_KINDS takes some of the
// kinds alone, as in "hung,cut off".
func TestFailover(t *testing.T) {
	p := millrace(t) // before there is no way to the modules
	if !apart.Run(t) {
		return
	}
	if rounds := number("FAILOVER_ROUNDS", 0); rounds > 0 {
		p.start(t).failover(rounds, chosen(), true)
		return
	}
	killed := failures[0]
	killed.median, killed.worst = 15*time.Second, 15*time.Second
	p.start(t).failover(1, []failure{killed}, true)
}

// TestFailoverOfApacheKafka measures the same of Apache Kafka. A stalled disk costs it nothing here: it acknowledges before it syncs.
func TestFailoverOfApacheKafka(t *testing.T) {
	rounds := number("FAILOVER_ROUNDS", 0)
	testrun.Needs(t, "FAILOVER_ROUNDS", rounds != 0)
	p := apacheKafka(t)
	if apart.Run(t) {
		p.start(t).failover(rounds, chosen(), false)
	}
}

func chosen() []failure {
	names := os.Getenv("FAILOVER_KINDS")
	return slices.DeleteFunc(slices.Clone(failures), func(f failure) bool { return names != "" && !slices.Contains(strings.Split(names, ","), f.name) })
}

// TestNoFalseFencing has three nodes under full load for FENCING_SECONDS. Each is late then, and none may be taken for dead.
func TestNoFalseFencing(t *testing.T) {
	seconds := number("FENCING_SECONDS", 0)
	testrun.Needs(t, "FENCING_SECONDS", seconds != 0)
	p := millrace(t)
	if !apart.Run(t) {
		return
	}
	c := p.start(t, "log.retention.check.interval.ms=10000", "balance.mode=off") // every change of a leader counts as a fencing
	c.create(nodes, map[string]*string{"segment.bytes": kadm.StringPtr("10000000"), "retention.bytes": kadm.StringPtr("10000000")})
	before := c.settle()
	controller, epoch := c.controller()
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(seconds)*time.Second)
	defer cancel()
	var written, read atomic.Int64
	var running sync.WaitGroup
	running.Go(func() {
		reader := c.client(kgo.ConsumeTopics(topic))
		defer reader.Close()
		for ctx.Err() == nil {
			read.Add(int64(reader.PollFetches(ctx).NumRecords()))
		}
	})
	writer := c.client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer writer.Close()
	for value := make([]byte, 1000); ctx.Err() == nil; { // Produce waits while the client holds as many records as it may
		writer.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
			written.Add(1)
		})
	}
	if err := writer.Flush(t.Context()); err != nil {
		t.Error(err)
	}
	running.Wait()
	t.Logf("%d MB were written and %d MB read in %d s", written.Load()/1000, read.Load()/1000, seconds)
	for id := 1; id <= nodes; id++ {
		if n := c.metric(id, "kafka_controller_kafkacontroller_timedoutbrokerheartbeatcount"); n != 0 {
			t.Errorf("node %d fenced %v brokers", id, n)
		}
	}
	if now, later := c.controller(); later != epoch {
		t.Errorf("node %d is the active controller in epoch %d; it was node %d in epoch %d", now, later, controller, epoch)
	}
	for i, p := range c.settle() {
		if p.LeaderEpoch != before[i].LeaderEpoch {
			t.Errorf("partition %d had leader %d in epoch %d, and has %d in epoch %d", i, before[i].Leader, before[i].LeaderEpoch, p.Leader, p.LeaderEpoch)
		}
	}
}

// metric returns a figure of a node.
func (c *trio) metric(id int, name string) float64 {
	c.t.Helper()
	answer, err := http.Get("http://" + address(id) + ":9644/metrics")
	if err != nil {
		c.t.Fatal(err)
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	for line := range strings.Lines(string(page)) {
		if value, is := strings.CutPrefix(line, name+" "); is {
			if f, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err == nil {
				return f
			}
		}
	}
	c.t.Fatalf("node %d has no metric %s", id, name)
	return 0
}

// TestReassignmentUnderLoad writes to 100 partitions for REASSIGNMENT_SECONDS, and goes on while kafka-reassign-partitions moves one of the
// two replicas of each to another node: all get there, and nothing that was acknowledged is lost.
func TestReassignmentUnderLoad(t *testing.T) {
	seconds := number("REASSIGNMENT_SECONDS", 0)
	testrun.Needs(t, "REASSIGNMENT_SECONDS", seconds != 0)
	p := millrace(t)
	if !apart.Run(t) {
		return
	}
	const throttle = 20_000_000
	c := p.start(t)
	c.create(2, map[string]*string{})
	before := c.settle()
	w := c.write(1000, 10*time.Millisecond)
	time.Sleep(time.Duration(seconds) * time.Second) // so that there is something to move

	type move struct {
		Topic     string  `json:"topic"`
		Partition int32   `json:"partition"`
		Replicas  []int32 `json:"replicas"`
	}
	var plan struct {
		Version    int    `json:"version"`
		Partitions []move `json:"partitions"`
	}
	plan.Version = 1
	for _, p := range before {
		third := 1 + 2 + 3 - p.Replicas[0] - p.Replicas[1]
		plan.Partitions = append(plan.Partitions, move{topic, p.Partition, []int32{p.Replicas[1], third}})
	}
	text, err := json.Marshal(plan)
	if err != nil {
		t.Fatal(err)
	}
	file := c.dir + "/plan.json"
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
	reassign := func(args ...string) string {
		out, errOut, err := node.Run(t, "", append([]string{"kafka-reassign-partitions", "--bootstrap-server", address(1) + ":9092", "--reassignment-json-file", file}, args...)...)
		if err != nil {
			t.Fatalf("kafka-reassign-partitions %v: %v\n%s%s", args, err, out, errOut)
		}
		return out
	}
	held, begun := w.written(), time.Now()
	reassign("--execute", "--throttle", fmt.Sprint(throttle))
	status, limit := "", time.Now().Add(10*time.Minute)
	for strings.Count(status, "is completed") < wide {
		if time.Now().After(limit) {
			testrun.TimedOut(t, "not all replicas have moved within ten minutes:\n%s", status)
		}
		time.Sleep(200 * time.Millisecond)
		status = reassign("--verify")
	}
	took := time.Since(begun)
	during := w.written() - held
	w.stop()
	t.Logf("%d replicas with %d MB moved within %.1f s at no more than %d MB/s for each node, while %d records were acknowledged", wide, held/1000, took.Seconds(), throttle/1_000_000, during)
	if w.err != nil {
		t.Error(w.err)
	}
	if least := float64(held) * 1000 / nodes / throttle; took.Seconds() < 0.8*least {
		t.Errorf("the throttle did not hold: it allows that within %.1f s", least)
	}
	for i, p := range c.settle() {
		if !slices.Equal(p.Replicas, plan.Partitions[i].Replicas) {
			t.Errorf("partition %d has replicas %v; want %v", i, p.Replicas, plan.Partitions[i].Replicas)
		}
	}
	w.check(t, c)
}

// check reads everything: each number is there, once and in order.
func (w *writers) check(t *testing.T, c *trio) {
	client := c.client(kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var next [wide]int64
	for next != w.next {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("of %v records only %v came", w.next, next)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if value := fmt.Sprint(next[r.Partition], " "); r.Offset != next[r.Partition] || !strings.HasPrefix(string(r.Value), value) {
				t.Fatalf("partition %d has %.20q at offset %d; want record %d", r.Partition, r.Value, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
		})
	}
}
