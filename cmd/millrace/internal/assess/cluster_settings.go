//go:build unix

package assess

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server"
)

func (s *survey) brokerSettings(ctx context.Context) (failures error) {
	table := server.BrokerSettings()
	for _, b := range s.meta.Brokers {
		id := int(b.NodeID)
		entries, err := configs.Query{Kind: configs.Broker}.Of(ctx, s.cluster.Client.Broker(id), strconv.Itoa(id))
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("broker %d: %w", id, err))
		}
		s.evaluateBroker(table, entries)
	}
	return failures
}

// ownKeys say which node a broker is, so they differ in any new cluster.
var ownKeys = []string{"broker.id", "node.id", "process.roles", "listeners", advertisedKey, protocolsKey, votersKey, "log.dir", "log.dirs"}

// evaluateBroker reports the settings with which a broker behaves unlike a node that has Millrace's defaults.
func (r *report) evaluateBroker(table *config.Table, entries configs.Entries) {
	set := settings{}
	for _, e := range entries {
		dynamic := e.Source == kmsg.ConfigSourceDynamicBrokerConfig || e.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig
		explicit := dynamic || e.Source == kmsg.ConfigSourceStaticBrokerConfig
		if e.Value == nil {
			if explicit && e.IsSensitive {
				r.add(manual, "settings", e.Name, "Kafka hides the value.")
			}
			continue
		}
		if explicit {
			set[e.Name] = *e.Value
		}
		if successors := renamedKeys[e.Name]; successors != nil && !explicit { // the last successor has a different default
			e.Name = successors[len(successors)-1]
		}
		k, declared := table.Lookup(e.Name)
		if !declared || k.Owner != "" || k.Hidden() || !copyrules.Portable(e.Name) || slices.Contains(ownKeys, e.Name) {
			continue
		}
		ours, hasDefault := table.Effective(e.Name)
		switch pair := e.Name + "=" + *e.Value; {
		case dynamic:
			r.add(change, "settings", pair, "Set dynamically, and not in server.properties. Repeat it with `millrace config set`.")
		case copyrules.SameValue(k.Canonical(ours), k.Canonical(*e.Value)) || k.Check(*e.Value) != nil:
		case explicit:
			r.add(change, "settings", pair, "Not Millrace's default. `millrace assess server.properties` carries it over.")
		case hasDefault:
			r.add(change, "settings", e.Name, "The default is %s in Kafka, and %s in Millrace.", *e.Value, ours)
		}
	}
	r.modernize(set)
}

func (s *survey) topicSettings(ctx context.Context) error {
	table, names := server.TopicSettings(), s.topics.Names()
	described, err := configs.Query{Kind: configs.Topic}.Describe(ctx, s.cluster.Client, names...)
	for _, topic := range names {
		if err := described[topic].Err; err != nil {
			s.add(unknown, "topics", topic, "The settings were not checked: %v", err)
		}
		s.evaluateTopic(table, topic, described[topic].Entries)
	}
	return err
}

// evaluateTopic reports what a link does not carry over.
func (r *report) evaluateTopic(table *config.Table, topic string, entries configs.Entries) {
	switch role := copyrules.RoleOf(topic); {
	case role == copyrules.Schemas:
		r.add(change, "topics", topic, "Link it before a schema registry starts in the new cluster, and promote it last.")
	case role.OfStreams():
		r.add(change, "topics", topic, "Promote the internal topics of a streams application together with its other topics.")
	}
	for _, e := range entries {
		if e.Source != kmsg.ConfigSourceDynamicTopicConfig || e.Value == nil || !copyrules.Portable(e.Name) {
			continue
		}
		switch k, declared := table.Lookup(e.Name); {
		case renamedKeys["log."+e.Name] != nil || e.Name == "min.insync.replicas": // a link copies these too
		case !declared && strings.HasPrefix(e.Name, "message."):
			r.add(note, "topics", topic, "%s is left out, as in Kafka 4.", e.Name)
		case !declared || k.Owner != "":
			r.add(change, "topics", topic, "%s has no effect in Millrace.", e.Name)
		case k.Check(*e.Value) != nil:
			r.add(change, "topics", topic, "The copy gets another value: %v", k.Check(*e.Value))
		case copyrules.PortabilityOf(e.Name) == copyrules.Operational:
			r.add(change, "topics", topic, "A link does not copy %s=%s. Set it in the new cluster.", e.Name, *e.Value)
		}
	}
}
