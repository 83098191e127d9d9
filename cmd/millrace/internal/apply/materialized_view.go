package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	materialized "github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// A MaterializedView is applied as a connector. Its task creates its topic.

// ofWorker reports whether the resources of a kind are connectors.
func ofWorker(kind string) bool { return kind == manifest.KindConnector || kind == manifest.KindView }

// checkIsView keeps a view from replacing or deleting another connector of its name.
func checkIsView(c *manifest.Connector, have map[string]string) error {
	if c.Kind == manifest.KindView && !materialized.Is(have) {
		return fmt.Errorf("the connector %s exists, and is no view: its class is %s", c.Name, have["connector.class"])
	}
	return nil
}

// viewProgress says why a running view has no current result. It returns "" if it has one, and for any other connector.
func (r *run) viewProgress(ctx context.Context, c *manifest.Connector) (string, error) {
	if c.State != manifest.Running || !materialized.Is(c.Config) {
		return "", nil
	}
	v := materialized.View{Spec: materialized.Spec{Name: c.Name}}
	s, err := v.Status(ctx, func(ctx context.Context, path string, into any) error {
		return r.callWorker(ctx, http.MethodGet, path, nil, into)
	})
	switch {
	case err != nil:
		return "", err
	case s.State == "blocked":
		return "the view is blocked. " + strings.Join(s.Problems, " "), nil
	case !s.Refreshed:
		return "the view has not completed a refresh", nil
	}
	return "", nil
}

// withRegistry completes a view that names no schema registry. It keeps the one that it has, because the address under which this
// command reaches the registry may change from run to run.
func (r *run) withRegistry(c *manifest.Connector, have map[string]string) (*manifest.Connector, error) {
	if c.View == nil || c.View.Config[materialized.RegistryKey] != "" {
		return r.withOwnRegistry(c, have)
	}
	address := cmp.Or(have[materialized.RegistryKey], r.RegistryURL)
	if address == "" && c.View.Format == materialized.Avro {
		return nil, errors.New("the format avro needs a schema registry; give --registry, or schema.registry.url in spec.config")
	}
	if address == "" {
		return c, nil
	}
	whole, spec := *c, *c.View
	spec.Config = map[string]string{}
	maps.Copy(spec.Config, c.View.Config)
	spec.Config[materialized.RegistryKey] = address
	whole.Config = spec.Props()
	return &whole, nil
}

// withoutLogin removes the names and passwords from a list of URLs. A view must not get the credentials of the user who applies it.
func withoutLogin(urls string) string {
	all := strings.Split(urls, ",")
	for i, address := range all {
		if login, host, found := strings.CutLast(address, "@"); found {
			scheme, _, has := strings.Cut(login, "://")
			if all[i] = host; has {
				all[i] = scheme + "://" + all[i]
			}
		}
	}
	return strings.Join(all, ",")
}

// viewOf returns the view that a connector is, unless a MaterializedView cannot describe all its settings.
func viewOf(config map[string]string) (spec materialized.Spec, is bool) {
	spec, err := materialized.SpecOf(config)
	return spec, err == nil && maps.Equal(spec.Props(), config)
}

func (r *run) exportViews(ctx context.Context) (all []Document, _ error) {
	connectors, err := r.listConnectors(ctx)
	for name, c := range connectors {
		v, is := viewOf(c.Info.Config)
		if !is {
			continue
		}
		harmless := r.harmless(ctx, c.Info.Config["connector.class"], c.Info.Config)
		for key := range v.Config {
			if !harmless[key] {
				v.Config[key] = redact.Hidden
			}
		}
		if r.detach(manifest.KindView, name, v.Config); v.Config[materialized.RegistryKey] == ownRegistry {
			delete(v.Config, materialized.RegistryKey)
		}
		all = append(all, document(manifest.KindView, name,
			spec{ViewSpec: manifest.SpecOfView(v), connectorSpec: connectorSpec{State: c.declaredState()}, Config: textNodes(v.Config)}))
	}
	return all, err
}
