package worker

import (
	"slices"

	"github.com/millrace-io/millrace/internal/connect/routing"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

// RecordTopics implements rest.Worker. It adds the topics that the configuration names to those that the connector has used (KIP-558).
func (a *api) RecordTopics(connector string) []string {
	_, props, err := a.class(connector)
	if err != nil {
		return nil
	}
	named := slices.Concat(topicsOf(props), routing.List(props["topic"]), routing.List(props["kafka.topic"]))
	if view.Is(props) {
		v, err := view.Parse(props)
		if err != nil {
			return nil
		}
		named = append([]string{v.Name}, v.Topics...)
	}
	return append(named, a.statuses.Topics(connector)...)
}
