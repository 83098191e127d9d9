package link

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// RulesReplaced describes the ACLs and quotas of this cluster that a link in standby mode would delete or overwrite if it had these
// settings. The link need not exist.
func (m *Manager) RulesReplaced(ctx context.Context, name string, settings map[string]string) (texts []string, _ error) {
	src, err := newSource(&m.o, name, connectionOf(m.o.Keys, settings))
	if err != nil {
		return nil, err
	}
	defer src.pool.Close()
	v, err := src.listTopics(ctx, viewLane, nil, linkproto.PatternsOf(settings, kafka.LinkTopics).Match)
	if err != nil {
		return nil, err
	}
	s := step{link: name, image: m.o.Image(), source: v}
	if s.standbyRole(config.IsTrue(settings[linkproto.ActiveKey])) != passive || s.replaced() {
		return nil, nil
	}
	rules, err := src.syncedRules(ctx, v.node, viewLane, settings)
	if err != nil {
		return nil, err
	}
	rules.Name = name
	newCopies := slices.DeleteFunc(v.names(), func(topic string) bool {
		return s.image.Topic(topic) != nil || settings[kafka.LinkLeft+topic] != "" || copyrules.OfCanary(topic)
	})
	for _, r := range s.image.LocalRulesReplaced(rules, settings, newCopies) {
		texts = append(texts, r.String())
	}
	slices.Sort(texts)
	return texts, nil
}
