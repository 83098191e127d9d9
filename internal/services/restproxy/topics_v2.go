package restproxy

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/offsets"
)

func (p *Proxy) brokersV2(c *call) (any, error) {
	m, err := p.admin.BrokerMetadata(c.ctx)
	return map[string][]int32{"brokers": m.Brokers.NodeIDs()}, err
}

func (p *Proxy) topicsV2(c *call) (any, error) {
	m, err := p.metadata(c.ctx)
	m.Topics.FilterInternal() // which can be asked for by their names
	return append([]string{}, m.Topics.Names()...), err
}

// metadata asks for topics, all for no names. The client library remembers its last answer, and would show a topic that was deleted a moment
// ago; with authorized operations it asks each time.
func (p *Proxy) metadata(ctx context.Context, topics ...string) (kadm.Metadata, error) {
	return p.admin.Metadata(kadm.WithAuthorizedOps(ctx), topics...)
}

// topic finds a topic.
func (p *Proxy) topic(c *call, name string) (kadm.TopicDetail, error) {
	m, err := p.metadata(c.ctx, name)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	t, exists := m.Topics[name]
	if !exists {
		return t, kerr.UnknownTopicOrPartition
	}
	return t, t.Err
}

type partitionV2 struct {
	Partition int32       `json:"partition"`
	Leader    int32       `json:"leader"`
	Replicas  []replicaV2 `json:"replicas"`
}

type replicaV2 struct {
	Broker int32 `json:"broker"`
	Leader bool  `json:"leader"`
	InSync bool  `json:"in_sync"`
}

func toPartitionV2(d kadm.PartitionDetail) partitionV2 {
	out := partitionV2{d.Partition, d.Leader, []replicaV2{}}
	for _, broker := range d.Replicas {
		out.Replicas = append(out.Replicas, replicaV2{broker, broker == d.Leader, slices.Contains(d.ISR, broker)})
	}
	return out
}

func toPartitionsV2(t kadm.TopicDetail) []partitionV2 {
	all := []partitionV2{}
	for _, n := range slices.Sorted(maps.Keys(t.Partitions)) {
		all = append(all, toPartitionV2(t.Partitions[n]))
	}
	return all
}

func (p *Proxy) topicV2(c *call) (any, error) {
	t, err := p.topic(c, c.PathValue("topic"))
	if err != nil {
		return nil, err
	}
	described, err := p.describeConfigs(c.ctx, configs.Topic, t.Topic)
	if err != nil {
		return nil, err
	}
	configs := map[string]*string{}
	for _, entry := range described[t.Topic] {
		configs[entry.Name] = entry.Value
	}
	return struct {
		Name       string             `json:"name"`
		Configs    map[string]*string `json:"configs"`
		Partitions []partitionV2      `json:"partitions"`
	}{t.Topic, configs, toPartitionsV2(t)}, nil
}

func (p *Proxy) partitionsV2(c *call) (any, error) {
	t, err := p.topic(c, c.PathValue("topic"))
	return toPartitionsV2(t), err
}

// partition finds the partition of the path.
func (p *Proxy) partition(c *call) (kadm.PartitionDetail, error) {
	n, err := c.number("partition")
	if err != nil {
		return kadm.PartitionDetail{}, err
	}
	t, err := p.topic(c, c.PathValue("topic"))
	if err != nil {
		return kadm.PartitionDetail{}, err
	}
	d, exists := t.Partitions[n]
	if !exists {
		return d, errNoPartition.with("Partition not found.")
	}
	return d, nil
}

func (p *Proxy) partitionV2(c *call) (any, error) {
	d, err := p.partition(c)
	return toPartitionV2(d), err
}

// ends returns where a partition begins and ends.
func (p *Proxy) ends(c *call, d kadm.PartitionDetail) (first, next int64, err error) {
	of := offsets.Partitions(d.Topic, d.Partition)
	spans, err := offsets.Leaders{Client: p.client}.Spans(c.ctx, of)
	return spans[of[0]].Start, spans[of[0]].End, err
}

func (p *Proxy) offsetsV2(c *call) (any, error) {
	d, err := p.partition(c)
	if err != nil {
		return nil, err
	}
	first, next, err := p.ends(c, d)
	return struct {
		Beginning int64 `json:"beginning_offset"`
		End       int64 `json:"end_offset"`
	}{first, next}, err
}
