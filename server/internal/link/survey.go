package link

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// survey is the source cluster's description of its topics.
type survey struct {
	clusterID string
	node      int32 // the broker that has answered
	brokers   []int32
	topics    map[string]*sourceTopic
}

// sourceTopic is a topic of the source.
type sourceTopic struct {
	name       string
	id         kafka.TopicID // zero before Kafka 2.8
	code       kafka.ErrorCode
	partitions []wire.MetadataResponsePartitions // by number

	// settings has the topic's effective configs, and own the keys that the topic overrides. settingsCode is the error if they are unknown.
	settings     map[string]string
	own          map[string]bool
	settingsCode kafka.ErrorCode
}

// leader returns the broker that leads a partition, NoNode for none.
func (t *sourceTopic) leader(partition int32) int32 {
	if t == nil || partition < 0 || int(partition) >= len(t.partitions) {
		return kafka.NoNode
	}
	return t.partitions[partition].LeaderID
}

// names returns the names of the topics, in order.
func (v *survey) names() []string { return slices.Sorted(maps.Keys(v.topics)) }

// survey asks for the topics of these names or, with nil, for all that wanted accepts.
func (s *source) survey(ctx context.Context, lane peer.Lane, names []string, wanted func(name string) bool) (*survey, error) {
	v, err := s.listTopics(ctx, lane, names, wanted)
	if err != nil {
		return nil, err
	}
	return v, s.describeSettings(ctx, lane, v, copiedKeys)
}

// listTopics is survey without the settings.
func (s *source) listTopics(ctx context.Context, lane peer.Lane, names []string, wanted func(name string) bool) (*survey, error) {
	response, node, err := s.metadata(ctx, lane, names)
	if err != nil {
		return nil, err
	}
	v := &survey{clusterID: clusterOf(response), node: node, topics: make(map[string]*sourceTopic)}
	for _, b := range response.Brokers {
		v.brokers = append(v.brokers, b.NodeID)
	}
	for _, t := range response.Topics {
		name := deref(t.Name)
		if names == nil && (t.IsInternal || kafka.IsInternalTopic(name) || !wanted(name)) {
			continue
		}
		slices.SortFunc(t.Partitions, func(a, b wire.MetadataResponsePartitions) int { return int(a.PartitionIndex) - int(b.PartitionIndex) })
		v.topics[name] = &sourceTopic{name: name, id: t.TopicID, code: t.ErrorCode, partitions: t.Partitions, settingsCode: kafka.UnknownServerError}
	}
	return v, nil
}

const minInSyncKey = "min.insync.replicas"

// copiedKeys are the settings that a round needs.
var copiedKeys = slices.Concat(copyrules.SourceKeys(), []string{kafka.TopicLink, kafka.TopicLinkSince, minInSyncKey, copyrules.OldTimestampKey})

// renameOldKeys replaces the settings of old sources by those that have their effect here.
func (t *sourceTopic) renameOldKeys() {
	const old = copyrules.OldTimestampKey
	for _, key := range copyrules.TimestampSuccessors(func(key string) string { return t.settings[key] }) {
		t.settings[key], t.own[key] = t.settings[old], t.own[key] || t.own[old]
	}
	delete(t.settings, old)
	delete(t.own, old)
}

// topicsAtOnce is how many topics one DescribeConfigs request names.
const topicsAtOnce = 500

// describeSettings adds some settings to the topics of a survey, or all for nil.
func (s *source) describeSettings(ctx context.Context, lane peer.Lane, v *survey, keys []string) error {
	for names := range slices.Chunk(v.names(), topicsAtOnce) {
		request := wire.NewDescribeConfigsRequest()
		for _, name := range names {
			request.Resources = append(request.Resources,
				wire.DescribeConfigsRequestResources{ResourceType: int8(kafka.ResourceTopic), ResourceName: name, ConfigurationKeys: keys})
		}
		response, err := call[*wire.DescribeConfigsResponse](ctx, s, v.node, lane, request)
		if err != nil {
			return err
		}
		for _, r := range response.Results {
			t := v.topics[r.ResourceName]
			if t == nil {
				continue
			}
			t.settingsCode, t.settings, t.own = r.ErrorCode, make(map[string]string, len(r.Configs)), make(map[string]bool)
			for _, c := range r.Configs {
				if c.Value != nil {
					t.settings[c.Name] = *c.Value
				}
				if config.Source(c.ConfigSource) == config.SourceTopic {
					t.own[c.Name] = true
				}
			}
			t.renameOldKeys()
		}
	}
	return nil
}
