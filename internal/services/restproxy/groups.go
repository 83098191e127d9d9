package restproxy

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// groups describes the consumer groups that the proxy may see: all of them, or the one with a name.
func (p *Proxy) groups(ctx context.Context, name string) ([]*groups.Group, error) {
	all, err := groups.List(ctx, p.client, nil, nil)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(g *groups.Group) bool { return !g.OfConsumers() || name != "" && g.Name != name })
	groups.Describe(ctx, p.groupClient.Client(), all...)
	for _, g := range all {
		if g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound) && !kafkaerr.Unsettled(g.Err) { // a group that just left keeps its listed state
			return nil, g.Err
		}
		slices.SortFunc(g.Members, func(a, b groups.Member) int { return strings.Compare(a.ID, b.ID) })
	}
	return all, nil
}

type groupV3 struct {
	resource
	Cluster     string  `json:"cluster_id"`
	ID          string  `json:"consumer_group_id"`
	Simple      bool    `json:"is_simple"`
	Assignor    string  `json:"partition_assignor"`
	State       string  `json:"state"`
	Type        string  `json:"type"`
	Mixed       bool    `json:"is_mixed_consumer_group"`
	Coordinator related `json:"coordinator"`
	Consumers   related `json:"consumers"`
	Lags        related `json:"lag_summary"`
}

var wordEnd = regexp.MustCompile(`([a-z])([A-Z])`)

func (l resourceLinks) ofGroup(g *groups.Group) groupV3 {
	path := under("consumer-groups", g.Name)
	mixed := slices.ContainsFunc(g.Members, func(m groups.Member) bool { return g.Type == groups.Consumer && (m.Upgraded == nil || !*m.Upgraded) })
	return groupV3{l.resource("KafkaConsumerGroup", path, "consumer-group", g.Name), l.cluster, g.Name, g.Protocol == "", g.Assignor,
		strings.ToUpper(wordEnd.ReplaceAllString(g.State, "${1}_$2")), strings.ToUpper(g.Type), mixed,
		l.to("brokers", decimal(g.Coordinator.NodeID)), l.to(append(path, "consumers")...), l.to(append(path, "lag-summary")...)}
}

func (p *Proxy) listGroups(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	found, err := p.groups(c.ctx, "")
	all := []groupV3{}
	for _, g := range found {
		all = append(all, l.ofGroup(g))
	}
	return l.collection("KafkaConsumerGroupList", all, "consumer-groups"), err
}

// group finds the group of the path.
func (p *Proxy) group(c *call) (resourceLinks, *groups.Group, error) {
	l, err := p.at(c)
	if err != nil {
		return l, nil, err
	}
	found, err := p.groups(c.ctx, c.PathValue("group"))
	if err == nil && len(found) == 0 {
		err = notFound()
	}
	if err != nil {
		return l, nil, err
	}
	return l, found[0], nil
}

func (p *Proxy) showGroup(c *call) (any, error) {
	l, g, err := p.group(c)
	if err != nil {
		return nil, err
	}
	return l.ofGroup(g), nil
}

type memberV3 struct {
	resource
	Cluster     string  `json:"cluster_id"`
	Group       string  `json:"consumer_group_id"`
	ID          string  `json:"consumer_id"`
	Instance    *string `json:"instance_id"`
	Client      string  `json:"client_id"`
	Assignments related `json:"assignments"`
}

func (l resourceLinks) ofMember(g *groups.Group, m groups.Member) memberV3 {
	path := under("consumer-groups", g.Name, "consumers", m.ID)
	return memberV3{l.resource("KafkaConsumer", path, "consumer-group", g.Name, "consumer", m.ID), l.cluster, g.Name, m.ID, m.Instance, m.Client, l.to(append(path, "assignments")...)}
}

func (p *Proxy) listMembers(c *call) (any, error) {
	l, g, err := p.group(c)
	if err != nil {
		return nil, err
	}
	all := []memberV3{}
	for _, m := range g.Members {
		all = append(all, l.ofMember(g, m))
	}
	return l.collection("KafkaConsumerList", all, "consumer-groups", g.Name, "consumers"), nil
}

// member finds the member of the path.
func (p *Proxy) member(c *call) (resourceLinks, *groups.Group, groups.Member, error) {
	l, g, err := p.group(c)
	if err != nil {
		return l, nil, groups.Member{}, err
	}
	i := slices.IndexFunc(g.Members, func(m groups.Member) bool { return m.ID == c.PathValue("consumer") })
	if i < 0 {
		return l, g, groups.Member{}, notFound()
	}
	return l, g, g.Members[i], nil
}

func (p *Proxy) showMember(c *call) (any, error) {
	l, g, m, err := p.member(c)
	if err != nil {
		return nil, err
	}
	return l.ofMember(g, m), nil
}

type assignmentV3 struct {
	resource
	Cluster   string  `json:"cluster_id"`
	Group     string  `json:"consumer_group_id"`
	Consumer  string  `json:"consumer_id"`
	Topic     string  `json:"topic_name"`
	ID        int32   `json:"partition_id"`
	Partition related `json:"partition"`
	Lag       related `json:"lag"`
}

func (l resourceLinks) ofAssignment(g *groups.Group, m groups.Member, s kafka.TopicPartition) assignmentV3 {
	n := decimal(s.Partition)
	return assignmentV3{l.resource("KafkaConsumerAssignment", under("consumer-groups", g.Name, "consumers", m.ID, "assignments", s.Topic, "partitions", n),
		"consumer-group", g.Name, "consumer", m.ID, "assignment", s.Topic, "partition", n), l.cluster, g.Name, m.ID, s.Topic, s.Partition,
		l.to("topics", s.Topic, "partitions", n), l.to("consumer-groups", g.Name, "lags", s.Topic, "partitions", n)}
}

func (p *Proxy) listAssignments(c *call) (any, error) {
	l, g, m, err := p.member(c)
	if err != nil {
		return nil, err
	}
	all := []assignmentV3{}
	for _, s := range m.Assigned {
		all = append(all, l.ofAssignment(g, m, s))
	}
	return l.collection("KafkaConsumerAssignmentList", all, "consumer-groups", g.Name, "consumers", m.ID, "assignments"), nil
}

func (p *Proxy) showAssignment(c *call) (any, error) {
	l, g, m, err := p.member(c)
	if err != nil {
		return nil, err
	}
	n, err := c.number("partition")
	if s := (kafka.TopicPartition{Topic: c.PathValue("topic"), Partition: n}); err == nil && slices.Contains(m.Assigned, s) {
		return l.ofAssignment(g, m, s), nil
	}
	return nil, notFound()
}

type lagV3 struct {
	resource
	Cluster  string  `json:"cluster_id"`
	Group    string  `json:"consumer_group_id"`
	Topic    string  `json:"topic_name"`
	ID       int32   `json:"partition_id"`
	Consumer string  `json:"consumer_id"`
	Instance *string `json:"instance_id"`
	Client   string  `json:"client_id"`
	Current  int64   `json:"current_offset"`
	End      int64   `json:"log_end_offset"`
	Lag      int64   `json:"lag"`
}

// lags compares what a group has committed with where partitions end, the greatest lag first.
func (p *Proxy) lags(c *call) (resourceLinks, *groups.Group, []lagV3, error) {
	l, g, err := p.group(c)
	if err != nil {
		return l, nil, nil, err
	}
	if groups.FetchOffsets(c.ctx, p.groupClient.Client(), g); g.OffsetsErr != nil && !errors.Is(g.OffsetsErr, kerr.GroupIDNotFound) {
		return l, g, nil, g.OffsetsErr
	}
	if len(g.Offsets) == 0 {
		return l, g, nil, errNotFound.with("Consumer group offsets could not be found.")
	}
	// This API measures up to the last stable offset.
	ends, err := g.LogOffsets(c.ctx, offsets.Leaders{Client: p.client, Committed: true}, kafka.TimestampLatest)
	if err != nil {
		return l, g, nil, err
	}
	all := []lagV3{}
	for _, o := range g.Lags(nil, ends) {
		if o.Behind == nil {
			continue
		}
		m, n := new(groups.Member), decimal(o.Partition)
		if len(o.Members) > 0 {
			m = o.Members[0]
		}
		all = append(all, lagV3{l.resource("KafkaConsumerLag", under("consumer-groups", g.Name, "lags", o.Topic, "partitions", n), "consumer-group", g.Name, "lag", o.Topic, "partition", n),
			l.cluster, g.Name, o.Topic, o.Partition, m.ID, m.Instance, m.Client, *o.At, *o.End, *o.Behind})
	}
	slices.SortFunc(all, func(a, b lagV3) int {
		return cmp.Or(cmp.Compare(b.Lag, a.Lag), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID))
	})
	return l, g, all, nil
}

func (p *Proxy) listLags(c *call) (any, error) {
	l, g, all, err := p.lags(c)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errNotFound.with("Consumer lags not found.")
	}
	return l.collection("KafkaConsumerLagList", all, "consumer-groups", g.Name, "lags"), nil
}

func (p *Proxy) showLag(c *call) (any, error) {
	_, _, all, err := p.lags(c)
	if err != nil {
		return nil, err
	}
	n, err := c.number("partition")
	i := slices.IndexFunc(all, func(o lagV3) bool { return o.Topic == c.PathValue("topic") && o.ID == n })
	if err != nil || i < 0 {
		return nil, notFound()
	}
	return all[i], nil
}

func (p *Proxy) lagSummary(c *call) (any, error) {
	l, g, all, err := p.lags(c)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, notFound()
	}
	worst, total := all[0], int64(0)
	for _, o := range all {
		total += o.Lag
	}
	return struct {
		resource
		Cluster   string  `json:"cluster_id"`
		Group     string  `json:"consumer_group_id"`
		Max       int64   `json:"max_lag"`
		Total     int64   `json:"total_lag"`
		Consumer  string  `json:"max_lag_consumer_id"`
		At        related `json:"max_lag_consumer"`
		Client    string  `json:"max_lag_client_id"`
		Instance  *string `json:"max_lag_instance_id"`
		Topic     string  `json:"max_lag_topic_name"`
		ID        int32   `json:"max_lag_partition_id"`
		Partition related `json:"max_lag_partition"`
	}{l.resource("KafkaConsumerGroupLagSummary", under("consumer-groups", g.Name, "lag-summary"), "consumer-group", g.Name, "lag-summary"), l.cluster, g.Name,
		worst.Lag, total, worst.Consumer, l.to("consumer-groups", g.Name, "consumers", worst.Consumer), worst.Client, worst.Instance, worst.Topic, worst.ID,
		l.to("topics", worst.Topic, "partitions", decimal(worst.ID))}, nil
}
