package balance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	clusterID = "4L6g3nShT-eMCtK--X86sw"
	topic     = "t"
	voters    = 3
	// patience is how long a test waits for anything but the moves themselves.
	patience = 2 * time.Minute
)

func number(key string, otherwise int64) int64 {
	if n, err := strconv.ParseInt(os.Getenv(key), 10, 64); err == nil {
		return n
	}
	return otherwise
}

func quiet() bool { return number("BALANCE_QUIET", 0) != 0 }

// span is for how long latencies are sampled.
func span() time.Duration {
	if quiet() {
		return 20 * time.Second
	}
	return time.Second
}

// program returns the binary under test.
func program(t *testing.T) string {
	if built := os.Getenv("BALANCE_BINARY"); built != "" {
		return built
	}
	return node.Binary(t)
}

// cluster is three nodes that are brokers and controllers, and brokers alone with the ids from 4 on.
type cluster struct {
	t        *testing.T
	binary   string
	disk     int64 // bytes of the file system of each node; 0 for the disk of BALANCE_DIR
	settings []string
	base     string
	nodes    map[int]*member
	client   *kgo.Client
}

type member struct {
	*process.Process
	addr, controllerAddr, dir, properties string
}

func startCluster(t *testing.T, binary string, disk int64, settings ...string) *cluster {
	c := &cluster{t: t, binary: binary, disk: disk, settings: settings, base: t.TempDir(), nodes: map[int]*member{}}
	if dir := os.Getenv("BALANCE_DIR"); dir != "" && disk == 0 {
		var err error
		if c.base, err = os.MkdirTemp(dir, "balance"); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { os.RemoveAll(c.base) })
	} else if disk == 0 {
		c.disk = 8 << 30 // it takes only the memory that is written
	}
	if !quiet() {
		c.settings = append(c.settings, "broker.session.timeout.ms=10000", "log.segment.delete.delay.ms=500")
	}
	for id := 1; id <= voters; id++ {
		c.nodes[id] = &member{addr: process.FreeAddr(t), controllerAddr: process.FreeAddr(t)}
	}
	c.add(1, 2, 3)
	c.client = c.newClient()
	c.await("three brokers are up", patience, func(context.Context) bool { return c.up() == voters })
	return c
}

// add formats and starts nodes, and waits until they serve.
func (c *cluster) add(ids ...int) {
	for _, id := range ids {
		if c.nodes[id] == nil {
			c.nodes[id] = &member{addr: process.FreeAddr(c.t)}
		}
		c.format(id)
	}
	for _, id := range ids {
		c.start(id)
	}
	for _, id := range ids {
		c.nodes[id].AwaitPort(c.t, c.nodes[id].addr, patience)
	}
}

func (c *cluster) format(id int) {
	n := c.nodes[id]
	n.dir, n.properties = filepath.Join(c.base, fmt.Sprint("disk", id)), filepath.Join(c.base, fmt.Sprintf("node%d.properties", id))
	c.must(os.Mkdir(n.dir, 0o755))
	if c.disk > 0 {
		err := syscall.Mount("tmpfs", n.dir, "tmpfs", 0, fmt.Sprint("size=", c.disk))
		testrun.Needs(c.t, "root", !errors.Is(err, syscall.EPERM))
		c.must(err)
		c.t.Cleanup(func() { syscall.Unmount(n.dir, syscall.MNT_DETACH) })
	}
	var quorum []string
	for v := 1; v <= voters; v++ {
		quorum = append(quorum, fmt.Sprintf("%d@%s", v, c.nodes[v].controllerAddr))
	}
	roles, listeners := "broker", "PLAINTEXT://"+n.addr
	if id <= voters {
		roles, listeners = "broker,controller", listeners+",CONTROLLER://"+n.controllerAddr
	}
	c.formatAs(id, append([]string{"process.roles=" + roles, fmt.Sprint("node.id=", id), "listeners=" + listeners, "controller.listener.names=CONTROLLER",
		"controller.quorum.voters=" + strings.Join(quorum, ","), "log.dirs=" + filepath.Join(n.dir, "data"), "min.insync.replicas=2",
		"log.scrub.bytes.per.second=0", "log.reserve.bytes=1048576"}, c.settings...))
}

func (c *cluster) formatAs(id int, lines []string) {
	n := c.nodes[id]
	c.must(os.WriteFile(n.properties, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	if out, errOut, err := process.Run(patience, c.binary, "storage", "format", "-t", clusterID, "-c", n.properties); err != nil {
		c.t.Fatalf("format: %v\n%s%s", err, out, errOut)
	}
}

func (c *cluster) start(id int) {
	c.nodes[id].Process = process.Start(c.t, fmt.Sprint("node ", id), exec.Command(c.binary, "server", c.nodes[id].properties))
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.nodes[1].addr, c.nodes[2].addr, c.nodes[3].addr), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(20 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.UnknownTopicRetries(-1), // a node may learn of the topic later than the default of four retries allows
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())}, options...)...)
	c.must(err)
	c.t.Cleanup(client.Close)
	return client
}

// await polls until a condition holds.
func (c *cluster) await(what string, within time.Duration, holds func(context.Context) bool) {
	c.t.Helper()
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		ok := holds(ctx)
		if cancel(); ok {
			return
		}
		if time.Since(begun) > within {
			status, err := moves.Read(c.t.Context(), c.client)
			testrun.TimedOut(c.t, "waited %v in vain until %s; the status is %+v, %v", within, what, status, err)
		}
	}
}

// awaitStatus returns the first status that is good.
func (c *cluster) awaitStatus(what string, within time.Duration, good func(*moves.Status) bool) (status *moves.Status) {
	c.t.Helper()
	c.await(what, within, func(ctx context.Context) bool {
		var err error
		status, err = moves.Read(ctx, c.client)
		return err == nil && status.Supported && good(status)
	})
	return status
}

func broker(s *moves.Status, id int32) moves.Broker {
	if i := slices.IndexFunc(s.Brokers, func(b moves.Broker) bool { return b.ID == id }); i >= 0 {
		return s.Brokers[i]
	}
	return moves.Broker{}
}

// set changes balance.broker. The first attempts may meet a controller that changes.
func (c *cluster) set(id int32, value string) {
	c.t.Helper()
	c.await(fmt.Sprintf("broker %d has %s", id, value), patience, func(ctx context.Context) bool {
		return moves.SetBroker(ctx, c.client, id, value) == nil
	})
}

func (c *cluster) up() int {
	brokers, _ := kadm.NewClient(c.client).ListBrokers(c.t.Context())
	return len(brokers)
}

// awaitInSync waits until every node leads or follows again: only replicas that arrive are out of sync.
func (c *cluster) awaitInSync() {
	c.t.Helper()
	c.await("all replicas are in sync", patience, func(ctx context.Context) bool {
		status, err := moves.Read(ctx, c.client)
		if err != nil || slices.ContainsFunc(status.Brokers, func(b moves.Broker) bool { return b.Fenced }) {
			return false
		}
		request := kmsg.NewPtrMetadataRequest()
		for id := 1; id <= voters; id++ { // a broker that is behind may still show the ISRs from before a failure
			response, err := request.RequestWith(ctx, c.client.Broker(id))
			if err != nil || len(response.Topics) == 0 || len(response.Brokers) < len(c.nodes) {
				return false
			}
			if slices.ContainsFunc(response.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < 3 }) {
				return false
			}
		}
		return true
	})
}

// controller returns the active controller.
func (c *cluster) controller() (id int) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	c.await("the quorum has a leader", patience, func(ctx context.Context) bool {
		if response, err := request.RequestWith(ctx, c.client); err == nil && len(response.Topics) == 1 {
			id = int(response.Topics[0].Partitions[0].LeaderID)
		}
		return id > 0
	})
	return id
}

// killController kills the active controller, and starts it again when the others have noticed.
func (c *cluster) killController() {
	id := c.controller()
	c.nodes[id].Kill()
	c.awaitStatus("the others have noticed", patience, func(s *moves.Status) bool { return broker(s, int32(id)).Fenced })
	c.start(id)
	c.awaitInSync()
	c.t.Logf("killed the active controller, node %d", id)
}

func (c *cluster) createTopic(partitions int32, replicas int16) {
	segment := "16777216"
	c.await("the topic is created", patience, func(ctx context.Context) bool {
		_, err := kadm.NewClient(c.client).CreateTopic(ctx, partitions, replicas, map[string]*string{"segment.bytes": &segment}, topic)
		return err == nil || strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS")
	})
}
