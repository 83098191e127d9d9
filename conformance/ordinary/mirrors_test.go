package ordinary

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// startMirror starts a second region with a registry of its own, and a mirror between that region, far, and the rig's, near.
func (s *setup) startMirror(settings string) (far, registry, file string) {
	far, registry, file = process.FreeAddr(s.T), process.FreeAddr(s.T), filepath.Join(s.TempDir(), "mm2.properties")
	up := exec.Command(node.Binary(s.T), "up", "--data-dir", process.Scratch(s.T)+"/data", "--listen", far, "--registry", registry,
		"--connect", "off", "--rest-proxy", "off", "--console", "off", "--http", "off")
	process.Start(s.T, "the far region", up).AwaitOutput(s.T, node.Ready, timeout)
	lines := strings.Fields(s.expand(settings + ` clusters=NAME_far,near NAME_far.bootstrap.servers=` + far + ` near.bootstrap.servers=` + s.broker + `
		NAME_far->near.enabled=true refresh.topics.interval.seconds=2 refresh.groups.interval.seconds=2 emit.heartbeats.enabled=false
		offset.storage.partitions=1 status.storage.partitions=1`))
	for of := range strings.SplitSeq(",offset-syncs.topic.,checkpoints.topic.,config.storage.,offset.storage.,status.storage.", ",") {
		lines = append(lines, of+"replication.factor=1")
	}
	check(s.T, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	process.Start(s.T, "the mirror", exec.Command(node.Binary(s.T), "mirror", "run", file))
	return far, "http://" + registry, file
}

// A group reads in one region, moves to the other and returns, with the settings of Strimzi's example. Nothing names the group.
func mirrorFailoverAndFailback(s *setup) {
	far, _, file := s.startMirror("near->NAME_far.enabled=true topics=(NAME_far[.])?NAME groups=.* sync.group.offsets.enabled=true")
	s.millrace("1\n2\n3\n4\n5\n6\n", "produce NAME -b "+far)
	s.await("the copies", "6", func() string { return fmt.Sprint(len(s.records(s.expand("NAME_far.NAME")))) })
	read := func(topic, broker, want string) {
		if got := s.millrace("", "consume "+topic+" --group NAME --from start --count 2 -b "+broker); got != want {
			s.Fatalf("the group reads %q in %s, want %q", got, topic, want)
		}
	}
	read("NAME", far, "1\n2\n")
	s.millrace("", "mirror promote "+file+" near")
	read("NAME_far.NAME", s.broker, "3\n4\n")
	s.millrace("", "mirror failback "+file+" NAME_far")
	read("NAME", far, "5\n6\n")
}

// Each region's registry has another schema under the id 1. A second registry in the target serves the mirrored schemas to a sink.
func mirrorWithSecondRegistry(s *setup) {
	s.produce("NAME_refunds", ".avsc", `{"type":"record","name":"Refund","fields":[{"name":"cents","type":"long"}]}`, `{"cents":5}`)
	far, registry, _ := s.startMirror("topics=NAME,_schemas")
	schema := filepath.Join(s.TempDir(), "order.avsc")
	const order = `{"type":"record","name":"Order","fields":[{"name":"quantity","type":"long"},{"name":"cents","type":"long"}]}`
	check(s.T, os.WriteFile(schema, []byte(order), 0o600))
	s.millrace(`{"quantity":2,"cents":1250}`+"\n", "produce NAME -b "+far+" --registry "+registry+" --value-schema "+schema)
	s.await("whether the record and its schema are copied", "true", func() string {
		return fmt.Sprint(len(s.records(s.expand("NAME_far.NAME"))) == 1 && len(s.records(s.expand("NAME_far._schemas"))) > 0)
	})
	_, said, err := node.Run(s.T, "", strings.Fields(s.expand("consume NAME_far.NAME --registry REGISTRY -b "+s.broker))...)
	if err == nil || !strings.Contains(said, "stands for another schema") {
		s.Errorf("with the target's registry: %v: %s", err, said)
	}

	second, file := process.FreeAddr(s.T), filepath.Join(s.TempDir(), "registry.properties")
	check(s.T, os.WriteFile(file, []byte(s.expand("kafkastore.bootstrap.servers="+s.broker+"\nkafkastore.topic=NAME_far._schemas\n"+
		"schema.registry.group.id=NAME\nlisteners=http://"+second+"\n")), 0o600))
	process.Start(s.T, "the second registry", exec.Command(node.Binary(s.T), "registry", file))
	target := s.newDatabase("target", "SELECT 1")
	s.connector("sink", target.jdbcSink()+"topics=NAME_far.NAME table.name.format=orders auto.create=true"+
		strings.ReplaceAll(converters(avro), "REGISTRY", "http://"+second))
	target.expect("SELECT cents FROM orders", "(1250)")
}
