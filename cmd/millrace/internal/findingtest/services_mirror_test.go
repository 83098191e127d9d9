package findingtest_test

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/kafkatest"
)

// file writes lines to a new file, and returns its name.
func (s *scene) file(lines ...string) string {
	name := filepath.Join(s.TempDir(), "file.properties")
	s.must(os.WriteFile(name, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return name
}

// flow copies the topic orders of another cluster into the row's.
type flow struct {
	*scene
	source *kafkatest.Cluster
	client *kgo.Client // of the source
	file   string
	stop   func()
}

var flowSubject = finding.Subject("mirror", "eu->us")

// runFlow returns when the first records have arrived in the topic remote, and the flow has stored its position.
func (s *scene) runFlow(remote string, more ...string) *flow {
	f := &flow{scene: s, source: s.startCluster(1, 0, withACLs)}
	f.client = f.source.Client()
	f.source.CreateTopic("orders", 1)
	f.write(10)
	f.file = s.file(append(more, "clusters=eu,us", "eu.bootstrap.servers="+f.source.Addrs()[0], "us.bootstrap.servers="+s.bootstrap(),
		"eu->us.enabled=true", "topics=orders", "emit.heartbeats.enabled=false", "replication.factor=1",
		"checkpoints.topic.replication.factor=1", "offset-syncs.topic.replication.factor=1",
		"offset.storage.replication.factor=1", "status.storage.replication.factor=1", "config.storage.replication.factor=1")...)
	f.run()
	s.await("the copies", func() bool {
		ends, _ := s.admin.ListEndOffsets(s.Context(), remote)
		return ends[remote][0].Offset >= 10
	})
	time.Sleep(70 * time.Second)
	if list, err := s.ask(inStatus); err != nil || strings.Contains(lines(list), "mirror") {
		s.Fatalf("a flow that is idle has findings: %v\n%s", err, lines(list))
	}
	return f
}

func (f *flow) run() { f.stop = f.start("mirror", "run", f.file) }

func (f *flow) write(n int) {
	for range n {
		f.must(f.client.ProduceSync(f.Context(), &kgo.Record{Topic: "orders", Value: []byte("order")}).FirstErr())
	}
}

// refuseCopies stalls a flow whose clusters both answer.
func refuseCopies(s *scene, remote, says string, more ...string) {
	f := s.runFlow(remote, more...)
	s.millrace("acl", "allow", "*", "all", "topic:"+remote)
	s.millrace("acl", "deny", "*", "write", "topic:"+remote)
	f.write(3)
	s.see(flowSubject)
	s.says(says)
	s.follow("mirror status", "FILE", f.file)
	s.byHand("bring back", func() { s.millrace("acl", "remove", "*", "write", "topic:"+remote) })
}

func init() {
	add(
		scenario{code: finding.MirrorStalled, name: "source away", waits: time.Minute, play: func(s *scene) {
			f := s.runFlow("eu.orders")
			f.source.KillNode(1)
			s.see(flowSubject)
			s.says("waits for its source")
			s.byHand("bring back", func() { f.source.StartNode(1) })
		}},
		scenario{code: finding.MirrorStalled, name: "copies refused", stalls: "mirror", properties: withACLs, waits: 3 * time.Minute,
			play: func(s *scene) { refuseCopies(s, "eu.orders", "eu->us") }},
		// No task says that it has failed, so only the positions show it.
		scenario{code: finding.MirrorStalled, name: "provenance", properties: withACLs, waits: time.Minute, play: func(s *scene) {
			refuseCopies(s, "orders", "behind by 3 records", "provenance.header.enable=true",
				"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy")
		}},
		scenario{code: finding.MirrorLostRecords, waits: time.Minute, play: func(s *scene) {
			f := s.runFlow("eu.orders")
			f.stop()
			f.write(10)
			s.deleteRecords(kadm.NewClient(f.client), "orders", 17)
			f.run()
			s.see(flowSubject)
			s.says("offsets 10 to 16")
			s.follow("mirror status", "FILE", f.file)
		}},
		scenario{code: finding.MirrorRegionsDiffer, waits: 2 * time.Minute, play: func(s *scene) {
			f := s.runFlow("eu.orders")
			register := func(client *kgo.Client, value []byte) {
				key := []byte(`{"keytype":"SCHEMA","subject":"orders-value","version":1,"magic":1}`)
				s.must(client.ProduceSync(s.Context(), &kgo.Record{Topic: "_schemas", Key: key, Value: value}).FirstErr())
			}
			f.source.CreateTopic("_schemas", 1)
			s.millrace("topic", "create", "_schemas", "--partitions", "1")
			register(f.client, []byte(`{"id":1,"schema":"\"int\""}`))
			register(s.cluster.Client(), []byte(`{"id":1,"schema":"\"string\""}`))
			s.see(flowSubject)
			s.says("schema id 1")
			s.follow("mirror status", "FILE", f.file)
			s.byHand("correct each", func() { register(s.cluster.Client(), nil) })
		}},
		scenario{code: finding.MirrorTopicsHidden, waits: time.Minute, play: func(s *scene) {
			f := s.runFlow("eu.orders")
			s.millrace("acl", "deny", "*", "all", "topic:orders", "-b", f.source.Addrs()[0])
			s.see(flowSubject)
			s.says("orders")
			s.byHand("grant the permissions again", func() { s.millrace("acl", "remove", "*", "all", "topic:orders", "-b", f.source.Addrs()[0]) })
		}},
	)
}
