package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/services/registry/state"
)

// A scope of the registry is a subject, a context as :.NAME:, or "" for the whole registry.

func scopePath(resource, scope string) string {
	return strings.TrimSuffix(resource+"/"+url.PathEscape(scope), "/")
}

func (r *run) registryConfigOf(ctx context.Context, scope string) (have manifest.RegistryConfig, _ error) {
	if err := subjects.Request(ctx, r.Registry, http.MethodGet, scopePath("/config", scope), nil, &have.Config); err != nil && !notFound(err) {
		return have, err
	}
	if level, has := have.Config["compatibilityLevel"]; has {
		return have, json.Unmarshal(level, &have.Compatibility)
	}
	return have, nil
}

func (r *run) registryDefaults(ctx context.Context, _ *view, d *manifest.RegistryDefaults) (p plan, err error) {
	p.steps, err = r.configureScope(ctx, d.Scope, d.RegistryConfig)
	if !d.OnlyIfEmpty || err == nil && len(p.steps) == 0 {
		return p, err
	}
	var names []string
	path := "/subjects?subjectPrefix=" + url.QueryEscape(cmp.Or(d.Scope, ":*:"))
	if failure := subjects.Request(ctx, r.Registry, http.MethodGet, path, nil, &names); failure != nil || len(names) == 0 {
		return p, cmp.Or(err, failure)
	}
	return keptDefaults("the registry has subjects", p, err), nil
}

// configureScope returns the step that gives a scope its configuration, if it needs one.
func (r *run) configureScope(ctx context.Context, scope string, wanted manifest.RegistryConfig) ([]step, error) {
	if wanted.Compatibility == "" && len(wanted.Config) == 0 {
		return nil, nil
	}
	have, err := r.registryConfigOf(ctx, scope)
	var changes []Change
	body := map[string]json.RawMessage{}
	if wanted.Compatibility != "" && wanted.Compatibility != have.Compatibility {
		changes = append(changes, Change{"compatibility", have.Compatibility, wanted.Compatibility})
		body["compatibility"] = json.RawMessage(`"` + wanted.Compatibility + `"`)
	}
	for _, key := range slices.Sorted(maps.Keys(wanted.Config)) {
		if !reflect.DeepEqual(configWith(key, have.Config[key]), configWith(key, wanted.Config[key])) {
			changes = append(changes, Change{key, string(have.Config[key]), string(wanted.Config[key])})
			body[key] = wanted.Config[key]
		}
	}
	if err != nil || len(changes) == 0 {
		return nil, err
	}
	return []step{{changes: changes, do: func(ctx context.Context) error {
		return subjects.Request(ctx, r.Registry, http.MethodPut, scopePath("/config", scope), body, nil)
	}}}, nil
}

// configWith parses one field of a configuration, so that spellings of the same value are equal.
func configWith(key string, value json.RawMessage) (c state.Config) {
	text, _ := json.Marshal(map[string]json.RawMessage{key: value}) // the value is valid JSON, or nil for null
	_ = json.Unmarshal(text, &c)                                    // the manifest's value is checked, and an invalid one of the registry differs
	c.CompatibilityPolicy = strings.ToUpper(c.CompatibilityPolicy)
	return c
}
