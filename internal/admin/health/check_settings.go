package health

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

const (
	factorKey    = "default.replication.factor"
	minInSyncKey = "min.insync.replicas"
	offsetsKey   = "offsets.topic.replication.factor"
	rolesKey     = "process.roles"
	listenersKey = "listeners"
	protocolsKey = "listener.security.protocol.map"
	millraceKey  = "memory.budget.bytes" // Apache Kafka does not have it

	// offsetsTopic stores the offsets of groups. The first group creates it.
	offsetsTopic = "__consumer_offsets"
)

// checkedSettings are the settings that a snapshot reads from each broker.
var checkedSettings = []string{factorKey, minInSyncKey, offsetsKey, rolesKey, listenersKey, protocolsKey, millraceKey, configs.RegistryURL}

// textOf returns the value of a setting, or "".
func textOf(entries configs.Entries, key string) string {
	if value := entries.Value(key); value != nil {
		return *value
	}
	return ""
}

// numberOf returns the value of a setting, or 0.
func numberOf(entries configs.Entries, key string) int {
	n, _ := strconv.Atoi(textOf(entries, key))
	return n
}

func isMillrace(entries configs.Entries) bool {
	return slices.ContainsFunc(entries, func(e configs.Entry) bool { return e.Name == millraceKey })
}

// defaultFactor returns the replication factor of new topics, or 0. If a node is only a broker and does not set it, the controllers'
// configuration decides, which clients cannot read.
func defaultFactor(entries configs.Entries) int {
	unset := func(e configs.Entry) bool { return e.Name == factorKey && e.Source == kmsg.ConfigSourceDefaultConfig }
	if textOf(entries, rolesKey) == "broker" && slices.ContainsFunc(entries, unset) {
		return 0
	}
	return numberOf(entries, factorKey)
}

// countBrokers includes those that are down: new topics get replicas there, too. Apache Kafka lists those only from release 4.0 on;
// before, their replicas reveal them.
func (l *snapshot) countBrokers() int {
	ids := make(map[int32]bool)
	for _, b := range l.brokers {
		ids[b.id] = true
	}
	l.meta.Topics.EachPartition(func(p kadm.PartitionDetail) {
		for _, id := range p.Replicas {
			ids[id] = true
		}
	})
	if l.status != nil {
		for _, n := range l.status.Nodes {
			if n.isBroker() {
				ids[n.ID] = true
			}
		}
	}
	return len(ids)
}

// checkSettings compares the replication factors of the first broker with the number of brokers. Managed services hide them, and so may
// a lack of rights.
func (l *snapshot) checkSettings(v *evaluation) {
	v.steady = append(v.steady, l.topics.findings...)
	reached := l.reached()
	if len(reached) == 0 {
		return
	}
	b, unknown := reached[0], finding.Subject("check", "settings")
	if b.settingsErr != nil {
		v.changing = append(v.changing, found(finding.CheckUnknown, unknown, "broker %d does not describe its settings: %v", b.id, b.settingsErr))
		return
	}
	wrong := l.checkFactors(b.settings)
	v.steady = slices.Concat(v.steady, wrong, l.checkSingleReplicas(b.settings))
	switch {
	case len(wrong) > 0:
	case numberOf(b.settings, offsetsKey) == 0:
		v.steady = append(v.steady, found(finding.CheckUnknown, unknown, "the brokers do not show their replication factors"))
	case defaultFactor(b.settings) == 0:
		v.passed = append(v.passed, Passed{About: "settings", Text: "groups can work; new topics get the default replication factor of the controllers"})
	default:
		v.passed = append(v.passed, Passed{About: "settings", Text: "topics can be made with the defaults, and groups can work"})
	}
}

func (l *snapshot) checkFactors(settings configs.Entries) (wrong []finding.Finding) {
	factor, minInSync, offsets := defaultFactor(settings), numberOf(settings, minInSyncKey), numberOf(settings, offsetsKey)
	brokers := l.countBrokers()
	there := fmt.Sprintf("there are %d brokers", brokers)
	if brokers == 1 {
		there = "there is 1 broker"
	}
	switch p, exists := l.meta.Topics[offsetsTopic].Partitions[0]; {
	case !exists && offsets > brokers && !isMillrace(settings): // Millrace creates the topic with fewer replicas
		wrong = append(wrong, found(finding.SettingsReplicationFactor, finding.Subject("setting", offsetsKey),
			"%s is %d and %s: no consumer group can work", offsetsKey, offsets, there))
	case exists && len(p.Replicas) < min(offsets, brokers):
		f := found(finding.SettingsOffsetsReplicas, "", "%s has %s, but %s is %d and %s",
			offsetsTopic, amount.Of(int64(len(p.Replicas)), "replica"), offsetsKey, offsets, there)
		if l.balancer != nil && l.balancer.Mode != balance.Off.String() {
			f.Severity = finding.Note
		}
		wrong = append(wrong, f)
	}
	if factor > brokers {
		wrong = append(wrong, found(finding.SettingsReplicationFactor, finding.Subject("setting", factorKey),
			"%s is %d and %s: topics cannot be created with the default", factorKey, factor, there))
	}
	if factor > 0 && minInSync > factor {
		wrong = append(wrong, found(finding.SettingsMinISR, "", "%s is %d, but topics get only %s by default, so acks=all cannot give that many copies",
			minInSyncKey, minInSync, amount.Of(int64(factor), "replica")))
	}
	return wrong
}
