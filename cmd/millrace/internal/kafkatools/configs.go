package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// configEntity is an entity type of kafka-configs. flag is the option that names one entity, and defaults is the option for the defaults of all
// entities of the type, if it has one.
type configEntity struct {
	kind, flag, defaults string
	resource             kmsg.ConfigResourceType // 0 for those that live in quotas and credentials
	source               kmsg.ConfigSource       // of what was set for the entity itself
}

var configEntities = []configEntity{
	{"topics", "topic", "", kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig},
	{"clients", "client", "client-defaults", 0, 0},
	{"users", "user", "user-defaults", 0, 0},
	{"brokers", "broker", "broker-defaults", kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicBrokerConfig},
	{"broker-loggers", "broker-logger", "", kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigSourceDynamicBrokerLoggerConfig},
	{"ips", "ip", "ip-defaults", 0, 0},
	{"client-metrics", "client-metrics", "", resourceClientMetrics, sourceClientMetrics},
	{"groups", "group", "", resourceGroup, sourceGroup},
}

// Codes of DescribeConfigs that came with KIP-714 and KIP-1043.
const (
	resourceClientMetrics kmsg.ConfigResourceType = 16
	resourceGroup         kmsg.ConfigResourceType = 32
	sourceClientMetrics   kmsg.ConfigSource       = 7
	sourceGroup           kmsg.ConfigSource       = 8
)

func configsOptions() *tool.Options {
	return tool.NewOptions("Describes and alters dynamic configs, client quotas, SCRAM credentials and log levels.",
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to", Help: "The bootstrap brokers."},
		tool.Option{Name: "bootstrap-controller", Kind: tool.Text, Label: "controller to connect to", Help: "The bootstrap controllers."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "command config property file", Help: "A client properties file."},
		tool.Option{Name: "alter", Help: "Alter the configs of an entity."},
		tool.Option{Name: "describe", Help: "List the configs of an entity."},
		tool.Option{Name: "all", Help: "List static and default configs too."},
		tool.Option{Name: "entity-type", Kind: tool.Text, Many: true, Help: "Type of entity (topics/clients/users/brokers/broker-loggers/ips/client-metrics/groups)"},
		tool.Option{Name: "entity-name", Kind: tool.Text, Many: true, Help: "Name of entity"},
		tool.Option{Name: "entity-default", Help: "The default entity of clients, users, brokers or ips"},
		tool.Option{Name: "add-config", Kind: tool.Text, Help: "Configs to set: 'k1=v1,k2=[v1,v2,v2],k3=v3'. Users and clients have producer_byte_rate, consumer_byte_rate, request_percentage and controller_mutation_rate; users SCRAM-SHA-256 and SCRAM-SHA-512 as well; ips connection_creation_rate."},
		tool.Option{Name: "add-config-file", Kind: tool.Text, Help: "A properties file of configs to set."},
		tool.Option{Name: "delete-config", Kind: tool.Text, Comma: true, Help: "Configs to remove: 'k1,k2'"},
		tool.Option{Name: "topic", Kind: tool.Text, Help: "The topic's name."},
		tool.Option{Name: "client", Kind: tool.Text, Help: "The client's id."},
		tool.Option{Name: "client-defaults", Help: "The defaults of all clients."},
		tool.Option{Name: "user", Kind: tool.Text, Help: "The user's principal name."},
		tool.Option{Name: "user-defaults", Help: "The defaults of all users."},
		tool.Option{Name: "broker", Kind: tool.Text, Help: "The broker's id."},
		tool.Option{Name: "broker-defaults", Help: "The defaults of all brokers."},
		tool.Option{Name: "broker-logger", Kind: tool.Text,
			Help: "The id of the node whose log level is described or altered. Its only logger is root."},
		tool.Option{Name: "ip", Kind: tool.Text, Help: "The IP address."},
		tool.Option{Name: "ip-defaults", Help: "The defaults of all IPs."},
		tool.Option{Name: "client-metrics", Kind: tool.Text, Help: "The name of a subscription to client metrics."},
		tool.Option{Name: "group", Kind: tool.Text, Help: "The group's id."},
	)
}

// configsTool is one run of kafka-configs.
type configsTool struct {
	*cluster
	*tool.Values
	kinds, names []string // of the entities, as parallel lists; the name "" means the defaults
}

func runConfigs(c *tool.Call) error {
	o := configsOptions()
	v, err := o.Read(c.Args)
	if err != nil {
		return err
	}
	s := &configsTool{cluster: clusterOf(c, v), Values: v}
	s.entities()
	if err := s.check(); err != nil {
		return err
	}
	if v.Has("alter") && len(s.kinds) != len(s.names) {
		return tool.Terse("An entity name must be specified for every entity type")
	}
	if err := s.open(); err != nil {
		return err
	}
	defer s.close()
	if v.Has("alter") {
		err = s.alter()
	} else {
		err = s.describe()
	}
	if _, ends := errors.AsType[*tool.Exit](err); err == nil || ends {
		return err
	}
	return tool.Terse("Error while executing config command with args '%s'\njava.util.concurrent.ExecutionException: %s", strings.Join(c.Args, " "), kafkaerr.Java(err))
}

// brokersOnly is the error of what controllers do not answer.
func (s *configsTool) brokersOnly(what string) error {
	if s.controllers == nil {
		return nil
	}
	return tool.Terse("%s are known to brokers alone: use --bootstrap-server in place of --bootstrap-controller", what)
}

// entities reads which entities are meant, in the order of the command line where --entity-name and
// --entity-default are used.
func (s *configsTool) entities() {
	s.kinds = slices.Clone(s.Of["entity-type"])
	next := 0
	for _, name := range s.Given {
		switch name {
		case "entity-name":
			s.names = append(s.names, s.Of["entity-name"][next])
			next++
		case "entity-default":
			s.names = append(s.names, "")
		}
	}
	for _, e := range configEntities {
		if s.Has(e.flag) {
			s.kinds, s.names = append(s.kinds, e.kind), append(s.names, s.Get(e.flag))
		}
	}
	for _, e := range configEntities {
		if e.defaults != "" && s.Has(e.defaults) {
			s.kinds, s.names = append(s.kinds, e.kind), append(s.names, "")
		}
	}
}

func (s *configsTool) check() error {
	o := s.Values.Options
	if s.Has("alter") == s.Has("describe") {
		return o.Misuse("Command must include exactly one action: --describe, --alter")
	}
	if err := s.Exclude("describe", "alter", "add-config", "delete-config"); err != nil {
		return err
	}
	if err := s.checkKinds(); err != nil {
		return err
	}
	if s.Has("entity-name") || s.Has("entity-type") || s.Has("entity-default") {
		for _, e := range configEntities {
			if s.Has(e.flag) || e.defaults != "" && s.Has(e.defaults) {
				return tool.Terse("--entity-{type,name,default} should not be used in conjunction with specific entity flags")
			}
		}
	}
	if s.Has("bootstrap-server") && s.Has("bootstrap-controller") {
		return tool.Terse("Only one of --bootstrap-server or --bootstrap-controller can be specified")
	}
	if err := s.checkNames(); err != nil {
		return err
	}
	return s.checkAction()
}

// about reports whether any of the entities is of one of these kinds.
func (s *configsTool) about(kinds ...string) bool {
	return slices.ContainsFunc(s.kinds, func(k string) bool { return slices.Contains(kinds, k) })
}

// checkKinds validates the entity types. In between it checks for a bootstrap option, in the order of Kafka's tool.
func (s *configsTool) checkKinds() error {
	if twice := duplicates(s.kinds); len(twice) > 0 {
		return tool.Terse("Duplicate entity type(s) specified: %s", strings.Join(twice, ","))
	}
	if !s.Has("bootstrap-server") && !s.Has("bootstrap-controller") {
		return tool.Terse("Either --bootstrap-server or --bootstrap-controller must be specified.")
	}
	known := []string{"topics", "clients", "users", "brokers", "ips", "client-metrics", "groups", "broker-loggers"}
	for _, kind := range s.kinds {
		if !slices.Contains(known, kind) {
			return tool.Terse("Invalid entity type %s, the entity type must be one of %s with a --bootstrap-server or --bootstrap-controller argument", kind, strings.Join(known, ", "))
		}
	}
	switch {
	case len(s.kinds) == 0:
		return tool.Terse("At least one entity type must be specified")
	case len(s.kinds) > 1 && !(len(s.kinds) == 2 && s.about("users") && s.about("clients")):
		return tool.Terse("Only 'users' and 'clients' entity types may be specified together")
	}
	return nil
}

// checkNames validates the names of the entity types that restrict them.
func (s *configsTool) checkNames() error {
	for _, name := range s.names {
		if name == "" {
			continue
		}
		if s.about("brokers", "broker-loggers") {
			if _, err := strconv.ParseInt(name, 10, 32); err != nil {
				return tool.Terse("The entity name for %s must be a valid integer broker id, but it is: %s", s.kinds[0], name)
			}
		}
		if s.about("ips") && net.ParseIP(name) == nil {
			if _, err := net.LookupHost(name); err != nil {
				return tool.Terse("The entity name for %s must be a valid IP or resolvable host, but it is: %s", s.kinds[0], name)
			}
		}
	}
	return nil
}

// checkAction evaluates whether --describe or --alter says all that it needs.
func (s *configsTool) checkAction() error {
	named := slices.ContainsFunc(s.names, func(n string) bool { return n != "" })
	withDefaults := s.about("users", "clients", "brokers", "ips")
	if s.Has("describe") {
		if !withDefaults && s.Has("entity-default") {
			return tool.Terse("--entity-default must not be specified with --describe of %s", strings.Join(s.kinds, ","))
		}
		if s.about("broker-loggers") && !named {
			return tool.Terse("An entity name must be specified with --describe of %s", strings.Join(s.kinds, ","))
		}
		return nil
	}
	switch {
	case withDefaults && !named && !slices.Contains(s.names, ""):
		return tool.Terse("An entity-name or default entity must be specified with --alter of users, clients, brokers or ips")
	case !withDefaults && !named:
		return tool.Terse("An entity name must be specified with --alter of %s", strings.Join(s.kinds, ","))
	case s.Has("add-config") && s.Has("add-config-file"):
		return tool.Terse("Only one of --add-config or --add-config-file must be specified")
	case !s.Has("add-config") && !s.Has("add-config-file") && !s.Has("delete-config"):
		return tool.Terse("At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter")
	}
	return nil
}

var configKey = regexp.MustCompile(`^[$a-zA-Z0-9._-]*$`)

// added reads --add-config and --add-config-file. Commas inside brackets belong to a value: k=[a,b].
func (s *configsTool) added() (map[string]string, error) {
	added := map[string]string{}
	if file := s.Get("add-config-file"); file != "" {
		p, err := dial.Load(file, "")
		if err != nil {
			return nil, err
		}
		maps.Copy(added, p)
	}
	if list := s.Get("add-config"); list != "" {
		for _, word := range splitOutside(list, ',') {
			pair := splitOutside(word, '=')
			if len(pair) != 2 {
				return nil, tool.Terse("requirement failed: Invalid entity config: all configs to be added must be in the format \"key=val\" or  \"key=[val1,val2]\" to group values which contain commas.")
			}
			added[tool.JavaTrim(pair[0])] = tool.JavaTrim(strings.NewReplacer("[", "", "]", "").Replace(pair[1]))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		if !configKey.MatchString(key) {
			return nil, tool.Terse("Invalid character found for config key: %s", key)
		}
	}
	return added, nil
}

// splitOutside splits at a separator outside of brackets.
func splitOutside(s string, separator byte) []string {
	var parts []string
	depth, start := 0, 0
	for i := range len(s) {
		switch {
		case s[i] == '[':
			depth++
		case s[i] == ']':
			depth = max(depth-1, 0)
		case s[i] == separator && depth == 0:
			parts = append(parts, s[start:i])
			start = i + 1
		}
	}
	return append(parts, s[start:])
}

func (s *configsTool) deleted() []string {
	var keys []string
	for _, key := range s.Of["delete-config"] {
		keys = append(keys, tool.JavaTrim(key))
	}
	return keys
}

func (s *configsTool) alter() error {
	added, err := s.added()
	if err != nil {
		return err
	}
	deleted := s.deleted()
	kind, name := s.kinds[0], s.names[0]
	switch kind {
	case "users", "clients":
		err = s.alterUsers(added, deleted)
	case "ips":
		for _, key := range append(slices.Sorted(maps.Keys(added)), deleted...) {
			if key != "connection_creation_rate" {
				return tool.Terse("Only connection quota configs can be added for 'ips' using --bootstrap-server. Unexpected config names: %s", key)
			}
		}
		err = s.alterQuotas(added, deleted)
	case "broker-loggers":
		err = s.alterLoggers(added, deleted)
	default:
		err = s.alterResource(added, deleted)
	}
	if err != nil {
		return err
	}
	if name != "" {
		s.Printf("Completed updating config for %s %s.\n", strings.TrimSuffix(kind, "s"), name)
	} else {
		s.Printf("Completed updating default config for %s in the cluster.\n", kind)
	}
	return nil
}

// alterLoggers sees that the loggers exist before it sets their levels.
func (s *configsTool) alterLoggers(added map[string]string, deleted []string) error {
	entries, err := s.entries("broker-loggers", s.names[0], false)
	if err != nil {
		return err
	}
	var unknown []string
	for _, key := range append(slices.Clone(deleted), slices.Sorted(maps.Keys(added))...) {
		if !slices.ContainsFunc(entries, func(e configs.Entry) bool { return e.Name == key }) {
			unknown = append(unknown, key)
		}
	}
	if len(unknown) > 0 {
		return tool.Terse("Invalid broker logger(s): %s", strings.Join(unknown, ","))
	}
	return s.alterResource(added, deleted)
}

func (s *configsTool) alterResource(added map[string]string, deleted []string) error {
	e := entityOf(s.kinds[0])
	return configs.Editor{To: s.nodes(), Kind: e.resource}.Alter(s, s.names[0], configs.Changes(added, deleted)...)
}

// entityOf returns a kind that checkKinds has accepted.
func entityOf(kind string) configEntity {
	return configEntities[slices.IndexFunc(configEntities, func(e configEntity) bool { return e.kind == kind })]
}

func (s *configsTool) describe() error {
	switch kind := s.kinds[0]; kind {
	case "users", "clients":
		if err := s.describeQuotas(); err != nil {
			return err
		}
		if !slices.Contains(s.kinds, "clients") && !slices.Contains(s.names, "") {
			return s.describeCredentials()
		}
		return nil
	case "ips":
		return s.describeQuotas()
	default:
		return s.describeResources(kind)
	}
}

func (s *configsTool) describeResources(kind string) error {
	one := strings.TrimSuffix(kind, "s")
	all := s.Has("all")
	names := s.names
	if len(names) > 0 {
		if kind == "topics" {
			if why := wrongTopicName(names[0]); why != "" {
				return tool.Terse("Topic name is invalid: %s", why)
			}
		}
		if !all && names[0] != "" {
			exist, err := s.existing(kind)
			if err != nil {
				return err
			}
			if !slices.Contains(exist, names[0]) {
				s.Printf("The %s '%s' doesn't exist and doesn't have dynamic config.\n", one, names[0])
				return nil
			}
		}
	} else {
		exist, err := s.existing(kind)
		if err != nil {
			return err
		}
		if kind == "brokers" {
			exist = append(exist, "")
		}
		names = exist
	}
	describe := func(_ context.Context, name string) ([]configs.Entry, error) { return s.entries(kind, name, all) }
	return parallel.Ahead(s, names, parallel.Requests, describe, func(name string, entries []configs.Entry, err error) error {
		switch {
		case name == "":
			s.Printf("Default configs for %s in the cluster are:\n", kind)
		case all:
			s.Printf("All configs for %s %s are:\n", one, name)
		default:
			s.Printf("Dynamic configs for %s %s are:\n", one, name)
		}
		if err != nil {
			return err
		}
		for _, e := range entries {
			var synonyms []string
			for _, y := range e.ConfigSynonyms {
				synonyms = append(synonyms, fmt.Sprintf("%s:%s=%s", sourceName(y.Source), y.Name, command.OrNull(y.Value)))
			}
			s.Printf("  %s=%s sensitive=%t synonyms={%s}\n", e.Name, command.OrNull(e.Value), e.IsSensitive,
				strings.Join(synonyms, ", "))
		}
		return nil
	})
}

// sourceName is what Kafka's tools call the source of a value.
func sourceName(source kmsg.ConfigSource) string {
	switch source {
	case sourceClientMetrics:
		return "DYNAMIC_CLIENT_METRICS_CONFIG"
	case sourceGroup:
		return "DYNAMIC_GROUP_CONFIG"
	}
	return source.String()
}

// wrongTopicName returns why a topic name is invalid, in the words of Kafka's clients.
func wrongTopicName(name string) string {
	switch {
	case kafka.CheckTopicName(name) == nil:
		return ""
	case name == "":
		return "the empty string is not allowed"
	case name == "." || name == "..":
		return fmt.Sprintf("'%s' is not allowed", name)
	case len(name) > kafka.MaxTopicNameLen:
		return fmt.Sprintf("the length of '%s' is longer than the max allowed length %d", name, kafka.MaxTopicNameLen)
	}
	return fmt.Sprintf("'%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
}

// existing returns the names of all entities of a kind, sorted.
func (s *configsTool) existing(kind string) ([]string, error) {
	if s.controllers != nil && strings.HasPrefix(kind, "broker") {
		return s.controllerIDs()
	}
	if err := s.brokersOnly("the names of " + kind); err != nil {
		return nil, err
	}
	var names []string
	switch kind {
	case "topics":
		topics, err := kadm.NewClient(s.brokers).ListTopicsWithInternal(s)
		if err != nil {
			return nil, err
		}
		return topics.Names(), nil
	case "brokers", "broker-loggers":
		brokers, err := kadm.NewClient(s.brokers).ListBrokers(s)
		if err != nil {
			return nil, err
		}
		return nodeNames(brokers.NodeIDs()), nil
	case "groups":
		groups, err := kadm.NewClient(s.brokers).ListGroups(s)
		if err != nil {
			return nil, err
		}
		names = groups.Groups()
	}
	listed, err := kadm.NewClient(s.brokers).ListConfigResources(s, entityOf(kind).resource)
	if err != nil && !(kind == "groups" && (kafkaerr.Unsupported(err) || errors.Is(err, kerr.ClusterAuthorizationFailed))) {
		return nil, err
	}
	for _, r := range listed.Resources {
		names = append(names, r.Name)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// controllerIDs returns the ids of the controllers, which are nodes like brokers.
func (s *configsTool) controllerIDs() ([]string, error) {
	response, err := s.cluster.describe()
	if err != nil {
		return nil, err
	}
	var ids []int32
	for _, node := range response.Brokers {
		ids = append(ids, node.NodeID)
	}
	return nodeNames(ids), nil
}

// nodeNames returns the entity names of nodes, in the order of their ids.
func nodeNames(ids []int32) (names []string) {
	for _, id := range slices.Sorted(slices.Values(ids)) {
		names = append(names, strconv.Itoa(int(id)))
	}
	return names
}

// entries returns the configs of an entity by name: all of them, or those that were set for it.
func (s *configsTool) entries(kind, name string, all bool) ([]configs.Entry, error) {
	e := entityOf(kind)
	if kind == "brokers" && name == "" {
		e.source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	entries, err := configs.Query{Kind: e.resource, Synonyms: true}.Of(s, s.nodes(), name)
	return slices.DeleteFunc(entries, func(c configs.Entry) bool { return !all && kind != "broker-loggers" && c.Source != e.source }), err
}
