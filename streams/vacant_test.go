package streams_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// emptied starts a cluster with a topic whose only record compaction has taken: its end is not 0, and there is nothing to read. It
// comes to that when a replica is built anew: all of its log is dirty again, and the time of the tombstone at the end has passed.
func emptied(t *testing.T, topic string) *kafkatest.Cluster {
	t.Helper()
	c := kafkatest.Start(t, kafkatest.Brokers(2), kafkatest.Property("default.replication.factor", "1"), kafkatest.Property("log.cleaner.backoff.ms", "100"))
	c.CreateTopic("lines", 1)
	c.CreateTopic("word-counts", 1)
	c.CreateTopic(topic, 1, "cleanup.policy", "compact", "delete.retention.ms", "0")
	client := c.Client()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: make([]byte, 100)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	admin, deadline := kadm.NewClient(client), time.Now().Add(time.Minute)
	for pass := 1; time.Now().Before(deadline); pass++ {
		asked := fmt.Sprint(pass)
		if _, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "compaction.requested.ms", Value: &asked}}, topic); err != nil {
			t.Fatal(err)
		}
		for range 50 {
			time.Sleep(20 * time.Millisecond) // compaction has no event for others
			dirs, err := admin.DescribeAllLogDirs(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			replicas, size := 0, int64(0)
			dirs.Each(func(d kadm.DescribedLogDir) {
				if p, ok := d.Topics.Lookup(topic, 0); ok {
					replicas, size = replicas+1, size+p.Size
				}
			})
			if replicas == 1 && size < 100 {
				return c
			}
		}
		found, err := admin.ListTopics(t.Context(), topic)
		if err != nil {
			t.Fatal(err)
		}
		var move kadm.AlterPartitionAssignmentsReq
		move.Assign(topic, 0, []int32{3 - found[topic].Partitions[0].Leader})
		if _, err := admin.AlterPartitionAssignments(t.Context(), move); err != nil {
			t.Fatal(err)
		}
	}
	testrun.TimedOut(t, "topic %s still has its record", topic)
	return nil
}

// TestRestoreWithoutLastRecord: a task begins although compaction took the last record of its changelog.
func TestRestoreWithoutLastRecord(t *testing.T) {
	c := emptied(t, "app-counts-changelog")
	produce(t, c, 1)
	launch(t, c, wordCount, streams.Config{})
	read(t, c, "word-counts", func(r *kgo.Record) bool { return string(r.Key) == "a" && count(r) == 2 })
}

// TestTablesWithoutLastRecord: a join begins although compaction took the last record of the table's topic.
func TestTablesWithoutLastRecord(t *testing.T) {
	for name, join := range map[string]func(*streams.Builder){
		"table": func(b *streams.Builder) {
			lines, names := streams.StreamFrom[string, string](b, "lines"), streams.TableFrom[string, string](b, "names")
			streams.LeftJoinTable(lines, names, func(line string, _ streams.Null[string]) string { return line }).To("word-counts")
		},
		"global": func(b *streams.Builder) {
			lines, names := streams.StreamFrom[string, string](b, "lines"), streams.GlobalTableFrom[string, string](b, "names")
			streams.LeftJoinGlobal(lines, names, func(key, _ string) string { return key }, func(line string, _ streams.Null[string]) string { return line }).To("word-counts")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := emptied(t, "names")
			produce(t, c, 1)
			launch(t, c, join, streams.Config{})
			read(t, c, "word-counts", func(r *kgo.Record) bool { return string(r.Value) == "a b a" })
		})
	}
}
