package apply

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// defaultsName is the metadata.name of the exported defaults.
const defaultsName = "default"

func hasPrefix(key string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// ofInstallation reports whether a setting of the brokers names addresses, files, buckets or brokers, which another cluster does not share.
func ofInstallation(key string) bool {
	return key == configs.RegistryURL || hasPrefix(key, "listener", "advertised.", "ssl.", "sasl.", "rsm.config.", "rlmm.config.",
		"balance.broker", "cordoned.", "log.dir")
}

// inheritedByTopics reports whether a setting of the brokers is the default of a topic's setting.
func inheritedByTopics(key string) bool {
	return key != "log.retention.check.interval.ms" && hasPrefix(key, "log.retention.", "log.local.retention.", "log.cleanup.policy", "log.roll.",
		"log.segment.", "log.flush.interval.", "log.index.", "log.message.", "log.preallocate", "log.cleaner.delete.retention.ms",
		"log.cleaner.min.", "log.cleaner.max.", "compression.", "message.max.bytes", minInSync, "unclean.leader.election.enable", "durability")
}

// exportClusterDefaults returns the dynamic defaults, and those in the brokers' files that topics inherit.
func (r *run) exportClusterDefaults(ctx context.Context) ([]Document, error) {
	dynamic, err := configs.Query{Kind: configs.Broker}.Of(ctx, r.Kafka, "")
	if err != nil {
		return nil, err
	}
	brokers, err := r.brokerSettings(ctx)
	if err != nil {
		return nil, err
	}
	exported := map[string]string{}
	for key, value := range staticDefaults(brokers) {
		if inheritedByTopics(key) {
			exported[key] = value
		}
	}
	for _, e := range dynamic {
		switch {
		case ofCommands(e.Name) || strings.HasPrefix(e.Name, topicpolicy.KeyPrefix):
		case e.Value == nil || redact.IsSecret(e.Name):
			r.warnf("the cluster's default %s is left out, because it may be a secret", e.Name)
		case ofInstallation(e.Name):
			r.warnf("the cluster's default %s is left out, because it describes this installation", e.Name)
		default:
			exported[e.Name] = *e.Value
		}
	}
	r.nameBrokerSettings(brokers, exported)
	r.nameOtherResources(ctx)
	if len(exported) == 0 {
		return nil, nil
	}
	return []Document{document(manifest.KindClusterDefaults, defaultsName, spec{OnlyIfEmpty: true, Config: textNodes(exported)})}, nil
}

// nameBrokerSettings warns of the settings of single brokers, and of the other defaults for topics and groups in the brokers' files.
func (r *run) nameBrokerSettings(brokers []configs.Entries, exported map[string]string) {
	single, static := map[string]bool{}, map[string]bool{}
	for _, e := range slices.Concat(brokers...) {
		key := e.Name
		if i := slices.IndexFunc(coarseKeys, func(k coarseKey) bool { return k.name == key }); i >= 0 {
			key = coarseKeys[i].inMillis
		}
		_, isExported := exported[key]
		switch {
		case e.Source == kmsg.ConfigSourceDynamicBrokerConfig && !ofCommands(key):
			single[e.Name] = true
		case e.Source != kmsg.ConfigSourceStaticBrokerConfig || isExported:
		case inheritedByTopics(key) || hasPrefix(key, "group.consumer.", "group.share.", "group.streams.", "num.partitions",
			"default.replication.factor", "auto.create.topics.enable"):
			static[e.Name] = true
		}
	}
	if len(single) > 0 {
		r.warnf("no kind describes the settings of single brokers: %s", strings.Join(slices.Sorted(maps.Keys(single)), ", "))
	}
	if len(static) > 0 {
		r.warnf("no kind describes these defaults in the brokers' files: %s", strings.Join(slices.Sorted(maps.Keys(static)), ", "))
	}
}

// nameOtherResources warns of links and of subscriptions to client metrics. A cluster that cannot list them has none that this user manages.
func (r *run) nameOtherResources(ctx context.Context) {
	names, _ := links.List(ctx, r.Kafka)
	for _, name := range names {
		r.warnf("no kind describes the link %s", name)
	}
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeClientMetrics)}
	if response, err := request.RequestWith(ctx, r.Kafka); err == nil {
		for _, resource := range response.ConfigResources {
			r.warnf("no kind describes the subscription %s to client metrics", resource.Name)
		}
	}
}
