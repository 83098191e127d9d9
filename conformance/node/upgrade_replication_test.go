package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// copierUser is the user of a link or mirror. The test's own clients are a super user.
const copierUser = "copier"

// securedRegion is a single node with an authorizer.
type securedRegion struct {
	t          *testing.T
	name       string
	addr       string
	saslAddr   string
	properties string
	binary     string // of the node, and of the commands that are sent to it
	server     *process.Process
	admin      *kadm.Client
}

func startSecuredRegion(t *testing.T, name, binary string) *securedRegion {
	r := &securedRegion{t: t, name: name, binary: binary, addr: process.FreeAddr(t), saslAddr: process.FreeAddr(t)}
	controller := process.FreeAddr(t)
	listeners := "PLAINTEXT://" + r.addr + ",SASL_PLAINTEXT://" + r.saslAddr
	logDir := filepath.Join(t.TempDir(), "data")
	r.properties = writeProperties(t, oracle.Properties(r.addr, controller, logDir, upgradeSettings, map[string]string{
		"listeners":                      listeners + ",CONTROLLER://" + controller,
		"advertised.listeners":           listeners,
		"listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms":        "SCRAM-SHA-256",
		"auto.create.topics.enable":      "false",
		"log.roll.ms":                    "10000",
	}))
	r.succeed(execute(binary, "storage", "format", "-t", name+"3nShT-eMCtK--X86sw", "-c", r.properties,
		"--add-scram", "SCRAM-SHA-256=[name="+copierUser+",password=secret]"))
	r.start()
	r.admin = kadm.NewClient(r.connect())
	return r
}

func writeProperties(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "file.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// execute returns the standard output of a command. An error has all output.
func execute(binary string, args ...string) (string, error) {
	out, errOut, err := process.Run(trafficTimeout, binary, args...)
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", args, err, out, errOut)
	}
	return out, err
}

func (r *securedRegion) succeed(out string, err error) string {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

func (r *securedRegion) try(line string, more ...string) (string, error) {
	return execute(r.binary, slices.Concat(strings.Fields(line), more, []string{"-b", r.addr})...)
}

func (r *securedRegion) run(line string, more ...string) string {
	r.t.Helper()
	return r.succeed(r.try(line, more...))
}

func (r *securedRegion) start() {
	r.server = process.Start(r.t, r.name, exec.Command(r.binary, "server", r.properties))
	oracle.AwaitBrokers(r.t, []string{r.addr}, time.Minute)
}

func (r *securedRegion) upgrade() {
	r.succeed("", r.server.Stop(r.t, time.Minute))
	r.binary = node.Binary(r.t)
	r.start()
}

func (r *securedRegion) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(r.addr), kgo.MetadataMinAge(100*time.Millisecond), kgo.AlwaysRetryEOF(),
		kgo.UnknownTopicRetries(-1), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	r.succeed("", err)
	context.AfterFunc(r.t.Context(), client.Close) // a write in flight would block the cleanup of a failed test
	return client
}

// login returns the lines of a properties file with which copierUser reaches the region.
func (r *securedRegion) login(prefix string) string {
	return fmt.Sprintf(`%[1]sbootstrap.servers=%[2]s
%[1]ssecurity.protocol=SASL_PLAINTEXT
%[1]ssasl.mechanism=SCRAM-SHA-256
%[1]ssasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="%[3]s" password="secret";
`, prefix, r.saslAddr, copierUser)
}

// allow grants copierUser the operations on each of the resources, which are separated by spaces.
func (r *securedRegion) allow(operations, resources string) {
	for resource := range strings.FieldsSeq(resources) {
		r.run("acl allow", copierUser, operations, resource)
	}
}

// acls returns the region's ACLs in a form that does not depend on its release.
func (r *securedRegion) acls() (acls []string) {
	all := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts().Deny().DenyHosts()
	results, err := r.admin.DescribeACLs(r.t.Context(), all)
	r.succeed("", err)
	for _, result := range results {
		r.succeed("", result.Err)
		for _, acl := range result.Described {
			acls = append(acls, fmt.Sprintln(acl))
		}
	}
	slices.Sort(acls)
	return acls
}

func (r *securedRegion) offsets(group, topic string) (offsets [trafficPartitions]int64, _ error) {
	fetched, err := r.admin.FetchOffsets(r.t.Context(), group)
	for partition := range offsets {
		committed, _ := fetched.Lookup(topic, int32(partition))
		offsets[partition] = committed.At
	}
	return offsets, errors.Join(err, fetched.Error())
}

// replication is a link or a mirror from east to west. Its user has only the permissions that the manuals of 0.6.0 and 0.7.0 list.
type replication struct {
	t          *testing.T
	east, west *securedRegion
	flows      []*traffic
	upgrade    func()       // replaces the processes that run beside the nodes
	check      func() error // uses the commands of this commit

}

// A link or mirror of the last release continues while its target, its source and its own process are upgraded. Nobody changes a file
// or a permission, and the clients never stop.
func TestUpgradeOfLinksAndMirrorsUnderLoad(t *testing.T) {
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	node.Binary(t)
	t.Parallel()
	for name, setUp := range map[string]func(*replication){
		"link":            (*replication).startLink,
		"connector mode":  (*replication).startConnectorMirror,
		"provenance mode": (*replication).startProvenanceMirror,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &replication{t: t, east: startSecuredRegion(t, "east", previous), west: startSecuredRegion(t, "west", previous)}
			setUp(r)
			r.awaitReplicated()
			r.grantAndAwait("early-reader")
			acls := slices.Concat(r.east.acls(), r.west.acls())
			for _, upgrade := range []func(){r.west.upgrade, r.upgrade, r.east.upgrade} {
				upgrade()
				r.awaitReplicated()
			}
			node.Await(t, "the status is ready, and verify passes", r.check)
			if got := slices.Concat(r.east.acls(), r.west.acls()); !slices.Equal(got, acls) {
				t.Errorf("the upgrade has changed the ACLs from\n%s\nto\n%s", acls, got)
			}
			r.grantAndAwait("late-reader")
			for _, flow := range r.flows {
				flow.finish()
			}
		})
	}
}

func (r *replication) addFlow(flow *traffic) {
	flow.t = r.t
	flow.start()
	r.flows = append(r.flows, flow)
}

func (r *replication) awaitReplicated() {
	r.t.Helper()
	for _, flow := range r.flows {
		flow.awaitReplicated()
	}
}

// grantAndAwait checks that ACLs are replicated.
func (r *replication) grantAndAwait(user string) {
	r.east.run("acl allow", user, "read", "topic:"+r.flows[0].topic)
	node.Await(r.t, "west has the ACL of "+user, func() error { return equal(strings.Contains(fmt.Sprint(r.west.acls()), user), true) })
}

func (r *replication) startLink() {
	r.addFlow(&traffic{source: r.east, target: r.west, topic: "shop.orders", copy: "shop.orders", group: "billing"})
	for _, region := range []*securedRegion{r.east, r.west} {
		region.allow("read,describe-configs", "topic:shop.*")
		region.allow("describe", "group:billing")
		region.allow("describe,describe-configs", "cluster")
	}
	create := func(in, from *securedRegion, flags string) {
		in.run("link create "+from.name+" --set link.refresh.ms=500 "+flags, "--from", from.saslAddr,
			"--config", writeProperties(r.t, from.login("")))
	}
	create(r.west, r.east, "--standby")
	create(r.east, r.west, "--standby --set link.standby.active=true")
	r.upgrade = func() {}
	r.check = func() error {
		status, err := r.west.try("link status east")
		if err != nil || !strings.Contains(status, "Ready for a failover") || strings.Contains(status, "unknown:") {
			return errors.Join(err, errors.New(status))
		}
		_, err = r.west.try("link verify east")
		return err
	}
}

const (
	readAndWrite = "create,read,write,describe-configs"
	syncTopics   = "topic:mm2-sync.internal topic:mm2-sync-groups.internal"
)

// startConnectorMirror grants nothing on syncTopics in the source, where later releases also keep state if they may.
func (r *replication) startConnectorMirror() {
	r.addFlow(&traffic{source: r.east, target: r.west, topic: "shop.orders", copy: "east.shop.orders", group: "billing",
		duplicates: atLeastOnce})
	r.east.allow("read,describe-configs", "topic:shop.*")
	r.east.allow(readAndWrite, "topic:mm2-offset-syncs.west.internal")
	r.east.allow("describe", "group:billing cluster")
	r.west.allow(readAndWrite+",alter-configs", "topic:east.shop.*")
	r.west.allow(readAndWrite, "topic:mm2-configs.east.internal topic:mm2-offsets.east.internal topic:mm2-status.east.internal "+
		"topic:mm2-offset-index.east.internal topic:east.checkpoints.internal topic:heartbeats")
	r.west.allow("create,read,write", syncTopics)
	r.west.allow("read", "group:east-mm2 group:billing topic:_schemas")
	r.west.allow("describe,alter", "cluster")
	r.east.run("acl allow early-reader read topic:shop.orders") // with these permissions, those releases can miss a later grant
	r.east.allow("read", "topic:_schemas")                      // an upgrade step: without it, the schema ids are not checked, and a failover is not ready
	r.startMirror("east->west.enabled=true", "west->east.emit.heartbeats.enabled=false",
		"offset.storage.partitions=1", "status.storage.partitions=1")
}

func (r *replication) startProvenanceMirror() {
	r.addFlow(&traffic{source: r.east, target: r.west, topic: "shop.orders", copy: "shop.orders", group: "billing"})
	r.addFlow(&traffic{source: r.west, target: r.east, topic: "shop.returns", copy: "shop.returns", group: "refunds"})
	for _, flow := range r.flows {
		flow.target.allow(readAndWrite+",alter-configs", "topic:shop.*")
		flow.target.allow(readAndWrite, "topic:mm2-provenance.internal topic:mm2-provenance-index.internal")
		flow.target.allow(readAndWrite, "topic:"+flow.source.name+".checkpoints.internal")
		flow.target.allow("create,read,write", syncTopics)
		flow.target.allow("read", "group:mm2-provenance group:billing group:refunds topic:_schemas")
		flow.target.allow("write", "txn:mm2-provenance")
		flow.target.allow("describe,alter", "cluster")
	}
	r.startMirror("east->west.enabled=true", "west->east.enabled=true", "provenance.header.enable=true")
}

func (r *replication) startMirror(lines ...string) {
	lines = append(lines, "clusters=east,west", r.east.login("east."), r.west.login("west."),
		"topics=shop[.].*", "sync.group.offsets.enabled=true")
	lines = append(lines, "replication.factor=1")
	for topic := range strings.FieldsSeq("heartbeats.topic offset-syncs.topic checkpoints.topic config.storage offset.storage status.storage") {
		lines = append(lines, topic+".replication.factor=1")
	}
	for job := range strings.FieldsSeq("refresh.topics refresh.groups sync.topic.acls sync.group.offsets emit.checkpoints") {
		lines = append(lines, job+".interval.seconds=1")
	}
	file := writeProperties(r.t, strings.Join(lines, "\n"))
	mirror := process.Start(r.t, "the old mirror", exec.Command(r.east.binary, "mirror", "run", file))
	current := node.Binary(r.t)
	r.upgrade = func() {
		r.west.succeed("", mirror.Stop(r.t, time.Minute))
		process.Start(r.t, "the new mirror", exec.Command(current, "mirror", "run", file))
	}
	r.check = func() error {
		out, err := execute(current, "mirror", "status", file, "--output", "json")
		if err != nil {
			return err
		}
		var status struct {
			Failover []struct {
				Ready   bool
				Unknown []string
			}
		}
		if err := json.Unmarshal([]byte(out), &status); err != nil || len(status.Failover) != len(r.flows) {
			return errors.Join(err, errors.New(out))
		}
		for _, region := range status.Failover {
			if !region.Ready || len(region.Unknown) > 0 {
				return errors.New(out)
			}
		}
		_, err = execute(current, "mirror", "verify", file)
		return err
	}
}
