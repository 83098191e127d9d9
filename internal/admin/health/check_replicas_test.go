package health

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSingleReplicasAreReportedWhereThereCouldBeMore(t *testing.T) {
	const warning = "warning topic.single_replica topic/alone"
	for name, c := range map[string]struct {
		change func(*snapshot)
		want   string
	}{
		"three brokers": {func(*snapshot) {}, warning},
		"one broker": {func(l *snapshot) {
			l.brokers, l.status.Nodes = l.brokers[:1], l.status.Nodes[:1]
			delete(l.meta.Topics, "t")
		}, ""},
		"the default is set": {func(l *snapshot) { l.brokers[0].settings = entries(factorKey, "1") }, ""},
		"Kafka's own default": {func(l *snapshot) {
			l.brokers[0].settings = entries(factorKey, "1")
			l.brokers[0].settings[0].Source = kmsg.ConfigSourceDefaultConfig
		}, warning},
	} {
		l := healthy()
		partitions := kadm.PartitionDetails{0: {Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}}
		l.meta.Topics["alone"] = kadm.TopicDetail{Topic: "alone", Partitions: partitions}
		l.meta.Topics[offsetsTopic] = kadm.TopicDetail{Topic: offsetsTopic, IsInternal: true, Partitions: partitions}
		c.change(l)
		if got := brief(l.checkSingleReplicas(l.brokers[0].settings)); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
