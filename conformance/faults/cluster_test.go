package faults_test

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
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

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/faults"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	nodes      = 3
	partitions = 6
	topic      = "t"
)

// product is what a cluster is made of: the command lines that format a directory and that start a node.
type product struct {
	name            string
	storage, server []string
}

func millrace(t *testing.T) product { return release(node.Binary(t)) }

func release(binary string) product {
	return product{"Millrace", []string{binary, "storage"}, []string{binary, "server"}}
}

// cluster is the processes of a product, each with a disk and a network that can be told to fail.
type cluster struct {
	product
	t    *testing.T
	net  *network
	dir  string
	proc map[int]*process.Process
	disk map[int]*faults.Disk

	voters   []int
	settings []string // of all nodes
}

// cluster starts three nodes with their data below a directory, and with the server's default settings but for those given.
func (p product) cluster(t *testing.T, dir string, settings ...string) *cluster {
	return p.clusterOf(t, nodes, dir, settings...)
}

func (p product) clusterOf(t *testing.T, voters int, dir string, settings ...string) *cluster {
	c := &cluster{product: p, t: t, net: newNetwork(t), dir: dir, proc: map[int]*process.Process{}, disk: map[int]*faults.Disk{}}
	var quorum []string
	for id := 1; id <= voters; id++ {
		c.voters = append(c.voters, id)
		quorum = append(quorum, fmt.Sprintf("%d@%s:9093", id, address(id)))
	}
	c.settings = append(slices.Clip(settings), "controller.listener.names=CONTROLLER", "controller.quorum.voters="+strings.Join(quorum, ","))
	for _, id := range c.voters {
		c.install(id)
	}
	for _, id := range c.voters {
		c.start(id)
	}
	c.await()
	return c
}

// install gives the next node a host and a formatted directory.
func (c *cluster) install(id int) {
	host := c.net.AddHost()
	c.net.host[id] = host
	roles, listeners := "process.roles=broker", "listeners=PLAINTEXT://"+host.Addr(9092)
	if slices.Contains(c.voters, id) {
		roles += ",controller"
		listeners += ",CONTROLLER://" + host.Addr(9093)
	}
	lines := append(slices.Clip(c.settings), roles, listeners, fmt.Sprint("node.id=", id), "log.dirs="+c.data(id),
		"http.listeners=http://"+host.Addr(9644)) // Apache Kafka ignores this one
	if err := os.WriteFile(c.properties(id), []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		c.t.Fatal(err)
	}
	format := append(slices.Clip(c.storage), "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", c.properties(id))
	if out, errOut, err := process.Run(setupTimeout, format[0], format[1:]...); err != nil {
		c.t.Fatalf("format: %v\n%s%s", err, out, errOut)
	}
}

func (c *cluster) seeds() (addresses []string) {
	for _, id := range c.voters {
		addresses = append(addresses, address(id)+":9092")
	}
	return addresses
}

func (c *cluster) data(id int) string { return filepath.Join(c.dir, fmt.Sprint("data", id)) }

func (c *cluster) properties(id int) string {
	return filepath.Join(c.dir, fmt.Sprintf("node%d.properties", id))
}

func (c *cluster) start(id int) {
	command := slices.Concat(c.server, []string{c.properties(id)})
	cmd := exec.Command(command[0], command[1:]...)
	c.disk[id] = faults.Under(c.t, cmd)
	c.net.host[id].Do(func() { c.proc[id] = process.Start(c.t, fmt.Sprint(c.name, " ", id), cmd) })
}

// await waits until every node serves clients.
func (c *cluster) await() {
	for id, p := range c.proc {
		p.AwaitPort(c.t, address(id)+":9092", setupTimeout)
	}
}

// options returns those given behind what every client has.
func (c *cluster) options(more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{kgo.SeedBrokers(c.seeds()...), kgo.MetadataMinAge(100 * time.Millisecond), kgo.DialTimeout(2 * time.Second),
		kgo.RequestTimeoutOverhead(2 * time.Second), kgo.ProduceRequestTimeout(2 * time.Second),
		kgo.UnknownTopicRetries(-1),    // a node may learn of a new topic late
		kgo.AlwaysRetryEOF()}, more...) // a node that ends before its first answer is no sign of a missing login here
}

func (c *cluster) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(c.options(options...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	return client
}

// fault is a kind of harm. strike does it to a node, and returns what heals it.
type fault struct {
	name   string
	strike func(c *cluster, id int) (heal func())
}

var kinds = []fault{
	{"killed", func(c *cluster, id int) func() {
		c.proc[id].Kill()
		return func() { c.start(id) }
	}},
	{"hung", func(c *cluster, id int) func() {
		c.proc[id].Signal(syscall.SIGSTOP)
		return func() { c.proc[id].Signal(syscall.SIGCONT) }
	}},
	{"without an answer of its disk", func(c *cluster, id int) func() {
		disk := c.disk[id]
		disk.Stall(c.data(id))
		return func() {
			if err := disk.Resume(); err != nil {
				c.t.Error(err)
			}
		}
	}},
	{"isolated", func(c *cluster, id int) func() { return c.net.isolate(id) }},
	{"heard by no other node", func(c *cluster, id int) func() { return c.net.mute(id, 1+id%3, 1+(id+1)%3) }},
	{"not heard by one other node", func(c *cluster, id int) func() { return c.net.mute(id, 1+id%3) }},
	{"killed with all others", func(c *cluster, _ int) func() {
		for id := 1; id <= nodes; id++ {
			c.proc[id].Signal(syscall.SIGKILL)
		}
		for id := 1; id <= nodes; id++ {
			c.proc[id].Kill()
		}
		return func() {
			for id := 1; id <= nodes; id++ {
				c.start(id)
			}
		}
	}},
	{"restarted, and then the others", func(c *cluster, first int) func() {
		for i := range nodes {
			id := 1 + (first+i)%nodes
			c.proc[id].Stop(c.t, time.Minute)
			c.start(id)
			c.proc[id].AwaitPort(c.t, address(id)+":9092", time.Minute)
		}
		return func() {}
	}},
}

func number(key string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(key)); err == nil {
		return n
	}
	return otherwise
}

// TestRandomFaults has one thing after the other go wrong in a cluster of three processes while producers write with acks=all, a group
// reads, and another one copies in transactions: nothing that was acknowledged is lost, reordered or changed, each record is copied exactly
// once, and the replicas end with the same bytes. SEED repeats the order of the faults, FAULT_SECONDS sets their duration, and
// FAULT_DIR is an empty directory where the nodes' data stays.
func TestRandomFaults(t *testing.T) {
	p := millrace(t) // before there is no way to the modules
	if !apart.Run(t) {
		return
	}
	dir := os.Getenv("FAULT_DIR")
	if dir == "" {
		dir = t.TempDir()
	}
	seed := testrun.Seed(t)
	limit := time.Duration(number("FAULT_SECONDS", 30)) * time.Second
	dice := rand.New(rand.NewPCG(seed, 1))
	c := p.cluster(t, dir, "default.replication.factor=3", "min.insync.replicas=2", "log.reserve.bytes=1048576", "offsets.topic.num.partitions=3",
		"group.min.session.timeout.ms=1000", "transaction.state.log.num.partitions=3", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000")
	admin := c.client()
	defer admin.Close()
	await(t, "three brokers", func() bool {
		all, err := kadm.NewClient(admin).ListBrokers(t.Context())
		return err == nil && len(all) == nodes
	})
	if _, err := kadm.NewClient(admin).CreateTopics(t.Context(), partitions, -1, nil, topic, copied); err != nil {
		t.Fatal(err)
	}
	w, x := c.work(), c.copy(seed)
	struck := map[string]int{}
	defer func() {
		for _, kind := range kinds {
			t.Logf("%3d times: a node is %s", struck[kind.name], kind.name)
		}
	}()
	var deck []int // the kinds that are to come before one comes again
	begun := time.Now()
	for count := 0; count == 0 || time.Since(begun) < limit; count++ {
		if len(deck) == 0 {
			deck = dice.Perm(len(kinds))
		}
		kind, id := kinds[deck[0]], 1+dice.IntN(nodes)
		deck = deck[1:]
		struck[kind.name]++
		lasts := time.Duration(300+dice.IntN(4700)) * time.Millisecond // some within a session, which lasts 2 s
		before, copiedBefore := w.written.Load(), x.committed.Load()
		t.Logf("%6.1fs: node %d is %s, for %v", time.Since(begun).Seconds(), id, kind.name, lasts)
		heal := kind.strike(c, id)
		time.Sleep(lasts) // it is what the test is about
		during := w.written.Load()
		heal()
		c.await()
		w.goesOn(t)
		x.goesOn(t)
		t.Logf("        %d records acknowledged meanwhile, %d since; %d copied", during-before, w.written.Load()-during, x.committed.Load()-copiedBefore)
	}
	w.end(t)
	await(t, "full ISRs", func() bool {
		details, err := kadm.NewClient(admin).ListTopics(t.Context(), topic, copied)
		for _, name := range []string{topic, copied} {
			if err != nil || len(details[name].Partitions) != partitions {
				return false
			}
			for _, p := range details[name].Partitions {
				if len(p.ISR) != nodes {
					return false
				}
			}
		}
		return true
	})
	w.check(t, c)
	x.check(t, c, w)
	// A full ISR is no proof that a follower has caught up, and a late marker may still be appended. A stop would freeze both.
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		err := c.compareReplicas()
		if err == nil {
			break
		}
		if time.Since(begun) > time.Minute {
			t.Fatal(err)
		}
	}
	node.Verify(t, p.server[0], address(1)+":9092")
	for id := 1; id <= nodes; id++ {
		if err := c.proc[id].Stop(t, time.Minute); err != nil {
			t.Errorf("node %d: %v", id, err)
		}
	}
}

// compareReplicas returns an error unless each partition has the same bytes on all nodes.
func (c *cluster) compareReplicas() error {
	for _, name := range []string{topic, copied} {
		for p := range partitions {
			first := c.log(1, name, p)
			for id := 2; id <= nodes; id++ {
				if other := c.log(id, name, p); !bytes.Equal(first, other) {
					return fmt.Errorf("partition %d of %s has %d bytes on node 1 and %d others on node %d", p, name, len(first), len(other), id)
				}
			}
		}
	}
	return nil
}

// log returns what the segments of a partition hold on a node, one behind the other.
func (c *cluster) log(id int, name string, partition int) (all []byte) {
	dir := filepath.Join(c.data(id), fmt.Sprintf("%s-%d", name, partition))
	names, _ := fs.Glob(os.DirFS(dir), "*.log")
	slices.Sort(names)
	for _, name := range names {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			c.t.Fatal(err)
		}
		all = append(all, b...)
	}
	if len(all) == 0 {
		c.t.Errorf("partition %d of %s has no bytes on node %d", partition, name, id)
	}
	return all
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testrun.Await(t, time.Minute, what, ok)
}

// setupTimeout leaves time for several JVMs to start on a busy machine.
const setupTimeout = 5 * time.Minute

// work is a producer for each partition, which writes one number after the other, and a group that reads them.
type work struct {
	stop    context.CancelFunc
	writers sync.WaitGroup
	readers sync.WaitGroup
	written atomic.Int64
	next    [partitions]atomic.Int64 // those below were acknowledged
	errs    chan error
}

func (c *cluster) work() *work {
	w := &work{errs: make(chan error, 100)}
	writing, stop := context.WithCancel(context.Background())
	reading, stopReading := context.WithCancel(context.Background())
	w.stop = func() {
		stop()
		w.writers.Wait()
		stopReading()
		w.readers.Wait()
	}
	c.t.Cleanup(func() {
		w.stop()
		reportLeft(c.t, w.errs)
	})
	for p := range partitions {
		w.writers.Go(func() {
			client := c.client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			defer client.Close()
			defer context.AfterFunc(c.t.Context(), client.Close)() // where the test fails, no node may be left to acknowledge a record
			for writing.Err() == nil {
				n := w.next[p].Load()
				record := &kgo.Record{Partition: int32(p), Value: fmt.Appendf(nil, "%d %0100d", n, n)}
				if err := client.ProduceSync(context.Background(), record).FirstErr(); err != nil {
					if c.t.Context().Err() == nil {
						w.errs <- fmt.Errorf("partition %d, record %d: %w", p, n, err)
					}
					return
				}
				if record.Offset != n {
					w.errs <- fmt.Errorf("partition %d: record %d has offset %d", p, n, record.Offset)
				}
				w.next[p].Add(1)
				w.written.Add(1)
			}
		})
	}
	w.readers.Go(func() {
		client := c.client(kgo.ConsumeTopics(topic), kgo.ConsumerGroup("readers"), kgo.AutoCommitInterval(200*time.Millisecond))
		defer client.Close()
		var next [partitions]int64
		for reading.Err() == nil {
			client.PollFetches(reading).EachRecord(func(r *kgo.Record) {
				if n := numberOf(r); n != r.Offset || n > next[r.Partition] {
					w.errs <- fmt.Errorf("the group got record %d at offset %d of partition %d, where %d must follow", n, r.Offset, r.Partition, next[r.Partition])
				}
				next[r.Partition] = max(next[r.Partition], r.Offset+1) // a rebalance may go back
			})
		}
	})
	return w
}

// reportLeft fails a test with the errors that it has not read, as after a time-out.
func reportLeft(t *testing.T, errs chan error) {
	for len(errs) > 0 {
		t.Error(<-errs)
	}
}

func numberOf(r *kgo.Record) int64 {
	var n, again int64
	if _, err := fmt.Sscanf(string(r.Value), "%d %d", &n, &again); err != nil || n != again {
		return -1
	}
	return n
}

// goesOn waits until every partition takes records again.
func (w *work) goesOn(t *testing.T) {
	t.Helper()
	var before [partitions]int64
	for p := range before {
		before[p] = w.next[p].Load()
	}
	await(t, "records are acknowledged in every partition", func() bool {
		select {
		case err := <-w.errs:
			t.Fatal(err)
		default:
		}
		for p := range before {
			if w.next[p].Load() < before[p]+2 {
				return false
			}
		}
		return true
	})
}

func (w *work) end(t *testing.T) {
	w.stop()
	reportLeft(t, w.errs)
}

// check reads everything: each number is there, once and in order.
func (w *work) check(t *testing.T, c *cluster) {
	client := c.client(kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var next [partitions]int64
	for read := int64(0); read < w.written.Load(); {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records came within five minutes: %v", read, w.written.Load(), next)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if n := numberOf(r); n != next[r.Partition] || n != r.Offset {
				t.Fatalf("partition %d has record %d at offset %d; want %d", r.Partition, n, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
			read++
		})
	}
	t.Logf("%d records were acknowledged, and all are there", w.written.Load())
}
