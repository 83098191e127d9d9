package comeback

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// mirror has what both modes share of docs/move/failover.md. Its process keeps running while east is lost.
type mirror struct {
	*cell
	file    string
	process *process.Process
}

// run starts the mirror with more lines in its file.
func (m *mirror) run(lines ...string) {
	lines = append(lines, "clusters=east,west", "east.bootstrap.servers="+m.east.Addr, "west.bootstrap.servers="+m.west.Addr,
		"sync.group.offsets.enabled=true", "emit.heartbeats.enabled=false", "offset.storage.partitions=1", "status.storage.partitions=1",
		"west.offset.flush.interval.ms=1000")
	for of := range strings.SplitSeq(",offset-syncs.topic.,checkpoints.topic.,config.storage.,offset.storage.,status.storage.", ",") {
		lines = append(lines, of+"replication.factor=1")
	}
	for job := range strings.FieldsSeq("refresh.topics refresh.groups sync.topic.configs sync.topic.acls sync.group.offsets") {
		lines = append(lines, job+".interval.seconds=1")
	}
	m.file = filepath.Join(m.t.TempDir(), "mm2.properties")
	require(m.t, os.WriteFile(m.file, []byte(strings.Join(lines, "\n")), 0o600))
	m.process = process.Start(m.t, "mirror", exec.Command(node.Binary(m.t), "mirror", "run", m.file))
}

func (m *mirror) stop() { require(m.t, m.process.Stop(m.t, time.Minute)) }

// retry repeats a command of the mirror until it succeeds.
func (m *mirror) retry(verb string, more ...string) {
	m.t.Helper()
	node.Await(m.t, "mirror "+verb, func() error {
		_, err := millrace(m.t, "", append([]string{"mirror", verb, m.file}, more...)...)
		return err
	})
}

func (m *mirror) failOver() { m.retry("promote", "west") }

// says waits until the mirror has synchronized the returned region, and its status has a text.
func (m *mirror) says(text string) {
	m.t.Helper()
	m.east.produce("fresh", "x")
	m.east.run("consume fresh --registry off --group marker --from start -n 1")
	m.east.run("acl allow User:marker read topic:fresh")
	for _, command := range []string{"acl list", "group list"} {
		node.Await(m.t, "the marker in "+command, func() error { return contains(m.west.run(command), "marker") })
	}
	node.Await(m.t, "the status", func() error {
		out, notes, _ := node.Run(m.t, "", "mirror", "status", m.file)
		return contains(out+notes, text)
	})
}

func contains(output, text string) error {
	if !strings.Contains(output, text) {
		return fmt.Errorf("no %q in:\n%s", text, output)
	}
	return nil
}

// provenanceMirror has flows in both directions.
type provenanceMirror struct{ mirror }

func TestProvenanceMirror(t *testing.T) {
	runColumn(t, func(c *cell) copier { return &provenanceMirror{mirror{cell: c}} })
}

const bothWays = "provenance.header.enable=true\neast->west.enabled=true\nwest->east.enabled=true"

func (m *provenanceMirror) connect() {
	m.run(bothWays)
	m.retry("verify")
}

func (m *provenanceMirror) restore(line string, more ...string) {
	if out, err := m.east.try(line, more...); err == nil {
		require(m.t, errors.New("the restore was not refused:\n"+out))
	}
}

func (m *provenanceMirror) status() {
	switch m.how {
	case olderDisks:
		m.says("differs: west->east: records: orders-0: east has lost its own records at the offsets 2 to 3")
	case undeleted:
		m.says("differs: west->east: topics: orders is not copied: it was deleted in east")
	default:
		m.says("Failover to east: ready")
	}
}

func (m *provenanceMirror) recover() *region {
	if m.how == olderDisks || m.how == undeleted {
		m.stop()
		if m.how == olderDisks {
			m.east.run("topic delete orders --yes")
		}
		m.run(bothWays, "provenance.refill.topics=orders")
	}
	m.retry("verify")
	m.retry("failback", "east")
	require(m.t, m.east.has(m.want))
	return m.east
}

// connectorMirror has one flow, which keeps the names of topics.
type connectorMirror struct{ mirror }

func TestConnectorMirror(t *testing.T) {
	runColumn(t, func(c *cell) copier { return &connectorMirror{mirror{cell: c}} })
}

const sameNames = "replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy"

func (m *connectorMirror) connect() { m.run(sameNames, "east->west.enabled=true") }

func (m *connectorMirror) restore(line string, more ...string) {
	if m.how == restored { // the mirror creates its topics in the empty cluster
		more = append(more, "--exclude", "mm2-.*")
	}
	m.east.run(line, more...)
}

func (m *connectorMirror) status() {
	switch m.how {
	case olderDisks:
		m.says("east has lost its own records at the offsets 2 to 3")
	case restored, undeleted:
		m.process.AwaitOutput(m.t, "a topic was restored", time.Minute)
		m.says("east has lost its own records")
	default:
		m.says("Failover to west: ready")
	}
}

func (m *connectorMirror) recover() *region {
	if m.how == intact && !m.failedOver {
		return m.east
	}
	m.stop()
	m.east.Kill()
	m.failOver()
	m.east.startEmpty(clusterID("back"))
	m.run(sameNames, "west->east.enabled=true")
	m.retry("verify")
	return m.west
}
