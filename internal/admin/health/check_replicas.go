package health

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// checkSingleReplicas reports the topics whose records are on only one of several brokers, unless the operator has chosen that as the
// default. Internal topics are left out, because the balancer adds their replicas.
func (l *snapshot) checkSingleReplicas(settings configs.Entries) (all []finding.Finding) {
	isSet := func(e configs.Entry) bool { return e.Name == factorKey && e.Source != kmsg.ConfigSourceDefaultConfig }
	brokers := l.countBrokers()
	if brokers < 2 || numberOf(settings, factorKey) == 1 && slices.ContainsFunc(settings, isSet) {
		return nil
	}
	for _, t := range l.meta.Topics.Sorted() {
		if !t.IsInternal && slices.ContainsFunc(t.Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 1 }) {
			all = append(all, found(finding.TopicSingleReplica, finding.Subject("topic", t.Topic),
				"records of the topic %s have only one replica, although there are %d brokers", t.Topic, brokers))
		}
	}
	return all
}
