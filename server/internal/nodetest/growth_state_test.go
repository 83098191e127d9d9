package nodetest_test

import (
	"fmt"
	"log/slog"
	"net"
	"path"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// TestOnlyStartsGrowInProportion fills a cluster with each state of stateRows, at its usual size and at ten times that. A request or a
// small change must cost the same in both, unless its cell gives a reason. A start may cost ten times as much. With -v the test prints
// the table.
//
// The cost is the objects and bytes that the process allocates, and the reads of all disks. Time does not count, so a scan of memory
// that allocates nothing passes.
func TestOnlyStartsGrowInProportion(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector empties the pools of buffers at random
	for _, row := range stateRows {
		t.Run(row.name, func(t *testing.T) {
			checkGrowth(t, row.usual, row.measure, row.accepts)
			if t.Failed() {
				t.Log("in stateRows, a request or a change has a reason if, and only if, its allocations grow with the state")
			}
		})
	}
}

// TestNoCellOfTheTableOfCostsIsEmpty keeps a row from leaving out a request or a change. Every row measures a start.
func TestNoCellOfTheTableOfCostsIsEmpty(t *testing.T) {
	for _, row := range stateRows {
		if row.usual == 0 || len(row.fill) == 0 || len(row.requests) == 0 || len(row.changes) == 0 {
			t.Errorf("the row of %s needs a size, steps that fill it, a request and a change", row.name)
		}
	}
}

// stateRow is a kind of state, and what is measured beside it.
type stateRow struct {
	name  string
	usual int
	// fill creates the state.
	fill []growthRow
	// resume is the part of a start that follows when the nodes run, such as the return of clients.
	resume            []growthRow
	requests, changes []stateCell
}

// stateCell is a request or a small change. It is repeated, with $Round in the text of its steps counting from 1.
type stateCell struct {
	name string
	// prepare precedes each repetition, and does not count.
	prepare func(*growthCluster)
	steps   []growthRow
	// reason says why the allocations grow with the state. They may then grow in proportion. Reads must never grow.
	reason string
}

func cell(name string, steps ...growthRow) stateCell { return stateCell{name: name, steps: steps} }

func (c stateCell) after(prepare func(*growthCluster)) stateCell {
	c.prepare = prepare
	return c
}

func (c stateCell) growsBecause(reason string) stateCell {
	c.reason = reason
	return c
}

func do(action func(*growthCluster)) growthRow { return growthRow{action: action} }

const (
	startCell  = "a start"
	cellRounds = 9
)

// accepts reports whether a cell costs what the table says.
func (r stateRow) accepts(large, usual growthCost) bool {
	if usual.name == startCell {
		usual.bytes += 1 << 20 // a start fills pools of large buffers, which a garbage collection empties
		return large.allocatesAtMost(10, usual) && large.readsAtMost(10, usual)
	}
	cells := slices.Concat(r.requests, r.changes)
	reason := cells[slices.IndexFunc(cells, func(c stateCell) bool { return c.name == usual.name })].reason
	grows := !large.allocatesAtMost(1, usual)
	return grows == (reason != "") && large.allocatesAtMost(10, usual) && large.readsAtMost(1, usual)
}

// allocatesAtMost compares with a multiple of another cost. The margin is for trees, which become deeper and have fuller nodes.
func (c growthCost) allocatesAtMost(times uint64, other growthCost) bool {
	return c.objects <= times*other.objects*5/4+20 && c.bytes <= times*other.bytes*5/4+4<<10
}

// readsAtMost compares with a multiple of another cost. The margin is for the reads of the metadata log, which depend on timing.
func (c growthCost) readsAtMost(times int, other growthCost) bool {
	return c.calls <= times*other.calls+10
}

func (r stateRow) measure(t *testing.T, n int) (costs []growthCost) {
	c := startStateCluster(t, n)
	empty := c.measureStart(nil)
	c.runAll(r.fill)
	time.Sleep(3 * time.Second) // the follower's fetch session finds its partitions idle
	for _, cell := range slices.Concat(r.requests, r.changes) {
		costs = append(costs, c.measureCell(cell))
	}
	// What a start allocates without any state is subtracted, because it would hide a square.
	start := c.measureStart(r.resume)
	start.objects -= min(start.objects, empty.objects)
	start.bytes -= min(start.bytes, empty.bytes)
	return append(costs, named(startCell, start))
}

// stateCluster is a growthCluster whose disks count their reads.
type stateCluster struct {
	*growthCluster
	reads []func() int
}

var kafkatestRig = testhooks.OfKafkatest.(testhooks.Kafkatest[kafkatest.Option, *kafkatest.Cluster])

// startStateCluster returns a cluster whose three nodes run. It has the topic "one" on node 1, whose id is $One. No client is a super user,
// so every request consults the ACLs.
func startStateCluster(t *testing.T, n int) *stateCluster {
	setup := testhooks.Setup{}
	setup.Release = func() string { return "" }
	setup.Store = kafkatestRig.NewDisk()
	c := &stateCluster{growthCluster: startGrowthCluster(t, n, kafkatestRig.With(setup),
		kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
		kafkatest.Property("max.incremental.fetch.session.cache.slots", "100000"),
		kafkatest.Property("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
		kafkatest.NodeProperty(1, "listeners", "PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9094"))}
	c.aftermath = 15 * time.Millisecond // most rounds of a cell fall between the periodic work of the nodes
	c.run(send(wire.KeyCreateTopics, `"TimeoutMs":30000,"Topics":[{"Name":"one","NumPartitions":1,"ReplicationFactor":1}]`))
	c.values["One"] = c.ids["one"].String()
	c.StartNode(2)
	for id := 1; id <= 3; id++ {
		c.reads = append(c.reads, kafkatestRig.Control(c.Cluster).Disk(id).Count(testhooks.DiskReads))
	}
	return c
}

func (c *stateCluster) countReads() (reads int) {
	for _, count := range c.reads {
		reads += count()
	}
	return reads
}

func (c *stateCluster) runAll(steps []growthRow) (sum growthCost) {
	before := c.countReads()
	for _, step := range steps {
		cost := c.run(step)
		sum.objects += cost.objects
		sum.bytes += cost.bytes
		sum.cpu += cost.cpu
	}
	sum.calls = c.countReads() - before
	return sum
}

// measureCell returns the lowest cost of all rounds. That leaves out the periodic work of the nodes, and a map or a slice that doubles.
func (c *stateCluster) measureCell(cell stateCell) (lowest growthCost) {
	for round := 1; round <= cellRounds; round++ {
		c.values["Round"] = strconv.Itoa(round)
		if cell.prepare != nil {
			cell.prepare(c.growthCluster)
		}
		cost := c.runAll(cell.steps)
		if round == 1 {
			lowest = named(cell.name, cost)
		}
		lowest.objects = min(lowest.objects, cost.objects)
		lowest.bytes = min(lowest.bytes, cost.bytes)
		lowest.calls = min(lowest.calls, cost.calls)
		lowest.cpu = min(lowest.cpu, cost.cpu)
	}
	return lowest
}

// measureStart stops the cluster, and returns the cost of starting it. The follower stops first, so that node 1 leads again.
func (c *stateCluster) measureStart(resume []growthRow) growthCost {
	for _, id := range []int{2, 1, 3} {
		c.StopNode(id)
	}
	return c.runAll(slices.Concat([]growthRow{do((*growthCluster).startNodes)}, resume))
}

func (c *growthCluster) startNodes() {
	for _, id := range []int{3, 1, 2} {
		c.StartNode(id)
	}
	time.Sleep(time.Second)
}

func (c *growthCluster) restartLeader() {
	c.StopNode(1)
	c.StartNode(1)
	time.Sleep(time.Second)
}

// advanceBatch gives $batch a later time, so that it rolls a segment of a topic with segment.ms=1.
func (c *growthCluster) advanceBatch() {
	time.Sleep(2 * time.Millisecond)
	c.values["batch"] = batchOfNow()
}

// rollSegments gives the topic "one" n segments.
func (c *growthCluster) rollSegments() {
	for range c.n {
		c.advanceBatch()
		c.call(c.requests(writeToOne)[0])
	}
	files := kafkatestRig.Control(c.Cluster).Disk(1).List("/data/one-0")
	if segments := slices.DeleteFunc(files, func(name string) bool { return path.Ext(name) != ".log" }); len(segments) != c.n {
		c.Fatalf("the log has %d segments, want %d", len(segments), c.n)
	}
}

// connect opens a connection to node 1 with a client id of its own, and sends one request.
func (c *growthCluster) connect(clientID string) *peer.Pool {
	at := peer.Endpoint{Host: "127.0.0.1", Port: c.Node(1).Addr("PLAINTEXT").(*net.TCPAddr).Port}
	locate := func(int32) (peer.Endpoint, bool) { return at, true }
	client := peer.New(peer.Options{Network: dialer(c.Dialer()), ClientID: clientID, Locate: locate})
	c.Cleanup(func() { client.Close() })
	must(client.Call(c.Context(), 1, peer.Requests, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopics{{Name: new("one")}}}))
	return client
}

func (c *growthCluster) connectAll() {
	for i := range c.n {
		c.connect(fmt.Sprint("client-", i))
	}
}

const (
	loginUser     = "alice"
	loginPassword = "secret"
)

func (c *growthCluster) addLoginUser() {
	must(0, c.Node(1).ContainerPasswords().Set(c.Context(), "SCRAM-SHA-256", loginUser, loginPassword))
}

func (c *growthCluster) logIn() {
	settings := map[string]string{
		"sasl.mechanism":   "SCRAM-SHA-256",
		"sasl.jaas.config": fmt.Sprintf(`ScramLoginModule required username=%q password=%q;`, loginUser, loginPassword),
	}
	get := func(key string) (string, bool) {
		value, found := settings[key]
		return value, found
	}
	entry := must(login.NewEntry(get, false, "sasl.mechanism", slog.New(slog.DiscardHandler)))
	conn := must(c.Node(1).Dial(c.Context(), "SASL_PLAINTEXT"))
	defer conn.Close()
	if _, _, err := entry.Enter(c.Context(), conn, "127.0.0.1"); err != nil {
		c.Fatal(err)
	}
}
