package server

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// fitSettings returns the function that gives load reports the settings which the balancer compares between brokers.
func (s *instance) fitSettings(n *node) func(*metadata.Image) []wire.ReportLoadRequestSettings {
	store, _ := tier.ParseSettings(func(key string) string { return s.cfg.values.set[key] }) // startTier returns the error
	var listeners []string
	for _, e := range s.endpoints(false) {
		listeners = append(listeners, e.Name)
	}
	return func(image *metadata.Image) []wire.ReportLoadRequestSettings {
		return controller.CompatSettings(n.topicKeys, n.brokerKeys, n.layers(image), store.Location(), listeners)
	}
}
