package manifest

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/config"
)

// The kinds of resources.
const (
	KindTopic       = "KafkaTopic"
	KindUser        = "KafkaUser"
	KindConnector   = "KafkaConnector"
	KindSchema      = "Schema"
	KindGroup       = "UserGroup"
	KindPolicy      = "TopicPolicy"
	KindClientGroup = "Group"
	KindView        = "MaterializedView"

	KindClusterDefaults  = "ClusterDefaults"
	KindRegistryDefaults = "RegistryDefaults"
)

const (
	strimziV1beta2 = "kafka.strimzi.io/v1beta2"
	strimziV1      = "kafka.strimzi.io/v1"
	millraceV1     = "millrace.io/v1"
)

var kinds = []string{KindTopic, KindUser, KindConnector, KindSchema, KindGroup, KindPolicy, KindClientGroup, KindView,
	KindClusterDefaults, KindRegistryDefaults}

// isOwn reports whether a kind is Millrace's. Other projects may have a kind of the same name.
func isOwn(kind string) bool {
	return slices.Contains(kinds, kind) && kind != KindTopic && kind != KindUser && kind != KindConnector
}

// VersionOf returns the current apiVersion of a kind.
func VersionOf(kind string) string {
	if isOwn(kind) {
		return millraceV1
	}
	return strimziV1
}

// resource is a document of one of the kinds.
type resource struct {
	Header
	version string
	spec    mapping
}

// document reads one resource, or a list of them.
func (r *reader) document(v value, named bool) {
	h := Header{File: r.name, Line: v.line}
	if !named && r.foreign(v) {
		h.Kind, h.Name = "File", filepath.Base(r.name)
		r.set.Skipped = append(r.set.Skipped, Skipped{h, "it is not a resource"})
		return
	}
	before := len(r.problems)
	m := v.mapping()
	if len(r.problems) > before {
		return
	}
	h.Kind = m.get("kind").required().name()
	version := m.get("apiVersion").required().name()
	switch group, _, _ := strings.Cut(version, "/"); {
	case h.Kind == "" || version == "":
	case strings.HasSuffix(h.Kind, "List") && m.get("items").given():
		for _, item := range m.only("apiVersion", "kind", "metadata", "items").get("items").items() {
			item.path = ""
			r.document(item, true)
		}
	case isOwn(h.Kind) && (group == "kafka.strimzi.io" || config.Mistyped(group, "millrace.io") || group == version),
		!isOwn(h.Kind) && slices.Contains(kinds, h.Kind):
		r.resource(h, version, m)
	default:
		r.other(h, m)
	}
}

// foreign reports whether a document is of a file that may lie among manifests: a schema in JSON, or a kustomization.
func (r *reader) foreign(v value) bool {
	name := strings.ToLower(filepath.Base(r.name))
	if name == "kustomization.yaml" || name == "kustomization.yml" {
		return true
	}
	if filepath.Ext(name) != ".json" {
		return false
	}
	return !v.is(yaml.MappingNode) || !slices.ContainsFunc(v.node.Content, func(n *yaml.Node) bool { return n.Value == "apiVersion" || n.Value == "kind" })
}

// other names a document of another kind. It refuses a kind that looks mistyped.
func (r *reader) other(h Header, m mapping) {
	if strings.ContainsFunc(h.Kind, func(c rune) bool { return c <= ' ' || c > '~' }) || m.get("apiVersion").name() == millraceV1 {
		m.get("kind").refuse("is %q; the kinds are %s", h.Kind, strings.Join(kinds, ", "))
		return
	}
	if h.Kind != "KafkaConnect" && !isOwn(h.Kind) {
		if i := slices.IndexFunc(kinds, func(kind string) bool {
			return (kind == KindSchema || !isOwn(kind)) && config.Mistyped(h.Kind, kind) // their apiVersion has shown a mistake above
		}); i >= 0 {
			m.get("kind").refuse("is %s; did you mean %s?", h.Kind, kinds[i])
			return
		}
	}
	h.Name = m.get("metadata").mapping().get("name").name()
	r.set.Skipped = append(r.set.Skipped, Skipped{h, "apply does not manage this kind"})
}

func (r *reader) resource(h Header, version string, m mapping) {
	versions := []string{strimziV1, strimziV1beta2}
	if isOwn(h.Kind) {
		versions = []string{millraceV1}
	} else if version == "kafka.strimzi.io/v1beta1" || version == "kafka.strimzi.io/v1alpha1" {
		version = strimziV1beta2 // it has all their fields
	}
	if !slices.Contains(versions, version) {
		m.get("apiVersion").refuse("is %s; for a %s it is %s", version, h.Kind, strings.Join(versions, " or "))
		return
	}
	m.only("apiVersion", "kind", "metadata", "spec", "status") // the status is what an operator has reported
	metadata := m.get("metadata").mapping().only("name", "namespace", "labels", "annotations", "generateName", "uid", "resourceVersion",
		"generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences", "finalizers",
		"managedFields", "selfLink")
	if h.Name = metadata.get("name").required().name(); h.Name == "" {
		return
	}
	label := metadata.get("labels").mapping().get("strimzi.io/cluster")
	if why := leftAlone(metadata); why != "" || r.elsewhere(h, label) {
		why = cmp.Or(why, "it is for another cluster")
		r.set.Skipped = append(r.set.Skipped, Skipped{h, why})
		return
	}
	one := resource{h, version, m.get("spec").mapping()}
	switch h.Kind {
	case KindTopic:
		r.topic(one)
	case KindUser:
		r.user(one)
	case KindConnector:
		r.connector(one)
	case KindSchema:
		r.schema(one)
	case KindGroup:
		r.group(one)
	case KindPolicy:
		r.policy(one)
	case KindClientGroup:
		r.clientGroup(one)
	case KindView:
		r.view(one)
	case KindClusterDefaults:
		r.clusterDefaults(one)
	case KindRegistryDefaults:
		r.registryDefaults(one)
	}
}

// absent reads spec.state of a kind that has no other states.
func (one *resource) absent() bool {
	return one.spec.get("state").oneOf("present", "absent") == "absent"
}

// leftAlone returns why Strimzi would not reconcile a resource, or "". It refuses the annotations that ask for a single action: the
// operator removes them afterwards, and a file would repeat the action at every run.
func leftAlone(metadata mapping) string {
	annotations := metadata.get("annotations").mapping()
	annotations.without("strimzi.io/restart", "use `millrace connect restart`").
		without("strimzi.io/restart-task", "use `millrace connect restart`").
		without("strimzi.io/connector-offsets", "use `millrace connect offsets` or `millrace connect replay`").
		without("strimzi.io/force-renew", "apply issues no certificates")
	switch {
	case !annotations.get("strimzi.io/managed").flag(true):
		return "strimzi.io/managed is false"
	case annotations.get("strimzi.io/pause-reconciliation").flag(false):
		return "strimzi.io/pause-reconciliation is true"
	case !metadata.get("deletionTimestamp").null():
		return "Kubernetes is deleting the resource"
	}
	return ""
}

// labelled is a resource with the cluster that its label names.
type labelled struct {
	Header
	cluster string
}

// elsewhere reports whether the label of a resource names a cluster that was not chosen. Without a choice, it refuses resources for
// different clusters. The label of a connector names a cluster of workers.
func (r *reader) elsewhere(h Header, label value) bool {
	cluster := label.name()
	if cluster == "" || len(r.source.Clusters) > 0 {
		return cluster != "" && !slices.Contains(r.source.Clusters, cluster)
	}
	ofWorkers := h.Kind == KindConnector || h.Kind == KindView
	if first, seen := r.clusters[ofWorkers]; !seen {
		r.clusters[ofWorkers] = labelled{h, cluster}
	} else if first.cluster != cluster {
		label.refuse("is %s, but the resource at %s has %s; choose one with --cluster", cluster, first.Location(), first.cluster)
	}
	return false
}
