package worker_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
)

func TestASinkWaitsForTheOffsetsOfItsPredecessor(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("logs", 2) // no group has an offset in the partition 1, as if it had been added later
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, line := range []string{"read", "unread"} {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "logs", Value: []byte(line)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	commit := func(group string) {
		second := kadm.Offsets{"logs": {0: {Topic: "logs", At: 1, LeaderEpoch: -1}}}
		if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), group, second); err != nil {
			t.Fatal(err)
		}
	}
	commit("logstash")
	n, dir := start(t, c, nil), t.TempDir()
	for _, predecessor := range []string{"logstash", "unused"} {
		n.put("after-"+predecessor, map[string]string{"connector.class": "FileStreamSink", "topics": "logs", "file": filepath.Join(dir, predecessor),
			"consumer.override.auto.offset.reset": "latest", "predecessor.group.id": predecessor})
	}
	await(t, "the sink to fail with the command", func() bool {
		tasks := n.status("after-logstash").Tasks
		return len(tasks) == 1 && strings.Contains(tasks[0].Trace, "millrace group reset connect-after-logstash logs --from-group logstash --execute")
	})
	commit("connect-after-logstash")
	await(t, "the unread record", func() bool { return read(filepath.Join(dir, "logstash")) == "unread\n" })
	await(t, "the sink whose predecessor has no offsets", func() bool {
		tasks := n.status("after-unused").Tasks
		return len(tasks) == 1 && tasks[0].State == "RUNNING"
	})
}
