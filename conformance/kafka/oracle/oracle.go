// Package oracle runs a real Apache Kafka, broker and command-line tools, on loopback: whatever Millrace
// does is compared with what it does.
//
// The jars come from Maven Central and are kept in the user's cache directory; Maven and Java 25 must be installed.
package oracle

import (
	"context"
	"embed"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

//go:embed *.pom.xml
var poms embed.FS

// jars resolves the jars of "broker", "tools", "streams", "connect" or an earlier broker once and returns their folder.
var jars = map[string]func() (string, error){
	"broker":  sync.OnceValues(func() (string, error) { return resolve("broker") }),
	"tools":   sync.OnceValues(func() (string, error) { return resolve("tools") }),
	"streams": sync.OnceValues(func() (string, error) { return resolve("streams") }),
	"connect": sync.OnceValues(func() (string, error) { return resolve("connect") }),

	"broker-2.1": sync.OnceValues(func() (string, error) { return resolve("broker-2.1") }),
	"broker-2.8": sync.OnceValues(func() (string, error) { return resolve("broker-2.8") }),
	"broker-3.9": sync.OnceValues(func() (string, error) { return resolve("broker-3.9") }),
}

func resolve(what string) (string, error) {
	pom, err := poms.ReadFile(what + ".pom.xml")
	if err != nil {
		return "", err
	}
	return maven.Resolve("apache-kafka-"+what, pom)
}

// small are the options of a JVM that starts fast and takes little; how fast it runs then is not what counts.
func small(heap string) []string {
	return []string{"-Xmx" + heap, "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"}
}

func java(t testing.TB, what string, options []string, class string, args ...string) []string {
	t.Helper()
	dir, err := jars[what]()
	if err != nil {
		t.Fatal(err)
	}
	// Without these two options, the JVM warns about Kafka's codecs and memory maps on standard error, which tests compare.
	command := append([]string{"java", "--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"}, options...)
	command = append(command, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", dir+"/*", class)
	return append(command, args...)
}

// Kafka is one node of Apache Kafka, broker and controller in one process, or a cluster of them: then the process, directory
// and file are those of its first node.
type Kafka struct {
	*process.Process
	Addr           string // of the broker listener; of a cluster all, in the order of their ids, with commas between them
	ControllerAddr string // of the controller listener, likewise
	Dir            string // log.dirs
	Properties     string // the file it was started with
	ClusterID      string
	jvm            []string
	cluster        []*Kafka
}

// Properties renders a node's settings as Kafka's properties file: a combined node on loopback, with the
// settings given on top. Millrace starts on the same file.
func Properties(addr, controllerAddr, dir string, more ...map[string]string) string {
	settings := map[string]string{
		"process.roles":                                    "broker,controller",
		"node.id":                                          "1",
		"controller.quorum.voters":                         "1@" + controllerAddr,
		"listeners":                                        "PLAINTEXT://" + addr + ",CONTROLLER://" + controllerAddr,
		"advertised.listeners":                             "PLAINTEXT://" + addr,
		"controller.listener.names":                        "CONTROLLER",
		"listener.security.protocol.map":                   "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
		"log.dirs":                                         dir,
		"offsets.topic.replication.factor":                 "1",
		"transaction.state.log.replication.factor":         "1",
		"transaction.state.log.min.isr":                    "1",
		"share.coordinator.state.topic.replication.factor": "1",
		"share.coordinator.state.topic.min.isr":            "1",
		"group.initial.rebalance.delay.ms":                 "0",
	}
	for _, one := range more {
		maps.Copy(settings, one)
	}
	keys := make([]string, 0, len(settings))
	for key := range settings {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	var b strings.Builder
	for _, key := range keys {
		fmt.Fprintf(&b, "%s=%s\n", key, settings[key])
	}
	return b.String()
}

// Nodes is how many nodes StartNodes starts, of Millrace or Apache Kafka: NODES in the environment, or 1.
func Nodes(t testing.TB) int {
	t.Helper()
	text := os.Getenv("NODES")
	if text == "" {
		return 1
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("NODES=%s is not a number of nodes", text)
	}
	return n
}

// Member is a node of a cluster that is not started yet.
type Member struct {
	Addr, ControllerAddr, Dir, Properties string
}

// Members writes the properties files of the nodes of a cluster. Topics have three replicas, internal ones too, and take
// records while two are in sync.
func Members(t testing.TB, nodes int, more map[string]string) []Member {
	t.Helper()
	base := t.TempDir()
	members, voters := make([]Member, nodes), make([]string, nodes)
	for i := range members {
		dir := filepath.Join(base, fmt.Sprint("node", i+1))
		members[i] = Member{process.FreeAddr(t), process.FreeAddr(t), filepath.Join(dir, "data"), filepath.Join(dir, "server.properties")}
		voters[i] = fmt.Sprintf("%d@%s", i+1, members[i].ControllerAddr)
	}
	replicas, inSync := fmt.Sprint(min(nodes, 3)), fmt.Sprint(min(nodes, 2))
	for i, m := range members {
		own := map[string]string{
			"node.id":                                          fmt.Sprint(i + 1),
			"controller.quorum.voters":                         strings.Join(voters, ","),
			"default.replication.factor":                       replicas,
			"min.insync.replicas":                              inSync,
			"offsets.topic.replication.factor":                 replicas,
			"transaction.state.log.replication.factor":         replicas,
			"transaction.state.log.min.isr":                    inSync,
			"share.coordinator.state.topic.replication.factor": replicas,
			"share.coordinator.state.topic.min.isr":            inSync,
		}
		if err := os.MkdirAll(filepath.Dir(m.Properties), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(m.Properties, []byte(Properties(m.Addr, m.ControllerAddr, m.Dir, own, more)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return members
}

// AwaitBrokers waits until a cluster has all its brokers: before that it takes no topic with a replica on each.
func AwaitBrokers(t testing.TB, addrs []string, within time.Duration) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	for {
		brokers, err := kadm.NewClient(client).ListBrokers(ctx)
		if err == nil && len(brokers) == len(addrs) {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond): // a cluster has no event to wait for
		case <-ctx.Done():
			testrun.TimedOut(t, "the cluster has the brokers %v after %v, not one at each of %v: %v", brokers.NodeIDs(), within, addrs, err)
		}
	}
}

// StartNodes formats fresh directories and starts as many nodes on them as NODES says.
func StartNodes(t testing.TB, more map[string]string) *Kafka {
	t.Helper()
	return StartCluster(t, Nodes(t), more)
}

// StartCluster is StartNodes with that many nodes.
func StartCluster(t testing.TB, nodes int, more map[string]string) *Kafka {
	t.Helper()
	if nodes == 1 {
		return Start(t, more)
	}
	k := &Kafka{}
	var addrs, controllerAddrs []string
	for _, m := range Members(t, nodes, more) {
		one := &Kafka{jvm: small("768m"), Addr: m.Addr, ControllerAddr: m.ControllerAddr, Dir: m.Dir, Properties: m.Properties}
		one.format(t)
		one.run(t) // it does not serve before most of them run
		k.cluster = append(k.cluster, one)
		addrs, controllerAddrs = append(addrs, m.Addr), append(controllerAddrs, m.ControllerAddr)
	}
	AwaitBrokers(t, addrs, 2*time.Minute)
	first := k.cluster[0]
	k.Process, k.Dir, k.Properties, k.ClusterID = first.Process, first.Dir, first.Properties, first.ClusterID
	k.Addr, k.ControllerAddr = strings.Join(addrs, ","), strings.Join(controllerAddrs, ",")
	return k
}

// Start formats a fresh directory and starts a node on it.
func Start(t testing.TB, more map[string]string) *Kafka {
	t.Helper()
	return StartOn(t, small("768m"), more)
}

// StartOn is Start on a JVM with these options.
func StartOn(t testing.TB, jvm []string, more map[string]string) *Kafka {
	t.Helper()
	base := t.TempDir()
	k := &Kafka{jvm: jvm, Addr: process.FreeAddr(t), ControllerAddr: process.FreeAddr(t), Dir: filepath.Join(base, "data")}
	k.Properties = filepath.Join(base, "server.properties")
	if err := os.WriteFile(k.Properties, []byte(Properties(k.Addr, k.ControllerAddr, k.Dir, more)), 0o644); err != nil {
		t.Fatal(err)
	}
	k.format(t)
	k.Restart(t)
	return k
}

func (k *Kafka) format(t testing.TB) {
	t.Helper()
	k.ClusterID = "4L6g3nShT-eMCtK--X86sw"
	format := java(t, "broker", small("256m"), "kafka.tools.StorageTool", "format", "-t", k.ClusterID, "-c", k.Properties)
	if out, errOut, err := process.Run(time.Minute, format[0], format[1:]...); err != nil {
		t.Fatalf("format Apache Kafka's directory: %v\n%s%s", err, out, errOut)
	}
}

// On starts a node on a properties file and directory that exist already, as after an export.
func On(t testing.TB, properties, addr, controllerAddr, dir string) *Kafka {
	t.Helper()
	k := &Kafka{jvm: small("768m"), Addr: addr, ControllerAddr: controllerAddr, Dir: dir, Properties: properties}
	k.Restart(t)
	return k
}

// Restart starts the node again on its directory, after Stop or Kill.
func (k *Kafka) Restart(t testing.TB) {
	t.Helper()
	if len(k.cluster) > 0 {
		k.cluster[0].Restart(t)
		k.Process = k.cluster[0].Process
		return
	}
	k.run(t)
	k.AwaitPort(t, k.Addr, time.Minute)
}

func (k *Kafka) run(t testing.TB) {
	t.Helper()
	command := java(t, "broker", k.jvm, "kafka.Kafka", k.Properties)
	k.Process = process.Start(t, "Apache Kafka", exec.Command(command[0], command[1:]...))
}

// toolClasses are the main classes behind the scripts of Kafka's bin directory.
var toolClasses = map[string]string{
	"kafka-topics":           "org.apache.kafka.tools.TopicCommand",
	"kafka-console-producer": "org.apache.kafka.tools.ConsoleProducer",
	"kafka-console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
	"kafka-configs":          "kafka.admin.ConfigCommand",
	"kafka-get-offsets":      "org.apache.kafka.tools.GetOffsetShell",
	"kafka-delete-records":   "org.apache.kafka.tools.DeleteRecordsCommand",
	"kafka-log-dirs":         "org.apache.kafka.tools.LogDirsCommand",
	"kafka-dump-log":         "org.apache.kafka.tools.DumpLogSegments",
	"kafka-storage":          "kafka.tools.StorageTool",
	"kafka-cluster":          "org.apache.kafka.tools.ClusterTool",
	"kafka-consumer-groups":  "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"kafka-groups":           "org.apache.kafka.tools.GroupsCommand",
	"kafka-metadata-quorum":  "org.apache.kafka.tools.MetadataQuorumCommand",
	"kafka-features":         "org.apache.kafka.tools.FeatureCommand",
}

// Tool runs one of Kafka's command-line tools, against whatever broker its arguments name, and returns what
// it printed.
func Tool(t testing.TB, input, name string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	command := ToolCommand(t, name, args...)
	return process.RunInput(3*time.Minute, input, command[0], command[1:]...)
}

// ToolCommand is the command line of one of Kafka's tools, for those that run until they are told to end.
func ToolCommand(t testing.TB, name string, args ...string) []string {
	t.Helper()
	class, ok := toolClasses[name]
	if !ok {
		t.Fatalf("no such tool: %s", name)
	}
	return java(t, "tools", small("256m"), class, args...)
}

// MustTool is Tool for calls that have to succeed.
func MustTool(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, errOut, err := Tool(t, "", name, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out, errOut)
	}
	return out
}

// ClassPath returns the class path of "broker", which has Kafka's Java client as well, of "tools", "streams" or "connect".
func ClassPath(t testing.TB, what string) string {
	t.Helper()
	dir, err := jars[what]()
	if err != nil {
		t.Fatal(err)
	}
	return dir + "/*"
}
