package streams_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan/scantest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

// emptied starts a cluster with a topic whose only record compaction has taken: its end is not 0, and there is nothing to read.
func emptied(t *testing.T, topic string) *kafkatest.Cluster {
	t.Helper()
	c := kafkatest.Start(t)
	c.CreateTopic("lines", 1)
	c.CreateTopic("word-counts", 1)
	c.CreateTopic(topic, 1)
	scantest.CompactEndAway(t, c.Client, topic)
	return c
}

// TestRestoreWithoutLastRecord: a task begins although compaction took the last record of its changelog.
func TestRestoreWithoutLastRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := emptied(t, "app-counts-changelog")
	produce(t, c, 1)
	launch(t, c, wordCount, streams.Config{})
	read(t, c, "word-counts", func(r *kgo.Record) bool { return string(r.Key) == "a" && count(r) == 2 })
}

// TestTablesWithoutLastRecord: a join begins although compaction took the last record of the table's topic.
func TestTablesWithoutLastRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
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
