package apply

import (
	"context"
	"net/http"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// This file reads the resources that the workers have, for Inventory.

type connectorSpec struct {
	Class string `yaml:",omitempty"`
	State string `yaml:",omitempty"`
}

type listedConnector struct {
	Info   struct{ Config map[string]string }
	Status connectorStatus
}

func (r *run) listConnectors(ctx context.Context) (all map[string]listedConnector, err error) {
	err = r.callWorker(ctx, http.MethodGet, "/connectors?expand=info&expand=status", nil, &all)
	return all, err
}

// declaredState returns spec.state, which a connector that should run leaves out.
func (c listedConnector) declaredState() string {
	if state := c.Status.state(); state == manifest.Paused || state == manifest.Stopped {
		return state
	}
	return ""
}

// exportConnectors writes redact.Hidden for each value that may be a secret, which apply takes for the value that the connector has.
func (r *run) exportConnectors(ctx context.Context) (all []Document, _ error) {
	listed, err := r.listConnectors(ctx)
	if err != nil {
		return nil, err
	}
	for name, c := range listed {
		config := c.Info.Config
		if _, is := viewOf(config); is {
			continue
		}
		s := spec{connectorSpec: connectorSpec{Class: config["connector.class"], State: c.declaredState()}}
		harmless := r.harmless(ctx, s.Class, config)
		for key := range config {
			if !harmless[key] {
				config[key] = redact.Hidden
			}
		}
		for _, key := range []string{"name", "connector.class", signalsKey} {
			delete(config, key)
		}
		connectors.HideSalts(config)
		r.detach(manifest.KindConnector, name, config)
		s.Config = textNodes(config)
		all = append(all, document(manifest.KindConnector, name, s))
	}
	return all, nil
}
