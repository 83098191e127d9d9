//go:build unix

package container

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/container/variables"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/offline"
)

// A box imitates a container. It has variables, and a directory for the properties and the data.
type box struct {
	*testing.T
	dir, env string
}

func newBox(t *testing.T, format string, args ...any) *box {
	dir := t.TempDir()
	return &box{t, dir, "KAFKA_LOG_DIRS=" + dir + "/data " + fmt.Sprintf(format, args...)}
}

func (b *box) file() string { return filepath.Join(b.dir, "kafka.properties") }

func (b *box) command(out *commandtest.Output, args ...string) *cobra.Command {
	root := make(fstest.MapFS) // of this machine's files, the translation sees only the box
	filepath.WalkDir(b.dir, func(name string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			root[name[1:]] = &fstest.MapFile{}
		}
		return nil
	})
	cmd := commandIn(func() variables.Container {
		return variables.Container{Env: strings.Fields(b.env), Files: root, Writable: writable}
	})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetOut(out)
	cmd.SetErr(out)
	cmd.SetArgs(args)
	return cmd
}

// start configures and launches. await returns all output once it has the text.
func (b *box) start() (await func(text string) string, stop func()) {
	b.Helper()
	out := commandtest.NewOutput()
	if err := b.command(out, "configure", "--file", b.file()).Execute(); err != nil {
		b.Fatal(err)
	}
	return b.launch(out)
}

// launch starts from the file as it is.
func (b *box) launch(out *commandtest.Output) (await func(text string) string, stop func()) {
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	launch := b.command(out, "launch", "--file", b.file())
	go func() {
		ended <- launch.ExecuteContext(ctx)
		close(ended)
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			b.Errorf("%v\n%s", err, out)
		}
	})
	b.Cleanup(stop)
	return func(text string) string {
		b.Helper()
		out.Await(b.T, text, ended)
		return out.String()
	}, stop
}

const lastLine = "Kafka Server started\n"

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func admin(t *testing.T, address string) *kadm.Client {
	t.Helper()
	client, err := dial.Open(t.Context(), dial.Properties{"bootstrap.servers": address})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

func TestPrintChangesNothingAndNamesWhatDoesNotAct(t *testing.T) {
	b, out := newBox(t, "KAFKA_NUM_PARTITIONS=7 KAFKA_AUTO_CREATE_TOPIC_ENABLE=false KAFKA_NUM_IO_THREADS=2 KAFKA_JMX_PORT=1"), commandtest.NewOutput()
	b.env += " KAFKA_HOST=kafka"
	if err := b.command(out, "configure", "--print").Execute(); err != nil {
		t.Fatal(err)
	}
	wantText(t, out.String(), "\nnum.partitions=7\n", "no effect in Millrace: KAFKA_HOST, KAFKA_JMX_PORT, KAFKA_NUM_IO_THREADS\n",
		"KAFKA_AUTO_CREATE_TOPIC_ENABLE is ignored, as Kafka ignores it; did you mean the setting auto.create.topics.enable?")
	if left, _ := os.ReadDir(b.dir); len(left) > 0 || strings.Contains(out.String(), "auto.create.topic.enable") {
		t.Errorf("the directory has %v, and the output is:\n%s", left, out)
	}
}

func TestErrors(t *testing.T) {
	b := newBox(t, "KAFKA_NUM_PARTITIONS=many")
	run := func(name string) string {
		return fmt.Sprint(b.command(commandtest.NewOutput(), name, "--file", b.file()).Execute())
	}
	wantText(t, run("configure"), "num.partitions comes from KAFKA_NUM_PARTITIONS")
	wantText(t, run("launch"), "`millrace container configure` writes it")
}

func TestABrokerThatNamesZooKeeperServesAndKeepsItsData(t *testing.T) {
	address := testrun.Address(t)
	b := newBox(t, `KAFKA_ZOOKEEPER_CONNECT=zookeeper.invalid:2181 KAFKA_LISTENERS=PLAINTEXT://%s KAFKA_NUM_PARTITIONS=7
		KAFKA_LOG4J_ROOT_LOGLEVEL=ERROR`, address)
	await, stop := b.start()
	said := await(lastLine)
	wantText(t, said, "Transitioning from RECOVERY to RUNNING\n", "[KafkaServer id=1] started\n")
	if info, err := os.Stat(b.file()); err != nil || info.Mode() != 0o600 || strings.Contains(said, "serving") {
		t.Errorf("the file is %v (%v), and the output:\n%s", info, err, said)
	}
	if _, err := admin(t, address).CreateTopic(t.Context(), -1, -1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	stop()

	b.env += " CLUSTER_ID=another KAFKA_LOG4J_ROOT_LOGLEVEL=WARN"
	await, _ = b.start()
	wantText(t, await(lastLine), "ignoring CLUSTER_ID=another, because the data directory is formatted with the cluster id "+variables.DefaultClusterID)
	if m, err := admin(t, address).Metadata(t.Context()); err != nil || len(m.Topics["orders"].Partitions) != 7 {
		t.Errorf("the metadata is %+v (%v)", m, err)
	}
}

// format does what a line with kafka-storage format does between configure and launch.
func (b *box) format(cluster string) {
	b.Helper()
	if err := b.command(commandtest.NewOutput(), "configure", "--file", b.file()).Execute(); err != nil {
		b.Fatal(err)
	}
	cfg, err := server.LoadConfig(b.file())
	if err != nil {
		b.Fatal(err)
	}
	o := cfg.FormatOptions()
	if _, err := (offline.FormatRequest{ClusterID: cluster}).Complete(&o); err != nil {
		b.Fatal(err)
	}
	if _, err := offline.Format(o); err != nil {
		b.Fatal(err)
	}
}

func TestAClusterIDMayBePadded(t *testing.T) {
	const id = variables.DefaultClusterID + "=="
	for _, formatted := range []bool{false, true} {
		b := newBox(t, "CLUSTER_ID=%s KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", id)
		if formatted {
			b.format(id)
		}
		await, stop := b.start()
		if said := await(lastLine); strings.Contains(said, "is formatted with the cluster id") {
			t.Errorf("the node printed:\n%s", said)
		}
		stop()
	}
}

func TestANodeThatRanAloneJoinsNoOtherControllers(t *testing.T) {
	const (
		roles = " KAFKA_PROCESS_ROLES=broker,controller "
		trims = ` KAFKA_METADATA_LOG_SEGMENT_MS=100 KAFKA_METADATA_MAX_RETENTION_MS=100 KAFKA_METADATA_LOG_MAX_SNAPSHOT_INTERVAL_MS=100`
	)
	for _, alone := range []string{"KAFKA_ZOOKEEPER_CONNECT=zookeeper.invalid:2181", roles, trims} {
		at := testrun.Addresses(t, 3)
		b := newBox(t, "KAFKA_NODE_ID=1 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_LISTENERS=PLAINTEXT://%s,CONTROLLER://%s %s",
			at[0], at[1], alone)
		await, stop := b.start()
		await(lastLine)
		if alone == trims {
			b.outliveFirstSegment(admin(t, at[0]))
		}
		stop()

		b.env += roles + "KAFKA_ZOOKEEPER_CONNECT= "
		for _, others := range []string{
			fmt.Sprintf("KAFKA_CONTROLLER_QUORUM_VOTERS=1@%s,2@%s", at[1], at[2]),
			fmt.Sprintf("KAFKA_CONTROLLER_QUORUM_VOTERS=2@%s KAFKA_PROCESS_ROLES=broker KAFKA_LISTENERS=PLAINTEXT://%s", at[2], at[0]),
		} {
			if alone != roles || strings.Contains(others, "ROLES") { // a dynamic quorum ignores the voters of the settings
				(&box{t, b.dir, b.env + others}).refuses("as its only controller", "empty directories")
			}
		}

		b.env += fmt.Sprintf("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=%s,%s", at[1], at[2])
		await, stop = b.start()
		wantText(t, await(lastLine), "remains a separate cluster")
		stop()
	}
}

func TestAFollowerOfTheOnlyControllerBecomesNoVoter(t *testing.T) {
	const node = `KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_NODE_ID=%d
		KAFKA_LISTENERS=PLAINTEXT://%s,CONTROLLER://%s KAFKA_CONTROLLER_QUORUM_VOTERS=%s KAFKA_METADATA_LOG_SEGMENT_MS=100`
	const trims = " KAFKA_METADATA_MAX_RETENTION_MS=100 KAFKA_METADATA_LOG_MAX_SNAPSHOT_INTERVAL_MS=100"
	for _, more := range []string{"", trims} {
		at := testrun.Addresses(t, 5)
		first, stopFirst := newBox(t, node, 1, at[0], at[1], "1@"+at[1]).start()
		first(lastLine)
		b := newBox(t, node+more, 2, at[2], at[3], fmt.Sprintf("1@%s,2@%s,3@%s", at[1], at[3], at[4]))
		await, stop := b.start()
		wantText(t, await(lastLine), "this controller has no vote")
		if more == trims {
			b.outliveFirstSegment(admin(t, at[0]))
		}
		stop()

		b.refuses("the cluster has the voters [1]", "only the role broker")

		b.env += fmt.Sprintf(" KAFKA_PROCESS_ROLES=broker KAFKA_LISTENERS=PLAINTEXT://%s KAFKA_CONTROLLER_QUORUM_VOTERS=1@%s", at[2], at[1])
		await, stop = b.start()
		await(lastLine)
		stop()
		stopFirst()
	}
}

func TestNodesThatJoinTheOnlyControllerAfterItsLogIsTrimmed(t *testing.T) {
	const node = `KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_NODE_ID=%d
		KAFKA_LISTENERS=PLAINTEXT://%s,CONTROLLER://%s KAFKA_CONTROLLER_QUORUM_VOTERS=1@%s`
	at := testrun.Addresses(t, 6)
	first := newBox(t, node+` KAFKA_METADATA_LOG_SEGMENT_MS=100 KAFKA_METADATA_MAX_RETENTION_MS=100
		KAFKA_METADATA_LOG_MAX_SNAPSHOT_INTERVAL_MS=100`, 1, at[0], at[1], at[1])
	await, stopFirst := first.start()
	await(lastLine)
	first.outliveFirstSegment(admin(t, at[0]))
	others := fmt.Sprintf(",2@%s,3@%s", at[3], at[5])
	third := newBox(t, node+others, 3, at[4], at[5], at[1])
	await, stopThird := third.start()
	wantText(t, await(lastLine), "this controller has no vote")
	stopThird()

	b := newBox(t, node, 2, at[2], at[3], at[1])
	voter := b.env + others
	b.env += " KAFKA_PROCESS_ROLES=broker KAFKA_LISTENERS=PLAINTEXT://" + at[2]
	await, stop := b.start()
	await(lastLine)
	stop()
	b.env = voter
	stopFirst() // so only their own directories can tell them
	b.refuses("the cluster has the voters [1]")
	third.refuses("the cluster has the voters [1]")
}

// refuses expects that launch ends with an error that has all the texts.
func (b *box) refuses(texts ...string) {
	b.Helper()
	if err := b.command(commandtest.NewOutput(), "configure", "--file", b.file()).Execute(); err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(b.Context(), 30*time.Second)
	defer cancel()
	wantText(b.T, fmt.Sprint(b.command(commandtest.NewOutput(), "launch", "--file", b.file()).ExecuteContext(ctx)), texts...)
}

// outliveFirstSegment writes metadata until the log has deleted the record of the first election.
func (b *box) outliveFirstSegment(client *kadm.Client) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	for i := 0; ; i++ {
		if _, err := os.Stat(b.dir + "/data/__cluster_metadata-0/00000000000000000000.log"); err != nil {
			return
		}
		if _, err := client.CreateTopic(ctx, 1, 1, nil, fmt.Sprint("topic", i)); err != nil {
			b.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond) // segments and snapshots follow the clock
	}
}

func TestThreeVotersBeginOnEmptyDirectoriesAndStartAgain(t *testing.T) { testThreeVoters(t, false) }

func TestThreeVotersThatAScriptFormats(t *testing.T) { testThreeVoters(t, true) }

func testThreeVoters(t *testing.T, formatted bool) {
	at := testrun.Addresses(t, 6)
	var boxes []*box
	for i := range 3 {
		boxes = append(boxes, newBox(t, `KAFKA_PROCESS_ROLES=broker,controller KAFKA_NODE_ID=%d KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
			KAFKA_LISTENERS=PLAINTEXT://%s,CONTROLLER://%s KAFKA_CONTROLLER_QUORUM_VOTERS=0@%s,1@%s,2@%s
			KAFKA_CONTROLLED_SHUTDOWN_ENABLE=false`, i, at[3+i], at[i], at[0], at[1], at[2]))
		if formatted {
			boxes[i].format(variables.DefaultClusterID)
		}
	}
	for round := range 2 {
		var awaits []func(string) string
		var stops []func()
		for _, b := range boxes {
			await, stop := b.start()
			awaits, stops = append(awaits, await), append(stops, stop)
		}
		for _, await := range awaits {
			said := await(lastLine)
			if strings.Contains(said, "has no metadata yet") != (round == 0 && !formatted) || strings.Contains(said, "does not change") {
				t.Errorf("start %d printed:\n%s", round+1, said)
			}
		}
		if _, err := admin(t, at[3]).CreateTopic(t.Context(), 1, 3, nil, fmt.Sprint("topic", round)); err != nil {
			t.Fatal(err)
		}
		var stopping sync.WaitGroup
		for _, stop := range stops {
			stopping.Go(stop)
		}
		stopping.Wait()
	}
	if !formatted {
		boxes[0].env += " KAFKA_CONTROLLER_QUORUM_VOTERS=0@" + at[0]
		await, _ := boxes[0].start()
		await(fmt.Sprintf("does not change the voters of a dynamic quorum, which are 0@%s,1@%s,2@%s", at[0], at[1], at[2]))
	}
}

func TestSiblingsWaitForTheirClusterAndTheirRights(t *testing.T) {
	at := testrun.Addresses(t, 5)
	registry, _ := newBox(t, `SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=PLAINTEXT://%s SCHEMA_REGISTRY_LISTENERS=http://%s
		SCHEMA_REGISTRY_HOST_NAME=127.0.0.1`, at[0], at[1]).start()
	registry("waiting for the cluster")
	broker, _ := newBox(t, `KAFKA_LISTENERS=PLAINTEXT://%s,SASL_PLAINTEXT://%s KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
		KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer KAFKA_SUPER_USERS=User:ada
		KAFKA_CLIENT_USERS=ada KAFKA_CLIENT_PASSWORDS=one`, at[0], at[4]).start()
	broker(lastLine)
	proxy, _ := newBox(t, "KAFKA_REST_BOOTSTRAP_SERVERS=%s KAFKA_REST_LISTENERS=http://%s", at[0], at[2]).start()
	worker, _ := newBox(t, `CONNECT_BOOTSTRAP_SERVERS=%s CONNECT_LISTENERS=http://%s CONNECT_GROUP_ID=g CONNECT_CONFIG_STORAGE_TOPIC=c
		CONNECT_OFFSET_STORAGE_TOPIC=o CONNECT_STATUS_STORAGE_TOPIC=s CONNECT_CONFIG_STORAGE_REPLICATION_FACTOR=1
		CONNECT_OFFSET_STORAGE_REPLICATION_FACTOR=1 CONNECT_STATUS_STORAGE_REPLICATION_FACTOR=1
		CONNECT_KEY_CONVERTER=org.apache.kafka.connect.storage.StringConverter
		CONNECT_VALUE_CONVERTER=org.apache.kafka.connect.storage.StringConverter`, at[0], at[3]).start()
	registry("needs Create, DescribeConfigs, Read and Write on the topic _schemas")
	worker("needs Create, DescribeConfigs, Read and Write on the topic c")
	ada, err := logIn(t, at[4], "PLAIN", "ada:one")
	if err != nil {
		t.Fatal(err)
	}
	rights := kadm.NewACLs().Allow("User:ANONYMOUS").Topics("*").Groups("*").ResourcePatternType(kadm.ACLPatternLiteral)
	if _, err := ada.CreateACLs(t.Context(), rights.Operations(kadm.OpCreate, kadm.OpDescribeConfigs, kadm.OpRead, kadm.OpWrite)); err != nil {
		t.Fatal(err)
	}
	registry("The schema registry answers")
	proxy("The REST proxy answers")
	worker("The worker runs")
	wantText(t, commandtest.Get(t, "http://"+at[1]+"/subjects"), "[]")
	wantText(t, commandtest.Get(t, "http://"+at[2]+"/topics"), "_schemas")
	wantText(t, commandtest.Get(t, "http://"+at[3]+"/"), variables.DefaultClusterID)
}
