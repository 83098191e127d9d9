package apply

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// This file reads the resources that the registry and the workers have, for Inventory.

type schemaSpec struct {
	Type          string `yaml:",omitempty" json:"schemaType"`
	Compatibility string `yaml:",omitempty" json:"compatibilityLevel"`
	References    []struct {
		Name, Subject string
		Version       int
	} `yaml:",omitempty"`
	Schema string `yaml:",omitempty"`
}

// exportSchemas returns the latest version of each subject.
func (r *run) exportSchemas(ctx context.Context) ([]Document, error) {
	var names []string
	if err := subjects.Request(ctx, r.Registry, http.MethodGet, "/subjects", nil, &names); err != nil {
		return nil, err
	}
	return parallel.Map(ctx, names, parallel.Requests, func(ctx context.Context, name string) (Document, error) {
		s := schemaSpec{Type: "avro"} // the registry leaves that type out
		if err := subjects.Request(ctx, r.Registry, http.MethodGet, subjects.Path(name)+"/versions/latest", nil, &s); err != nil {
			return Document{}, fmt.Errorf("%s: %w", name, err)
		}
		if err := subjects.Request(ctx, r.Registry, http.MethodGet, "/config/"+url.PathEscape(name), nil, &s); err != nil && !notFound(err) {
			return Document{}, fmt.Errorf("%s: %w", name, err)
		}
		s.Type = strings.ToLower(s.Type)
		return document(manifest.KindSchema, name, spec{schemaSpec: s}), nil
	})
}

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
		s.Config = textNodes(config)
		all = append(all, document(manifest.KindConnector, name, s))
	}
	return all, nil
}
