package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/millrace-io/millrace/bench/load"
	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// replicas is the number of nodes in a replicated cluster, and of the replicas of each partition.
const replicas = 3

const clusterID = "4L6g3nShT-eMCtK--X86sw"

// program is the command lines that format a node's directory and start it, by its properties file.
type program func(t testing.TB, properties string) (format, serve []string)

// millraceNode is MILLRACE_BINARY, or else a build of this tree.
func millraceNode(t testing.TB, properties string) (format, serve []string) {
	binary := os.Getenv("MILLRACE_BINARY")
	if binary == "" {
		binary = node.Binary(t)
	}
	return millraceAt(binary)(t, properties)
}

// millraceAt is the Millrace of a given binary.
func millraceAt(binary string) program {
	return func(_ testing.TB, properties string) (format, serve []string) {
		return []string{binary, "storage", "format", "-t", clusterID, "-c", properties}, []string{binary, "server", properties}
	}
}

// kafkaJVM are the options that kafka-server-start.sh sets.
const kafkaJVM = "-Xms1g -Xmx1g -server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 " +
	"-XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15"

func javaCommand(t testing.TB, jars, options string, args ...string) []string {
	command := strings.Fields("java -Dorg.slf4j.simpleLogger.defaultLogLevel=error " + options)
	return slices.Concat(command, []string{"-cp", oracle.ClassPath(t, jars)}, args)
}

func kafkaNode(t testing.TB, properties string) (format, serve []string) {
	format = javaCommand(t, "broker", "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format", "-t", clusterID, "-c", properties)
	return format, javaCommand(t, "broker", kafkaJVM, "kafka.Kafka", properties)
}

// pinned confines a command to a core, unless that is empty.
func pinned(core string, command []string) []string {
	if core == "" {
		return command
	}
	return append([]string{"taskset", "--cpu-list", core}, command...)
}

// confined starts a command in a control group, unless that is empty.
func confined(group string, command []string) []string {
	if group == "" {
		return command
	}
	return append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, group}, command...)
}

// roomy adds settings under which no segment expires, and deleted ones free their space soon.
func roomy(more map[string]string) map[string]string {
	settings := map[string]string{"log.retention.ms": "-1", "log.segment.delete.delay.ms": "1000"}
	maps.Copy(settings, more)
	return settings
}

// system describes a cluster whose nodes are each broker and controller.
type system struct {
	name                   string
	program                program
	dirs                   []string // the log directory of each node
	settings               map[string]string
	brokerCore, clientCore string // empty: any core
	memoryGroup            string // the directory of a control group for the nodes; empty: none
}

// dataDirs returns the paths data1, data2 and so on in a directory.
func dataDirs(base string, n int) (dirs []string) {
	for i := range n {
		dirs = append(dirs, filepath.Join(base, fmt.Sprint("data", i+1)))
	}
	return dirs
}

// cluster is a running system.
type cluster struct {
	system
	commands       [][]string // that start the nodes
	nodes          []*process.Process
	addr           string // of every node, separated by commas
	ca             string // the file with the certificate, if addr speaks TLS
	tlsAddr, tlsCA string // for overTLS
	httpAddr       string // of the first node, if it is Millrace
}

func (s system) start(t testing.TB) cluster {
	var addrs, controllers, voters []string
	for i := range s.dirs {
		addrs = append(addrs, process.FreeAddr(t))
		controllers = append(controllers, process.FreeAddr(t))
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, controllers[i]))
	}
	keys, ca := certificate(t)
	c := cluster{system: s, addr: strings.Join(addrs, ","), tlsCA: ca}
	var formats errgroup.Group
	for i, dir := range s.dirs {
		tlsAddr, httpAddr := process.FreeAddr(t), process.FreeAddr(t)
		if i == 0 {
			c.tlsAddr, c.httpAddr = tlsAddr, httpAddr
		}
		listeners := "PLAINTEXT://" + addrs[i] + ",SSL://" + tlsAddr
		properties := oracle.Properties(addrs[i], controllers[i], dir, secured(keys, ca), map[string]string{
			"node.id":                  fmt.Sprint(i + 1),
			"controller.quorum.voters": strings.Join(voters, ","),
			"listeners":                listeners + ",CONTROLLER://" + controllers[i],
			"advertised.listeners":     listeners,
			"http.listeners":           "http://" + httpAddr,
			"min.insync.replicas":      fmt.Sprint(min(len(s.dirs), 2)),
		}, roomy(s.settings))
		file := filepath.Join(t.TempDir(), "server.properties")
		check(t, os.WriteFile(file, []byte(properties), 0o644))
		format, serve := s.program(t, file)
		c.commands = append(c.commands, confined(s.memoryGroup, pinned(s.brokerCore, serve)))
		formats.Go(func() error {
			if out, errOut, err := process.Run(3*time.Minute, format[0], format[1:]...); err != nil {
				return fmt.Errorf("format: %w\n%s%s", err, out, errOut)
			}
			return nil
		})
	}
	check(t, formats.Wait())
	c.startNodes(t)
	for i, p := range c.nodes {
		p.AwaitPort(t, addrs[i], 3*time.Minute)
	}
	awaitBrokers(t, c)
	return c
}

// startNodes does not wait until they are ready.
func (c *cluster) startNodes(t testing.TB) {
	c.nodes = nil
	for i, command := range c.commands {
		c.nodes = append(c.nodes, process.Start(t, fmt.Sprintf("%s %d", c.name, i+1), exec.Command(command[0], command[1:]...)))
	}
}

// awaitBrokers waits until replicas can be placed on every node.
func awaitBrokers(t testing.TB, c cluster) {
	client, err := c.client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		brokers, err := kadm.NewClient(client).ListBrokers(ctx)
		if err == nil && len(brokers) == len(c.nodes) {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("%d of %d brokers are there: %v", len(brokers), len(c.nodes), err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// overTLS returns the cluster as the clients of its TLS listeners see it.
func (c cluster) overTLS() cluster {
	c.addr, c.ca = c.tlsAddr, c.tlsCA
	return c
}

// files returns the paths that match a pattern in any log directory.
func (c cluster) files(t testing.TB, pattern string) (all []string) {
	for _, dir := range c.dirs {
		paths, err := filepath.Glob(filepath.Join(dir, pattern))
		check(t, err)
		all = append(all, paths...)
	}
	return all
}

// client connects to the cluster.
func (c cluster) client(more ...kgo.Opt) (*kgo.Client, error) {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(c.addr, ",")...)}
	if c.ca != "" {
		config, err := load.TLS(c.ca)
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(config))
	}
	return kgo.NewClient(append(options, more...)...)
}

// flags tell the load generator how to reach the cluster, and what to measure.
func (c cluster) flags() []string {
	var pids []string
	for _, n := range c.nodes {
		pids = append(pids, strconv.Itoa(n.Pid()))
	}
	flags := []string{"-brokers", c.addr, "-broker-pid", strings.Join(pids, ",")}
	if c.ca != "" {
		flags = append(flags, "-tls-ca", c.ca)
	}
	return flags
}
