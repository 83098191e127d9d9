package broker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// A value that is not understood, as other releases of Kafka may have allowed it, takes no other setting along: least of all
// those that say what is deleted.
func TestAStrangeValueStandsAsideAlone(t *testing.T) {
	for name, test := range map[string]struct {
		topic, brokers, file map[string]string
		want                 func(c commitlog.Config) bool
		said                 string
	}{
		"a segment size of before Kafka 4.0": {topic: map[string]string{"segment.bytes": "500000", "retention.ms": "-1", "cleanup.policy": "compact"},
			want: func(c commitlog.Config) bool {
				return c.SegmentBytes == 1<<30 && c.RetentionMs == -1 && c.Compact && !c.Delete
			}, said: "segment.bytes"},
		"the next layer's holds in its place": {topic: map[string]string{"segment.bytes": "500000"}, brokers: map[string]string{"log.segment.bytes": "2000000"},
			want: func(c commitlog.Config) bool { return c.SegmentBytes == 2000000 }, said: "segment.bytes"},
		"lags of compaction that contradict each other": {topic: map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "3600000"}, brokers: map[string]string{"log.cleaner.min.compaction.lag.ms": "86400000"},
			want: func(c commitlog.Config) bool { return c.Compact && !c.Delete }},
		"one of the file": {file: map[string]string{"log.roll.ms": "0", "log.retention.hours": "-1"},
			want: func(c commitlog.Config) bool { return c.SegmentMs == 604800000 && c.RetentionMs == -1 }, said: "segment.ms"},
		"a retention": {topic: map[string]string{"retention.ms": "for ever", "retention.bytes": "much"},
			want: func(c commitlog.Config) bool { return c.RetentionMs == -1 && c.RetentionBytes == -1 }, said: "retention.ms"},
		"none at all, of all topics": {brokers: map[string]string{"log.retention.ms": "0"},
			want: func(c commitlog.Config) bool { return c.RetentionMs == -1 }, said: "retention.ms"},
		"none at all, of one topic": {topic: map[string]string{"retention.ms": "0"}, want: func(c commitlog.Config) bool { return c.RetentionMs == 0 }},
		"a policy":                  {topic: map[string]string{"cleanup.policy": "keep"}, want: func(c commitlog.Config) bool { return !c.Delete && !c.Compact }, said: "cleanup.policy"},
	} {
		delta := metadata.NewDelta(metadata.Empty())
		for resource, values := range map[metadata.ConfigResource]map[string]string{{Type: kafka.ResourceTopic, Name: "t"}: test.topic, {Type: kafka.ResourceBroker}: test.brokers} {
			for key, value := range values {
				if err := delta.Replay(&wire.ConfigRecord{ResourceType: int8(resource.Type), ResourceName: resource.Name, Name: key, Value: &value}); err != nil {
					t.Fatal(err)
				}
			}
		}
		var said bytes.Buffer
		c := &Configs{NodeID: 1, Topics: config.NewTable(append(commitlog.TopicKeys(), replica.TopicKeys()...)...), Static: test.file, Log: slog.New(slog.NewTextHandler(&said, nil))}
		got, _ := c.OfTopic(delta.Apply(1, 1, 0), "t")
		if !test.want(got) {
			t.Errorf("%s: %+v", name, got)
		}
		if !strings.Contains(said.String(), test.said) || test.said == "" && said.Len() > 0 {
			t.Errorf("%s: said %s", name, said.String())
		}
	}
}
