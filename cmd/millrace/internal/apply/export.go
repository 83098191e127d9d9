package apply

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	materialized "github.com/millrace-io/millrace/internal/connectors/view"
)

// exporters read what exists of each kind, in the order in which it is applied. A UserGroup exists only in files.
var exporters = []struct {
	kind string
	read func(*run, context.Context) ([]Document, error)
}{
	{manifest.KindClusterDefaults, (*run).exportClusterDefaults},
	{manifest.KindPolicy, (*run).exportPolicies},
	{manifest.KindTopic, (*run).exportTopics},
	{manifest.KindClientGroup, (*run).exportGroups},
	{manifest.KindUser, (*run).exportUsers},
	{manifest.KindRegistryDefaults, (*run).exportRegistryDefaults},
	{manifest.KindSchema, (*run).exportSchemas},
	{manifest.KindConnector, (*run).exportConnectors},
	{manifest.KindView, (*run).exportViews},
}

// ExportedKinds returns the kinds that Inventory can read.
func ExportedKinds() (kinds []string) {
	for _, e := range exporters {
		kinds = append(kinds, e.kind)
	}
	return kinds
}

// Document is a resource that exists, in the form of a manifest. It has no secret.
type Document struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string
	Metadata   struct{ Name string }
	Spec       spec
}

// spec has the fields of all kinds.
type spec struct {
	OnlyIfEmpty       bool `yaml:"onlyIfEmpty,omitempty"`
	policySpec        `yaml:",inline"`
	Partitions        *yaml.Node `yaml:",omitempty"`
	Replicas          *yaml.Node `yaml:",omitempty"`
	userSpec          `yaml:",inline"`
	schemaSpec        `yaml:",inline"`
	connectorSpec     `yaml:",inline"`
	manifest.ViewSpec `yaml:",inline"`
	Config            map[string]*yaml.Node `yaml:",omitempty"`
}

func document(kind, name string, s spec) Document {
	d := Document{APIVersion: manifest.VersionOf(kind), Kind: kind, Spec: s}
	d.Metadata.Name = name
	return d
}

// textNode returns a node that is tagged as a string, so that YAML does not read it back as a number or a boolean.
func textNode(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
}

func numberNode(value string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: value} }

func textNodes(values map[string]string) map[string]*yaml.Node {
	nodes := make(map[string]*yaml.Node, len(values))
	for key, value := range values {
		nodes[key] = textNode(value)
	}
	return nodes
}

func (r *run) warnf(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

// Inventory returns the resources of some kinds that exist, and warnings about what no kind can describe.
func Inventory(ctx context.Context, to Targets, kinds []string) (all []Document, warnings []string, _ error) {
	r := &run{Targets: to, admin: kadm.NewClient(to.Kafka), declared: new(table[[]connectors.Setting])}
	for _, e := range exporters {
		if !slices.Contains(kinds, e.kind) {
			continue
		}
		reading, cancel := context.WithTimeout(ctx, resourceTimeout)
		some, err := e.read(r, reading)
		cancel()
		if err != nil {
			err = explain(job{Header: manifest.Header{Kind: e.kind}}, err)
			return nil, nil, fmt.Errorf("the resources of the kind %s cannot be listed, and --kinds can leave them out: %w", e.kind, err)
		}
		slices.SortStableFunc(some, func(a, b Document) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
		all = append(all, some...)
	}
	return all, r.warnings, nil
}

// Undeclared returns a result for each resource that exists, and that the files do not name.
func Undeclared(existing []Document, set *manifest.Set) (results []Result) {
	declared := make(map[[2]string]bool)
	for _, j := range new(run).jobs(set) {
		declared[[2]string{j.Kind, j.Name}] = true
		if ofWorker(j.Kind) { // either kind can declare the connector of a view
			declared[[2]string{manifest.KindConnector, j.Name}], declared[[2]string{manifest.KindView, j.Name}] = true, true
		}
	}
	for _, c := range set.Connectors {
		if c.Kind != manifest.KindView {
			continue
		}
		for _, topic := range cmp.Or(c.View, &materialized.Spec{Name: c.Name, Stored: true}).Written() { // a view creates its topics
			declared[[2]string{manifest.KindTopic, topic}] = true
		}
	}
	for _, d := range set.RegistryDefaults {
		declared[[2]string{d.Kind, cmp.Or(strings.Trim(d.Scope, ":"), defaultsName)}] = true
	}
	for _, s := range set.Skipped {
		declared[[2]string{s.Kind, s.Name}] = true
	}
	for _, u := range set.Users {
		for _, login := range u.Logins() {
			declared[[2]string{u.Kind, login}] = true
		}
	}
	for _, d := range existing {
		if !declared[[2]string{d.Kind, d.Metadata.Name}] && !(d.Kind == manifest.KindClusterDefaults && len(set.ClusterDefaults) > 0) {
			declared[[2]string{d.Kind, d.Metadata.Name}] = true // a subject has a document for each version
			results = append(results, Result{Kind: d.Kind, Name: d.Metadata.Name, Outcome: NotDeclared})
		}
	}
	return results
}

// Export returns manifests whose application changes nothing. It makes sure of that with a dry run, and leaves out, with a warning, each
// resource that a manifest cannot describe exactly.
func Export(ctx context.Context, to Targets, kinds []string) (manifests []byte, warnings []string, _ error) {
	all, warnings, err := Inventory(ctx, to, kinds)
	if err != nil {
		return nil, nil, err
	}
	all, ofViews := withoutTopicsOfViews(all)
	warnings = append(warnings, ofViews...)
	texts, leftOut := make([][]byte, len(all)), make(map[[2]string]string)
	var set manifest.Set
	for i, d := range all {
		if texts[i], err = d.text(); err != nil {
			return nil, nil, err
		}
		if one, _, err := (manifest.Source{Paths: []string{manifest.Stdin}, Input: bytes.NewReader(texts[i])}).Read(); err != nil {
			leftOut[[2]string{d.Kind, d.Metadata.Name}] = err.Error()
		} else {
			set.Add(one)
		}
	}
	if err := set.OrderSchemas(); err != nil {
		warnings = append(warnings, "apply will refuse the exported schemas: "+strings.Join(strings.Fields(err.Error()), " "))
	}
	(&Applier{DryRun: true}).Apply(ctx, &set, to, func(r Result) {
		if r.Outcome != Unchanged {
			leftOut[[2]string{r.Kind, r.Name}] = cmp.Or(r.Error, fmt.Sprint("applying it would change ", r.Changes))
		}
	})
	for i, d := range all {
		if why, left := leftOut[[2]string{d.Kind, d.Metadata.Name}]; left {
			warnings = append(warnings, fmt.Sprintf("%s %q is not exported: %s", d.Kind, d.Metadata.Name, strings.Join(strings.Fields(why), " ")))
		} else {
			manifests = append(append(manifests, "---\n"...), texts[i]...)
		}
	}
	return manifests, slices.Compact(warnings), ctx.Err()
}

// withoutTopicsOfViews leaves out the topics that the exported views create. In another cluster, a view would refuse a topic that exists.
// The warnings name the settings that a user has given these topics since.
func withoutTopicsOfViews(all []Document) (_ []Document, warnings []string) {
	createdByView, ofStoredView := make(map[string]bool), make(map[string]bool)
	for _, d := range all {
		if d.Kind == manifest.KindView {
			adopts := d.Spec.Config["topic.adopt"]
			createdByView[d.Metadata.Name] = adopts == nil || !strings.EqualFold(adopts.Value, "true")
		}
		if d.Kind == manifest.KindView && d.Spec.Stored {
			ofStoredView[materialized.Spec{Name: d.Metadata.Name}.StateTopic()] = true
		}
	}
	all = slices.DeleteFunc(all, func(d Document) bool { return d.Kind == manifest.KindTopic && ofStoredView[d.Metadata.Name] })
	ofView := func(d Document) bool { return d.Kind == manifest.KindTopic && createdByView[d.Metadata.Name] }
	for _, d := range all {
		if !ofView(d) {
			continue
		}
		if changed := changedInViewTopic(d.Spec); len(changed) > 0 {
			warnings = append(warnings, fmt.Sprintf("the view %s creates its topic, so in another cluster check %s", d.Metadata.Name, strings.Join(changed, ", ")))
		}
	}
	return slices.DeleteFunc(all, ofView), warnings
}

// changedInViewTopic returns what a topic has other than the settings that a view with the default timeout gives it.
func changedInViewTopic(s spec) (changed []string) {
	created := map[string]string{"cleanup.policy": "compact", "min.compaction.lag.ms": "3600000"}
	if s.Partitions.Value != "1" {
		changed = append(changed, "partitions="+s.Partitions.Value)
	}
	for _, key := range slices.Sorted(maps.Keys(s.Config)) {
		if value := s.Config[key].Value; value != created[key] {
			changed = append(changed, key+"="+value)
		}
	}
	return changed
}

func (d Document) text() ([]byte, error) {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err := cmp.Or(encoder.Encode(d), encoder.Close())
	return text.Bytes(), err
}
