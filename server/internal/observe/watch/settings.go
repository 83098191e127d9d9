package watch

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/broker"
)

// checkSettings reports the values of the properties file that dynamic configs override.
func (f *Watcher) checkSettings(_ context.Context, r *finding.Round) error {
	n := f.node.Parts()
	layers := (&broker.Configs{NodeID: n.NodeID, Static: n.Static}).Layers(n.Loader.Image())
	for _, o := range overrides(layers, n.TopicKeys, n.BrokerKeys) {
		report := r.Note
		if o.weakensDurability() {
			report = r.See
		}
		subject := finding.NodeSubject(n.NodeID) + "/" + finding.Subject("setting", o.dynamic.name)
		report(finding.NodeSettingOverridden, subject, o.text(n.NodeID))
		r.Advise(finding.NodeSettingOverridden, subject, o.remedy(n.NodeID))
	}
	return nil
}

// assignment is a broker setting in one layer.
type assignment struct {
	name, value string
	source      config.Source
}

// override is a dynamic config that takes the place of a different value in the file. Their names differ if they are synonyms.
type override struct {
	file, dynamic assignment
	// secret hides the values. Any text may have one from a config provider, and findings need no permission to describe configs.
	secret bool
}

// overrides compares each key of the tables over all layers with its value in the last layer, which is the file.
func overrides(layers []config.Layer, tables ...*config.Table) (found []override) {
	file := layers[len(layers)-1:]
	for _, table := range tables {
		for k := range table.All() {
			o := override{file: assignmentOf(k, file), dynamic: assignmentOf(k, layers)}
			o.secret = k.Hidden() || k.Type == config.String || k.Type == config.List
			if o.file.name == "" || o.file == o.dynamic || slices.Contains(found, o) {
				continue
			}
			written, _ := table.Effective(k.Name, file...)
			effective, _ := table.Effective(k.Name, layers...)
			if k.Canonical(written) != k.Canonical(effective) {
				found = append(found, o)
			}
		}
	}
	return found
}

// assignmentOf returns what gives a key its value: the first of its synonyms that a layer sets. It is zero if there is none.
func assignmentOf(k *config.Key, layers []config.Layer) assignment {
	synonyms := k.Synonyms
	if len(synonyms) == 0 || synonyms[0].Name == k.Name {
		synonyms = []config.Synonym{{Name: k.Name}}
	}
	for _, s := range synonyms {
		for _, l := range layers {
			if value, set := l.Values[s.Name]; set {
				return assignment{s.Name, value, l.Source}
			}
		}
	}
	return assignment{}
}

// weakensDurability reports whether acks=all waits for fewer replicas than the file says. Operators set the other dynamic configs, but
// the first controller stores this one by itself (KIP-966).
func (o override) weakensDurability() bool {
	written, _ := config.ParseInt64(o.file.value)
	effective, _ := config.ParseInt64(o.dynamic.value)
	return o.file.name == "min.insync.replicas" && effective < written
}

func (o override) text(node int32) string {
	file, dynamic := o.file.name, o.dynamic.name
	if !o.secret {
		file += "=" + o.file.value
		dynamic += "=" + o.dynamic.value
	}
	scope := "the cluster default"
	if o.dynamic.source == config.SourceDynamicBroker {
		scope = "this broker's dynamic config"
	}
	return fmt.Sprintf("%s in the properties of node %d has no effect: %s %s overrides it", file, node, scope, dynamic)
}

// remedy has the command that applies the file's value. It prefers to set a cluster default, since min.insync.replicas cannot be deleted.
func (o override) remedy(node int32) string {
	command := fmt.Sprintf("set cluster %s=%s", o.dynamic.name, strings.TrimSpace(o.file.value))
	switch {
	case o.dynamic.source == config.SourceDynamicBroker:
		command = fmt.Sprintf("delete broker %d %s", node, o.dynamic.name)
	case o.secret || o.file.name != o.dynamic.name: // a synonym may have another unit
		command = "delete cluster " + o.dynamic.name
	}
	return fmt.Sprintf("To apply the file's value, run `millrace config %s`. Otherwise correct the file of node %d.", command, node)
}
