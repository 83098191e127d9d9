package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/registry/format"
)

// This file reads the resources that the registry has, for Inventory.

type schemaSpec struct {
	Context       string          `yaml:",omitempty"`
	Version       int             `yaml:",omitempty"`
	Type          string          `yaml:",omitempty"`
	Compatibility string          `yaml:",omitempty"`
	References    []referenceSpec `yaml:",omitempty"`
	Metadata      *yaml.Node      `yaml:",omitempty"`
	RuleSet       *yaml.Node      `yaml:"ruleSet,omitempty"`
	Schema        string          `yaml:",omitempty"`
}

type referenceSpec struct {
	Name, Subject string
	Version       int `yaml:",omitempty"`
}

// errSensitive keeps the secrets of a schema's metadata out of an export.
var errSensitive = errors.New("its metadata has sensitive properties")

// jsonNode returns a JSON value as YAML, or nil for none.
func jsonNode(text json.RawMessage) (*yaml.Node, error) {
	var tree any
	if len(text) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(text, &tree); err != nil || tree == nil {
		return nil, err
	}
	if metadata := new(format.Metadata); json.Unmarshal(text, metadata) == nil && len(metadata.Sensitive) > 0 {
		return nil, errSensitive
	}
	n := new(yaml.Node)
	return n, n.Encode(tree)
}

// addConfig adds the configuration of a scope of the registry to a spec.
func (r *run) addConfig(ctx context.Context, scope string, s *spec) error {
	have, err := r.registryConfigOf(ctx, scope)
	s.Compatibility, s.Config = have.Compatibility, map[string]*yaml.Node{}
	for _, key := range manifest.RegistryConfigKeys {
		n, failure := jsonNode(have.Config[key])
		if err = cmp.Or(err, failure); n != nil {
			s.Config[key] = n
		}
	}
	return err
}

// modeWarning names a mode of the registry. A mode belongs to a migration or a standby, and would stop the registration of the schemas.
func (r *run) modeWarning(ctx context.Context, scope string) string {
	var have struct{ Mode string }
	if subjects.Request(ctx, r.Registry, http.MethodGet, scopePath("/mode", scope), nil, &have) != nil || have.Mode == "READWRITE" {
		return ""
	}
	return fmt.Sprintf("no kind describes the mode %s of %s", have.Mode, cmp.Or(scope, "the registry"))
}

// exportRegistryDefaults returns the configurations of the registry and its contexts that differ from those of a new registry.
func (r *run) exportRegistryDefaults(ctx context.Context) (all []Document, _ error) {
	var contexts []string
	if err := subjects.Request(ctx, r.Registry, http.MethodGet, "/contexts", nil, &contexts); err != nil && !notFound(err) {
		return nil, err
	}
	for _, name := range append([]string{""}, slices.DeleteFunc(contexts, func(name string) bool { return name == "." })...) {
		s, scope := spec{OnlyIfEmpty: true}, ""
		if s.Context = name; name != "" {
			scope = ":" + name + ":"
		}
		if err := r.addConfig(ctx, scope, &s); errors.Is(err, errSensitive) {
			r.warnf("the default metadata of %s is left out: %v", cmp.Or(scope, "the registry"), err)
		} else if err != nil {
			return nil, err
		}
		if warning := r.modeWarning(ctx, scope); warning != "" {
			r.warnf("%s", warning)
		}
		if len(s.Config) > 0 || s.Compatibility != "" && (scope != "" || s.Compatibility != "BACKWARD") {
			all = append(all, document(manifest.KindRegistryDefaults, cmp.Or(name, defaultsName), s))
		}
	}
	return all, nil
}

// exportedSubject has a document for each version of a subject.
type exportedSubject struct {
	versions []Document
	warning  string
}

// exportSchemas returns all versions that are not deleted. References, transitive levels and producers need the earlier ones too.
func (r *run) exportSchemas(ctx context.Context) (all []Document, _ error) {
	var names []string
	if err := subjects.Request(ctx, r.Registry, http.MethodGet, "/subjects", nil, &names); err != nil {
		return nil, err
	}
	exported, err := parallel.Map(ctx, names, parallel.Requests, func(ctx context.Context, name string) (exportedSubject, error) {
		versions, err := r.exportVersions(ctx, name)
		if errors.Is(err, errSensitive) {
			return exportedSubject{warning: fmt.Sprintf("%s %q is not exported: %v", manifest.KindSchema, name, err)}, nil
		} else if err != nil {
			return exportedSubject{}, fmt.Errorf("%s: %w", name, err)
		}
		return exportedSubject{versions, r.modeWarning(ctx, name)}, nil
	})
	if err != nil {
		return nil, err
	}
	for _, s := range exported {
		if all = append(all, s.versions...); s.warning != "" {
			r.warnf("%s", s.warning)
		}
	}
	return all, r.nameAliases(ctx)
}

func (r *run) exportVersions(ctx context.Context, subject string) (all []Document, _ error) {
	var numbers []int
	if err := subjects.Request(ctx, r.Registry, http.MethodGet, subjects.Path(subject)+"/versions", nil, &numbers); err != nil {
		return nil, err
	}
	for i, number := range slices.Sorted(slices.Values(numbers)) {
		var have struct {
			SchemaType, Schema string
			References         []format.Reference
			Metadata, RuleSet  json.RawMessage
		}
		err := subjects.Request(ctx, r.Registry, http.MethodGet, fmt.Sprint(subjects.Path(subject), "/versions/", number), nil, &have)
		if err != nil {
			return nil, err
		}
		s := spec{schemaSpec: schemaSpec{Version: number, Type: strings.ToLower(cmp.Or(have.SchemaType, "avro")), Schema: have.Schema}}
		for _, ref := range have.References {
			s.References = append(s.References, referenceSpec{ref.Name, ref.Subject, max(ref.Version, 0)}) // -1 is the latest version
		}
		if s.Metadata, err = jsonNode(have.Metadata); err == nil {
			s.RuleSet, err = jsonNode(have.RuleSet)
		}
		if err == nil && i == len(numbers)-1 {
			err = r.addConfig(ctx, subject, &s)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, document(manifest.KindSchema, subject, s))
	}
	return all, nil
}

func (r *run) nameAliases(ctx context.Context) error {
	var latest []struct {
		Subject string
		Aliases []string
	}
	path := "/schemas?aliases=true&latestOnly=true&subjectPrefix=" + url.QueryEscape(":*:")
	if err := subjects.Request(ctx, r.Registry, http.MethodGet, path, nil, &latest); err != nil && !notFound(err) {
		return err
	}
	for _, s := range latest {
		for _, alias := range s.Aliases {
			r.warnf("no kind describes the alias %s of the subject %s", alias, s.Subject)
		}
	}
	return nil
}
