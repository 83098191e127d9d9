package link

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// CheckSettings returns an error if this broker cannot use the settings for a connection. It does not connect.
func (m *Manager) CheckSettings(name string, settings map[string]string) error {
	s, err := newSource(&m.o, name, connectionOf(m.o.Keys, settings))
	if err == nil {
		s.pool.Close()
	}
	return err
}

// firstResponseTimeout is below the 10 s that commands wait for a broker, so that they blame a silent source and not this broker.
const firstResponseTimeout = 8 * time.Second

// Check connects with the settings of a link, verifies that the link has the permissions that it needs, and returns the cluster id of the source.
func (m *Manager) Check(ctx context.Context, name string, settings map[string]string) (clusterID string, err error) {
	s, err := newSource(&m.o, name, connectionOf(m.o.Keys, settings))
	if err != nil {
		return "", err
	}
	defer s.pool.Close()
	image, wanted := m.o.Image(), linkproto.PatternsOf(settings, kafka.LinkTopics)
	groups := linkproto.PatternsOf(settings, kafka.LinkGroups)
	if factor, _ := config.ParseInt32(settings[factorKey]); int(factor) > image.NumBrokers() {
		return "", kafka.InvalidConfig.Errorf("%s is %d, but this cluster has %s", factorKey, factor,
			amount.Of(int64(image.NumBrokers()), "broker"))
	}
	var lacking []string
	first, cancel := context.WithTimeout(ctx, firstResponseTimeout)
	defer cancel()
	_, node, err := s.metadata(first, viewLane, []string{})
	if err == nil {
		lacking, err = s.lacks(ctx, node, len(groups) > 0)
	}
	if err != nil {
		return "", kafka.InvalidConfig.Errorf("broker %d cannot use the source: %v", m.o.NodeID, err)
	}
	if len(lacking) > 0 {
		return "", kafka.InvalidConfig.Errorf("the source lacks requests that a link needs: %s", strings.Join(lacking, "; "))
	}
	v, err := s.survey(ctx, viewLane, nil, func(topic string) bool { return wanted.Match(topic) || image.LinkOf(topic) == name })
	if err != nil {
		return "", kafka.InvalidConfig.Errorf("broker %d cannot use the source: %v", m.o.NodeID, err)
	}
	if v.clusterID == m.o.ClusterID {
		return "", kafka.InvalidConfig.Errorf("the source has the id of this cluster, %s: a cluster cannot copy itself", v.clusterID)
	}
	missing, err := s.missingRights(ctx, v, wanted.Names(), groups.Names())
	if err != nil {
		return "", kafka.InvalidConfig.Errorf("broker %d cannot use the source: %v", m.o.NodeID, err)
	}
	if len(missing) > 0 {
		return "", kafka.InvalidConfig.Errorf("the source denies the link %s", strings.Join(missing, "; "))
	}
	if _, err := s.syncedRules(ctx, v.node, viewLane, settings); err != nil {
		return "", kafka.InvalidConfig.Errorf("%v", err)
	}
	return v.clusterID, nil
}

// missingRights names the permissions that the source denies the link. The source lists only what the link may describe, so a denied topic or
// group is detected only if the link's settings name it explicitly.
func (s *source) missingRights(ctx context.Context, v *survey, topics, groups []string) (missing []string, err error) {
	denied := func(right, kind string, names []string) {
		if slices.Sort(names); len(names) > 0 {
			missing = append(missing, fmt.Sprintf("%s on the %s %s", right, kind, kafka.SomeOf(names)))
		}
	}
	named, _, err := s.metadata(ctx, viewLane, append([]string{}, topics...))
	if err != nil {
		return nil, err
	}
	unread, err := s.unreadable(ctx, v)
	if err != nil {
		return nil, err
	}
	var undescribed, hidden []string
	for _, t := range named.Topics {
		if t.ErrorCode == kafka.TopicAuthorizationFailed {
			unread = append(unread, deref(t.Name))
		}
	}
	for name, t := range v.topics {
		if t.settingsCode == kafka.TopicAuthorizationFailed {
			undescribed = append(undescribed, name)
		}
	}
	for _, id := range groups {
		g := &sourceGroup{id: id, node: v.node} // any broker checks the right before it looks for the group
		if _, err := s.fetchOffsets(ctx, viewLane, v, []*sourceGroup{g}, stableOffsets); err != nil {
			return nil, err
		}
		if g.code == kafka.GroupAuthorizationFailed {
			hidden = append(hidden, id)
		}
	}
	denied("READ", "topics", unread)
	denied("DESCRIBE_CONFIGS", "topics", undescribed)
	denied("DESCRIBE", "groups", hidden)
	return missing, nil
}

// unreadable returns the topics that the link may not read. It asks a broker of the source's metadata, as the copies will: that one
// checks the right before it looks for the partition.
func (s *source) unreadable(ctx context.Context, v *survey) (names []string, err error) {
	request, byID := wire.NewFetchRequest(), make(map[kafka.TopicID]string)
	request.MaxBytes = 1
	for _, name := range v.names() {
		t, p := v.topics[name], wire.NewFetchRequestPartitions()
		p.FetchOffset, byID[t.id] = kafka.NoOffset, name
		request.Topics = append(request.Topics, wire.FetchRequestTopics{TopicID: t.id, Topic: name, Partitions: []wire.FetchRequestPartitions{p}})
	}
	var response *wire.FetchResponse
	for _, node := range v.brokers {
		if response, err = call[*wire.FetchResponse](ctx, s, node, viewLane, request); err == nil || ctx.Err() != nil {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("at the addresses that it advertises: %w", err)
	}
	for _, t := range response.Responses {
		if t.Topic == "" {
			t.Topic = byID[t.TopicID]
		}
		if len(t.Partitions) > 0 && t.Partitions[0].ErrorCode == kafka.TopicAuthorizationFailed {
			names = append(names, t.Topic)
		}
	}
	return names, nil
}
