package server

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/link"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/schemacheck"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// keys returns the broker settings that this package itself reads. Every other component declares its own next to its options.
func keys() []config.Key {
	return []config.Key{
		{Name: "node.id", Type: config.Int, Valid: config.AtLeast(0), Importance: config.High,
			Doc: "The id of this node in its cluster."},
		{Name: "broker.id", Type: config.Int, Default: config.Value("-1"), Importance: config.High,
			Doc: "The older name of node.id; where both are set they must agree."},
		{Name: "process.roles", Type: config.List, Valid: config.All(config.NonEmpty(), config.ListOf("broker", "controller")), Importance: config.High,
			Doc: "What this node is: a broker, a controller, or both."},
		{Name: "listeners", Type: config.List, Default: config.Value("PLAINTEXT://:9092"), Update: config.PerBroker, Importance: config.High,
			Doc: "Where the node listens, as NAME://host:port; an empty host is every interface."},
		{Name: "advertised.listeners", Type: config.List, Default: config.Value("auto"), Importance: config.High,
			Doc: "The addresses advertised to clients and other nodes, as NAME://host:port. \"auto\" tells each client the address that its own " +
				"connection came in on."},
		{Name: "listener.security.protocol.map", Type: config.String, Update: config.PerBroker, Importance: config.Low,
			Default: config.Value("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"),
			Doc:     "The security protocol of each listener name, as NAME:PROTOCOL."},
		{Name: "controller.listener.names", Type: config.List, Importance: config.High,
			Doc: "The names of the listeners of the controllers, the first of which nodes use among themselves. A single node that is both broker and controller needs none."},
		{Name: "inter.broker.listener.name", Type: config.String, Importance: config.Medium,
			Doc: "The listener that brokers use among themselves."},
		{Name: "security.inter.broker.protocol", Type: config.String, Default: config.Value("PLAINTEXT"), Importance: config.Medium,
			Valid: config.In("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"),
			Doc:   "The security protocol that brokers use among themselves where inter.broker.listener.name does not name a listener."},
		{Name: "controller.quorum.voters", Type: config.List, Default: config.Value(""), Importance: config.High,
			Doc: "The voters of the metadata quorum, as id@host:port, the same on every node. If it is not set, and from kraft.version 1 on, the " +
				"voters are kept in the metadata log and can change."},
		{Name: "controller.quorum.bootstrap.servers", Type: config.List, Default: config.Value(""), Importance: config.High,
			Doc: "The controllers, as host:port, for a node that is not a voter: a broker-only node, or a controller that joins the quorum later."},
		{Name: autoJoinKey, Type: config.Bool, Default: config.Value("false"), Importance: config.Low,
			Doc: "Whether a controller that is not a voter adds itself to the metadata quorum, from kraft.version 1 on. The voter entry of its " +
				"previous disk is removed first."},
		{Name: "log.dir", Type: config.List, Default: config.Value("/tmp/kafka-logs"), Importance: config.High,
			Doc: "The log directory, where log.dirs is not set. The default is used only if it has a node's data already, and is never formatted."},
		{Name: "log.dirs", Type: config.List, Importance: config.High,
			Doc: "The log directories. One that fails goes offline with the partitions in it; the others stay online."},
		{Name: "metadata.log.dir", Type: config.String, Importance: config.High,
			Doc: "The directory of the metadata log; by default the first of log.dirs."},

		{Name: config.ProvidersKey, Type: config.List, Default: config.Value(""), Importance: config.Low,
			Doc: "The names under which values refer to files, directories, the environment and the host, as in ${env:NAME}; config.providers.NAME.class says which it is: FileConfigProvider, DirectoryConfigProvider, EnvVarConfigProvider or, for ${host:name} and ${host:ordinal}, HostConfigProvider."},

		{Name: "http.listeners", Extension: true, Type: config.List, Default: config.Value(""), Importance: config.Medium,
			Doc: "Where /metrics, /healthz, /readyz and /insync are served, as http://host:port, or https://host:port with the certificate of " +
				"ssl.keystore.*; an empty value disables them. This setting is specific to Millrace."},
		{Name: "metrics.partitions", Extension: true, Type: config.Bool, Default: config.Value("false"), Importance: config.Low,
			Doc: "Whether /metrics has all metrics of every partition. Otherwise it has those that dashboards use up to 2000 partitions in the " +
				"cluster, and the lag by partition up to 10000 committed offsets. This setting is specific to Millrace."},
		{Name: "memory.budget.bytes", Extension: true, Type: config.Long, Valid: config.AtLeast(16 << 20), Importance: config.Medium,
			Doc: "Memory for requests and responses in flight; by default a quarter of the machine's, at most 1 GiB. This setting is specific to " +
				"Millrace."},
	}
}

// brokerTable joins the broker keys of every component, the keys of the named listeners, and the keys of Kafka that have no effect. If two
// components declare a key, the description of the one in the higher layer is used.
func brokerTable(listeners ...string) *config.Table {
	return join(append(brokerKeys(listeners...), inertKeys())...)
}

// tableFor is brokerTable for the listeners of some properties, with their security settings.
func tableFor(properties config.Properties) *config.Table {
	bound, _ := properties.Get("listeners")
	protocols, _ := properties.Get("listener.security.protocol.map")
	controllers, _ := properties.Get("controller.listener.names")
	names := listenerNames(bound)
	for _, name := range splitList(controllers) { // which other nodes may have, and this one connect to
		if name = strings.ToUpper(name); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return join(append(secureKeys(names, protocols), append(brokerKeys(listenerNames(bound)...), inertKeys())...)...)
}

// brokerKeys are those of every component, and those of the listeners of these names.
func brokerKeys(listeners ...string) [][]config.Key {
	var ofListeners []config.Key
	for _, name := range listeners {
		ofListeners = append(ofListeners, listener.KeysOf(name)...)
	}
	return [][]config.Key{ofListeners, keys(), schemacheck.BrokerKeys(), broker.BrokerKeys(), api.BrokerKeys(), listener.BrokerKeys(), controller.BrokerKeys(), group.BrokerKeys(), txn.BrokerKeys(), share.BrokerKeys(), sharepartition.BrokerKeys(), replica.BrokerKeys(), quorum.BrokerKeys(), auth.BrokerKeys(), login.BrokerKeys(), link.BrokerKeys(), tier.BrokerKeys(), commitlog.BrokerKeys()}
}

// topicTable joins the topic keys of every component.
func topicTable() *config.Table {
	return join(schemacheck.TopicKeys(), controller.TopicKeys(), replica.TopicKeys(), commitlog.TopicKeys())
}

// join makes one table of the components' keys, the highest floor first.
func join(groups ...[]config.Key) *config.Table {
	n := 0
	for _, group := range groups {
		n += len(group)
	}
	all, seen := make([]config.Key, 0, n), make(map[string]bool, n)
	for _, group := range groups {
		for _, k := range group {
			if !seen[k.Name] {
				seen[k.Name] = true
				all = append(all, k)
			}
		}
	}
	return config.NewTable(all...)
}

// checkKeys checks the properties against the keys of the table, and the rest against the keys that are common in files although no broker
// declares them. It returns those that are accepted without effect, and the error of the first wrong line.
func checkKeys(table *config.Table, properties config.Properties) (inert []string, err error) {
	for _, r := range review(table, properties) {
		if r.Err != nil {
			return nil, lineError(r.Property, r.Err)
		}
		inert = append(inert, r.Key)
	}
	for _, p := range properties.All() {
		if isIgnoredHandler(p.Key) && !slices.Contains(inert, p.Key) {
			inert = append(inert, p.Key)
		}
	}
	set := properties.Map()
	get := func(key string) string { return set[key] }
	_, _, wrong := auth.ParseSettings(get)
	if wrong == nil {
		var tiering tier.Settings
		tiering, wrong = tier.ParseSettings(get)
		inert = append(inert, tiering.Inert...)
	}
	return inert, wrong
}

// isIgnoredHandler reports whether a key names the callback handler of a mechanism other than OAUTHBEARER.
func isIgnoredHandler(key string) bool {
	scope, is := strings.CutSuffix(key, "."+login.HandlerKey)
	return is && (strings.HasSuffix(scope, ".plain") || strings.HasSuffix(scope, ".gssapi") || strings.Contains(scope, ".scram-sha-"))
}

// slip is the error for a name that is nearly one that is known; nil for any other.
func slip(name string, table *config.Table, stray map[string]string) error {
	near := config.Nearest(strings.ReplaceAll(name, "_", "."), func(yield func(string) bool) {
		for k := range table.All() {
			if !k.Internal && !yield(k.Name) {
				return
			}
		}
		for name := range stray {
			if !yield(name) {
				return
			}
		}
	})
	if near == "" || !config.Mistyped(strings.ReplaceAll(name, "_", "."), near) {
		return nil
	}
	return fmt.Errorf("unknown key %q; did you mean %s?", name, near)
}

// lineError prefixes an error with the line of its property.
func lineError(p config.Property, err error) error {
	if p.Line == 0 {
		return err
	}
	return fmt.Errorf("line %d: %w", p.Line, err)
}
