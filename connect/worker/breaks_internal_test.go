package worker

import (
	"testing"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
)

func TestASourceWithTheSamePrefixCountsOnlyForItsOwnTopics(t *testing.T) {
	props := map[string]string{"topic.prefix": "shop"}
	w := &Worker{herder: &herder.Herder{Configs: herder.NewConfigs()}, statuses: store.NewStatuses()}
	for name, topics := range map[string][]string{"eu": {"shop.t", "shop.own"}, "us": {"shop.t"}} {
		w.herder.Configs.Connectors[name] = &herder.Connector{Props: props}
		for _, topic := range topics {
			w.statuses.AddTopic(name, topic, 0, 1)
		}
	}
	r := &run{w: w, props: props}
	r.unit.Connector = "eu"
	c := r.sourceCluster(props)
	if !c.HasOtherSource("shop.t") || c.HasOtherSource("shop.own") {
		t.Errorf("shop.t has another source: %t, and shop.own: %t", c.HasOtherSource("shop.t"), c.HasOtherSource("shop.own"))
	}
}
