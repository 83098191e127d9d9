package mirror

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/connect"
	kafka "github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/mirror/handler"
)

// This file parses a MirrorMaker 2 properties file into its clusters and its flows, which are the enabled directions such as A->B. It then
// derives the properties of each Connect worker and connector from the file's prefixed keys.

// Layout is a parsed MirrorMaker 2 properties file (mm2.properties).
type Layout struct {
	Clusters []string          // the aliases
	props    map[string]string // all properties of the file
	homes    []home            // the entries of provenance.homes
	inspects bool              // the layout is only for inspection, so its message handlers need not be registered
}

// home is an entry of provenance.homes. It says that clients write to the matching topics in only one region, which is a cluster's alias.
type home struct {
	topics *regexp.Regexp
	region string
}

// home returns the only region in which clients write to a topic, or "" if they may write in all regions.
func (l *Layout) home(topic string) string {
	for _, h := range l.homes {
		if h.topics.MatchString(topic) {
			return h.region
		}
	}
	return ""
}

// readHomes reads provenance.homes: TOPIC=REGION, …, where TOPIC is a name or a regular expression.
func (l *Layout) readHomes() error {
	for _, word := range splitList(l.props["provenance.homes"]) {
		topics, region, found := strings.CutLast(word, "=")
		if !found || topics == "" || !slices.Contains(l.Clusters, strings.TrimSpace(region)) {
			return fmt.Errorf("provenance.homes: %q is not TOPIC=REGION, with a region of clusters: %s", word, strings.Join(l.Clusters, ", "))
		}
		r, err := work.SettingPattern("^(?:" + strings.TrimSpace(topics) + ")$")
		if err != nil {
			return fmt.Errorf("provenance.homes: %w", err)
		}
		l.homes = append(l.homes, home{r, strings.TrimSpace(region)})
	}
	return nil
}

// Parse checks the properties of a file, and returns everything that is wrong with them.
func Parse(props map[string]string) (*Layout, error) { return parse(props, false) }

// Inspect is Parse for a program that may lack the Go functions that message.handler names. With such a layout, a [Runner] can do
// everything except run and verify the flows that use those handlers.
func Inspect(props map[string]string) (*Layout, error) { return parse(props, true) }

func parse(props map[string]string, inspects bool) (*Layout, error) {
	l := &Layout{Clusters: splitList(props["clusters"]), props: maps.Clone(props), inspects: inspects}
	if len(l.Clusters) == 0 {
		return nil, errors.New("clusters is not set: it names the clusters, as in clusters = A, B")
	}
	var errs []error
	for i, c := range l.Clusters {
		if slices.Contains(l.Clusters[:i], c) {
			errs = append(errs, fmt.Errorf("clusters names %s twice", c))
		} else if l.cluster(c)["bootstrap.servers"] == "" {
			errs = append(errs, fmt.Errorf("%s.bootstrap.servers is not set", c))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(props)) {
		source, rest, ok := strings.Cut(key, "->")
		if !ok {
			continue
		}
		target := ""
		for _, c := range l.Clusters { // an alias may have a dot
			if strings.HasPrefix(rest, c+".") && len(c) > len(target) {
				target = c
			}
		}
		switch {
		case !slices.Contains(l.Clusters, source) || target == "":
			errs = append(errs, fmt.Errorf("%s is about a cluster that clusters does not name; it has %s", key, strings.Join(l.Clusters, ", ")))
		case source == target:
			errs = append(errs, fmt.Errorf("%s: a cluster cannot be mirrored into itself", key))
		}
	}
	if err := l.readHomes(); err != nil {
		errs = append(errs, err)
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	_, err := l.Flows()
	return l, err
}

// splitList splits a value at its commas.
func splitList(text string) (out []string) {
	for word := range strings.SplitSeq(text, ",") {
		if word = strings.TrimSpace(word); word != "" {
			out = append(out, word)
		}
	}
	return out
}

// Flows returns the flows that are enabled.
func (l *Layout) Flows() (flows []Flow, err error) {
	var errs []error
	for _, source := range l.Clusters {
		for _, target := range l.Clusters {
			if source == target || !strings.EqualFold(l.props[source+"->"+target+".enabled"], "true") {
				continue
			}
			f, err := l.flow(source, target, l.connector(source, target, "MirrorSourceConnector"))
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", f, err))
			}
			flows = append(flows, f)
		}
	}
	return flows, errors.Join(errs...)
}

// flow returns the flow between two clusters whose connectors have these properties.
func (l *Layout) flow(source, target string, props map[string]string) (Flow, error) {
	parseHandler := handler.Parse
	if l.inspects {
		parseHandler = handler.Inspect
	}
	c, _ := connect.ConfigDef{}.Parse(props) // Plan reports invalid values, and their keys have the defaults
	f, err := newFlow(c, parseHandler)
	f.Source, f.Target, f.policy.source, f.layout = source, target, source, l
	f.provenance = keyProvenance.Get(c)
	f.policy.identity = f.policy.identity || f.provenance
	f.rerouted = !f.provenance && f.routes()
	if f.provenance && f.handler.Moves() {
		err = errors.Join(err, errors.New("message.handler: with provenance, topics have the same names in all regions; rename and route change them"))
	}
	return f, err
}

// get returns the value of a key for one flow. If the flow does not set it, get returns the value for all flows, or else otherwise.
func (l *Layout) get(source, target, key, otherwise string) string {
	if v, ok := l.props[source+"->"+target+"."+key]; ok {
		return v
	}
	if v, ok := l.props[key]; ok {
		return v
	}
	return otherwise
}

// fileKeys are the keys of a properties file that belong to no cluster and no connector.
var fileKeys = []string{"clusters", "listeners", "dedicated.mode.enable.internal.rest"}

// unusedKeys returns the keys of the file that no part of the mirror reads.
func (l *Layout) unusedKeys() (out []string) {
	for _, key := range slices.Sorted(maps.Keys(l.props)) {
		if i := slices.IndexFunc(l.Clusters, func(c string) bool { return strings.HasPrefix(key, c+".") }); i >= 0 {
			role, name, _ := strings.Cut(strings.TrimPrefix(key, l.Clusters[i]+"."), ".")
			if does, ok := roles[role]; ok { // other keys may be those of the cluster's worker
				if without, err := (kafka.Properties{name: ""}).Check(does); err != nil || len(without) > 0 {
					out = append(out, key)
				}
			}
			continue
		}
		name, prefixes := key, slices.Concat(connectorKeyPrefixes, workerKeyPrefixes)
		if _, flow, ok := strings.Cut(key, "->"); ok {
			for _, c := range l.Clusters {
				if rest, ok := strings.CutPrefix(flow, c+"."); ok {
					name = rest
				}
			}
			if allKeys.Find(name) != nil {
				continue
			}
			prefixes = append(prefixes, "topic.creation.")
		}
		read := isConnectionKey(name) || slices.Contains(fileKeys, name) ||
			provenanceKeys.Find(name) != nil && (name == key || name != keyHomes.Info().Name) ||
			slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) ||
			slices.Contains(connectorNames, name)
		if !read {
			out = append(out, key)
		}
	}
	return out
}

// nearest returns the known key that is most similar to an unused one, or "".
func nearest(key string) string {
	prefix, name := "", key
	if source, rest, ok := strings.Cut(key, "->"); ok {
		target, own, _ := strings.Cut(rest, ".")
		prefix, name = source+"->"+target+".", own
	}
	if found := config.Nearest(name, slices.Values(slices.Concat(connectorNames, fileKeys, fileNames(provenanceKeys)))); found != "" {
		return prefix + found
	}
	return ""
}

// isConnectionKey reports whether a key says how to connect to a cluster. Without a cluster's alias as its prefix, such a key applies to
// all clusters.
func isConnectionKey(key string) bool {
	return key == "bootstrap.servers" || key == "security.protocol" || strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.")
}

// cluster returns the properties of a cluster, without the alias as their prefix.
func (l *Layout) cluster(alias string) map[string]string {
	out := map[string]string{}
	for key, value := range l.props {
		if isConnectionKey(key) {
			out[key] = value
		}
	}
	for key, value := range l.props {
		if rest, ok := strings.CutPrefix(key, alias+"."); ok {
			out[rest] = value
		}
	}
	return out
}

// workerKeyPrefixes are the prefixes of the worker keys that a file may set for all workers.
var workerKeyPrefixes = []string{"offset.storage", "config.storage", "status.storage", "key.converter", "value.converter",
	"header.converter", "task", "worker", "config.providers"}

// worker returns the properties of the Connect worker for a source and a target. The worker's internal topics are in the target.
func (l *Layout) worker(source, target string) map[string]string {
	props := map[string]string{
		"client.id": source + "->" + target, "group.id": source + "-mm2", "listeners": "",
		"offset.storage.topic": "mm2-offsets." + source + ".internal", "status.storage.topic": "mm2-status." + source + ".internal", "config.storage.topic": "mm2-configs." + source + ".internal",
		"key.converter": bytesConverter, "value.converter": bytesConverter, "header.converter": bytesConverter,
	}
	maps.Copy(props, l.cluster(target))
	for key, value := range l.props {
		for _, prefix := range workerKeyPrefixes {
			if strings.HasPrefix(key, prefix) {
				props[key] = value
			}
		}
	}
	return props
}

// connectorKeyPrefixes are the prefixes of the general connector keys that a file may set for all flows.
var connectorKeyPrefixes = []string{"tasks.max", "transforms", "predicates", "errors.", "key.converter", "value.converter",
	"header.converter", "replication.policy", "config.providers", "exactly.once.support", "transaction.boundary"}

// connector returns the properties of a connector. The flow's own keys override those of its clusters, which override the keys for all
// flows.
func (l *Layout) connector(source, target, class string) map[string]string {
	props := map[string]string{"name": class, "connector.class": javaPackage + class, "enabled": "false",
		"source.cluster.alias": source, "target.cluster.alias": target}
	for key, value := range l.props {
		known := slices.ContainsFunc(connectorKeyPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		if known || provenanceKeys.Find(key) != nil || slices.Contains(connectorNames, key) && key != "enabled" {
			props[key] = value
		}
	}
	for side, alias := range map[string]string{"source": source, "target": target} {
		for key, value := range l.cluster(alias) {
			switch role, _, _ := strings.Cut(key, "."); role {
			case "consumer", "producer", "admin":
				props[side+"."+key] = value
			default:
				props[side+".cluster."+key] = value
			}
		}
	}
	for key, value := range l.props {
		if rest, ok := strings.CutPrefix(key, source+"->"+target+"."); ok {
			props[rest] = value
		}
	}
	// Before IdentityReplicationPolicy existed, files kept the names of topics with an empty alias and separator.
	if separator, set := props["replication.policy.separator"]; set && separator == "" && props["source.cluster.alias"] == "" {
		delete(props, "replication.policy.separator")
		props["source.cluster.alias"], props["target.cluster.alias"], props["replication.policy.class"] = source, target, identityPolicy
	}
	return props
}

// ownKeys removes the properties that only the flow's other connectors or its worker read, because the worker would warn about them as
// unknown to this class.
func ownKeys(class connect.Source, props map[string]string) map[string]string {
	maps.DeleteFunc(props, func(key, _ string) bool {
		elsewhere := allKeys.Find(key) != nil || slices.ContainsFunc([]string{"source.cluster.", "target.cluster.", "provenance."}, func(p string) bool { return strings.HasPrefix(key, p) })
		return elsewhere && class.Config.Find(key) == nil
	})
	return props
}
