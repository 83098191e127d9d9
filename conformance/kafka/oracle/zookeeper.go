package oracle

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
)

// StartWithZooKeeper starts ZooKeeper and one broker of a release such as "broker-3.9", and returns the broker's address.
func StartWithZooKeeper(t testing.TB, release string, more map[string]string) string {
	t.Helper()
	return StartZooKeeperCluster(t, release, more).Addr
}

// ZooKeeperCluster is one broker and its ZooKeeper.
type ZooKeeperCluster struct {
	Member
	release, keeper string
}

// Configs runs kafka-configs with --zookeeper, and returns what it prints.
func (c ZooKeeperCluster) Configs(t testing.TB, args ...string) string {
	t.Helper()
	command := java(t, c.release, small("256m"), "kafka.admin.ConfigCommand", append(args, "--zookeeper", c.keeper)...)
	out, errOut, err := process.Run(3*time.Minute, command[0], command[1:]...)
	if err != nil {
		t.Fatalf("kafka-configs: %v\n%s%s", err, out, errOut)
	}
	return out
}

// StartZooKeeperCluster is StartWithZooKeeper for a test that needs more than the address. In more, {addr} stands for that address.
func StartZooKeeperCluster(t testing.TB, release string, more map[string]string) ZooKeeperCluster {
	t.Helper()
	base, keeper, addr := t.TempDir(), process.FreeAddr(t), process.FreeAddr(t)
	start := func(class, addr, settings string) {
		file := filepath.Join(base, class+".properties")
		if err := os.WriteFile(file, []byte(settings), 0o644); err != nil {
			t.Fatal(err)
		}
		command := java(t, release, small("512m"), class, file)
		process.Start(t, class, exec.Command(command[0], command[1:]...)).AwaitPort(t, addr, 2*time.Minute)
	}
	host, port, _ := net.SplitHostPort(keeper)
	start("org.apache.zookeeper.server.ZooKeeperServerMain", keeper,
		fmt.Sprintf("dataDir=%s/zookeeper\nclientPortAddress=%s\nclientPort=%s\nadmin.enableServer=false\n", base, host, port))
	settings := fmt.Sprintf(`broker.id=1
zookeeper.connect=%s
zookeeper.session.timeout.ms=60000
listeners=PLAINTEXT://%s
log.dirs=%s/data
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
group.initial.rebalance.delay.ms=0
`, keeper, addr, base)
	for key, value := range more {
		settings += key + "=" + strings.ReplaceAll(value, "{addr}", addr) + "\n"
	}
	start("kafka.Kafka", addr, settings)
	AwaitBrokers(t, []string{addr}, 2*time.Minute)
	return ZooKeeperCluster{Member{Addr: addr, Dir: base + "/data", Properties: base + "/kafka.Kafka.properties"}, release, keeper}
}
