package link

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

// patience is how long anything may take on a machine that is overloaded.
const patience = 3 * time.Minute

func bound(t testing.TB, name string, otherwise int) int {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%s is not a positive number", name, text)
	}
	return n
}

// eventually repeats a check until it passes.
func eventually(t testing.TB, what string, check func() error) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) { // a cluster has no event to wait for
		err := check()
		if err == nil {
			return
		}
		if time.Since(began) > patience {
			testrun.TimedOut(t, "%s: %v", what, err)
		}
	}
}

// cluster is Millrace or Apache Kafka. Each has an id of its own, which a link needs, and each of its nodes can be killed.
type cluster struct {
	t       *testing.T
	name    string
	command []string // takes a properties file
	members []oracle.Member
	nodes   []*process.Process
	admin   *kadm.Client
	login   []kgo.Opt // of its clients
}

// small keeps the internal topics small, so that a cluster is ready soon.
var small = map[string]string{"offsets.topic.num.partitions": "5", "transaction.state.log.num.partitions": "5"}

func startMillrace(t *testing.T, more map[string]string) *cluster {
	return start(t, "millrace", []string{node.Binary(t), "server"}, more)
}

func startKafka(t *testing.T, more map[string]string) *cluster {
	return start(t, "Apache Kafka", []string{"java", "-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", oracle.ClassPath(t, "broker"), "kafka.Kafka"}, more)
}

func startSource(t *testing.T, more map[string]string) *cluster {
	switch kind := os.Getenv("LINK_SOURCE"); kind {
	case "kafka":
		return startKafka(t, more)
	case "":
	default:
		t.Fatalf("LINK_SOURCE=%s is not kafka", kind)
	}
	return startMillrace(t, more)
}

// start formats and starts NODES nodes. In more, {addr} and {controller} stand for the addresses of a node, and {free} for another one.
func start(t *testing.T, name string, command []string, more map[string]string) *cluster {
	settings := map[string]string{}
	for _, some := range []map[string]string{small, more} {
		for key, value := range some {
			settings[key] = value
		}
	}
	c := &cluster{t: t, name: name, command: command, members: oracle.Members(t, oracle.Nodes(t), settings)}
	c.nodes = make([]*process.Process, len(c.members))
	id := kafka.NewUUID().String()
	for i, m := range c.members {
		text := must(os.ReadFile(m.Properties))
		text = []byte(strings.NewReplacer("{addr}", m.Addr, "{controller}", m.ControllerAddr, "{free}", process.FreeAddr(t)).Replace(string(text)))
		if err := os.WriteFile(m.Properties, text, 0o644); err != nil {
			t.Fatal(err)
		}
		if out, errOut, err := node.Run(t, "", "storage", "format", "--cluster-id="+id, "-c", m.Properties); err != nil {
			t.Fatalf("format: %v\n%s%s", err, out, errOut)
		}
		c.startNode(i)
	}
	c.awaitBrokers()
	c.admin = kadm.NewClient(c.client())
	return c
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (c *cluster) startNode(i int) {
	c.nodes[i] = process.Start(c.t, c.name, exec.Command(c.command[0], slices.Concat(c.command[1:], []string{c.members[i].Properties})...))
}

func (c *cluster) awaitBrokers() { oracle.AwaitBrokers(c.t, c.addrs(), patience) }

func (c *cluster) killAll() {
	for _, p := range c.nodes {
		p.Kill()
	}
}

func (c *cluster) addrs() (all []string) {
	for _, m := range c.members {
		all = append(all, m.Addr)
	}
	return all
}

func (c *cluster) bootstrap() string { return strings.Join(c.addrs(), ",") }

// open returns a client that the caller closes.
func (c *cluster) open(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.addrs()...), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.DisableClientMetrics()},
		slices.Concat(c.login, options)...)...))
}

func (c *cluster) client(options ...kgo.Opt) *kgo.Client {
	client := c.open(options...)
	c.t.Cleanup(client.Close)
	return client
}

func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	c.t.Cleanup(cancel)
	return ctx
}

// create returns when all partitions answer.
func (c *cluster) create(topic string, partitions int, configs map[string]*string) {
	c.t.Helper()
	if _, err := c.admin.CreateTopic(c.context(), int32(partitions), -1, configs, topic); err != nil {
		c.t.Fatal(err)
	}
	c.ends(topic)
}

func (c *cluster) ends(topics ...string) (ends kadm.ListedOffsets) {
	c.t.Helper()
	eventually(c.t, "list the ends", func() (err error) {
		if ends, err = c.admin.ListEndOffsets(c.context(), topics...); err != nil {
			return err
		}
		return ends.Error()
	})
	return ends
}

// try runs `millrace link` against the cluster, and returns all that it says.
func (c *cluster) try(args ...string) (string, error) {
	out, errOut, err := process.Run(30*time.Minute, node.Binary(c.t), slices.Concat([]string{"link"}, args, []string{"-b", c.bootstrap()})...)
	if err != nil {
		return out + errOut, fmt.Errorf("link %s: %w\n%s%s", strings.Join(args, " "), err, out, errOut)
	}
	return out, nil
}

func (c *cluster) link(args ...string) string {
	c.t.Helper()
	out, err := c.try(args...)
	if err != nil {
		c.t.Fatal(err)
	}
	return out
}

// awaitCopies returns when the topics have the ends that they have at the source.
func (c *cluster) awaitCopies(link string, source *cluster, topics ...string) {
	c.t.Helper()
	eventually(c.t, "copy "+strings.Join(topics, ", "), func() error {
		out, err := c.try(append([]string{"status", "-o", "json", link}, topics...)...)
		if err != nil {
			return err
		}
		var s links.Status
		if err := json.Unmarshal([]byte(out), &s); err != nil {
			return err
		}
		ends := source.ends(topics...)
		for _, t := range s.Topics {
			for _, p := range t.Partitions {
				if end := ends[t.Topic][p.Partition].Offset; t.State != links.Copying || p.End == nil || *p.End != end {
					return fmt.Errorf("partition %d of %s ends at %d at the source: %.2000s", p.Partition, t.Topic, end, out)
				}
			}
			if t.State != links.Copying || len(t.Partitions) != len(ends[t.Topic]) {
				return fmt.Errorf("%.2000s", out)
			}
		}
		return nil
	})
}
