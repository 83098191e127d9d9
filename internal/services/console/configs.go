package console

import (
	"cmp"
	"context"
	"html"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

func (c *Console) configRoutes() []route {
	return []route{
		jsonRoute("GET /api/brokers/{id}/configs", viewCluster, c.brokerConfigs),
		jsonRoute("PATCH /api/brokers/{id}/configs", manageCluster, c.changeBrokerConfigs).on(c.configBasis(c.brokerOwner)),
		jsonRoute("GET /api/topics/{topic}/configs", viewTopic, c.topicConfigs),
		jsonRoute("PATCH /api/topics/{topic}/configs", manageTopic, c.changeTopicConfigs).on(c.configBasis(c.topicOwner)),
		jsonRoute("GET /api/groups/{group}/configs", viewGroup, c.groupConfigs),
		jsonRoute("PATCH /api/groups/{group}/configs", manageGroup, c.changeGroupConfigs).on(c.configBasis(groupOwner)),
	}
}

// configLine is a configuration of a topic, a group or a broker.
type configLine struct {
	Name      string   `json:"name"`
	Value     *string  `json:"value"`   // null for a sensitive value
	Default   *string  `json:"default"` // the value after a reset; null if it is unknown
	Source    string   `json:"source"`  // topic, group, broker, cluster, file or default
	ReadOnly  bool     `json:"readOnly"`
	Sensitive bool     `json:"sensitive"`
	Type      string   `json:"type"`
	Doc       *string  `json:"doc"`
	Values    []string `json:"values"`          // the allowed values; null where they are unknown
	Local     bool     `json:"local,omitempty"` // the state of a link or a reassignment, which a clone of the topic does not get
}

// sources are the words for where a value comes from.
var sources = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         "topic",
	kmsg.ConfigSourceGroupConfig:                "group",
	kmsg.ConfigSourceDynamicBrokerConfig:        "broker",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "cluster",
	kmsg.ConfigSourceStaticBrokerConfig:         "file",
	kmsg.ConfigSourceDefaultConfig:              "default",
}

// choices are the allowed values of some keys. DescribeConfigs does not have them.
var choices = map[string][]string{
	"cleanup.policy":         {"delete", "compact", "compact,delete"},
	"compression.type":       {"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"},
	"contract.mode":          {"none", "report", "reject"},
	"message.timestamp.type": {"CreateTime", "LogAppendTime"},
}

// markup are the tags of HTML in Apache Kafka's documentation.
var markup = regexp.MustCompile(`</?[a-z][^<>]*>`)

// owner is a config resource, such as a topic or a broker.
type owner struct {
	kind kmsg.ConfigResourceType
	name string
}

func (c *Console) topicOwner(r *call) (owner, error) {
	return owner{kmsg.ConfigResourceTypeTopic, r.PathValue("topic")}, nil
}

func groupOwner(r *call) (owner, error) { return owner{configs.Group, r.PathValue("group")}, nil }

func (c *Console) brokerOwner(r *call) (owner, error) {
	id, err := strconv.ParseInt(r.PathValue("id"), 10, 32)
	if err != nil || id < 0 {
		return owner{}, errNotFound.with("There is no broker %q; brokers have numbers.", r.PathValue("id"))
	}
	m, err := c.cluster(r.ctx)
	if err != nil {
		return owner{}, err
	}
	if !slices.Contains(m.Brokers.NodeIDs(), int32(id)) { // the client would retry until the timeout
		return owner{}, errNotFound.with("Broker %d is offline or does not exist.", id)
	}
	return owner{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id))}, nil
}

func (c *Console) topicConfigs(r *call) (any, error)        { return c.showConfigs(r, c.topicOwner) }
func (c *Console) changeTopicConfigs(r *call) (any, error)  { return c.changeConfigs(r, c.topicOwner) }
func (c *Console) groupConfigs(r *call) (any, error)        { return c.showConfigs(r, groupOwner) }
func (c *Console) changeGroupConfigs(r *call) (any, error)  { return c.changeConfigs(r, groupOwner) }
func (c *Console) brokerConfigs(r *call) (any, error)       { return c.showConfigs(r, c.brokerOwner) }
func (c *Console) changeBrokerConfigs(r *call) (any, error) { return c.changeConfigs(r, c.brokerOwner) }

func (c *Console) showConfigs(r *call, of func(*call) (owner, error)) (any, error) {
	list, err := c.readConfigs(r, of)
	return map[string][]configLine{"configs": list}, err
}

func (c *Console) readConfigs(r *call, of func(*call) (owner, error)) ([]configLine, error) {
	o, err := of(r)
	if err != nil {
		return nil, err
	}
	entries, err := configs.Query{Kind: o.kind, Synonyms: true, Docs: true}.Of(r.ctx, c.client, o.name)
	if err != nil {
		return nil, err
	}
	list := []configLine{}
	for _, entry := range entries {
		line := newConfigLine(entry, o.kind)
		if o.kind == configs.Group {
			r.guardLetterSetting(&line)
		}
		list = append(list, line)
	}
	return list, nil
}

func newConfigLine(entry configs.Entry, of kmsg.ConfigResourceType) configLine {
	line := configLine{Name: entry.Name, Value: entry.Value, Source: sources[entry.Source], ReadOnly: entry.ReadOnly, Sensitive: entry.IsSensitive,
		Type: strings.ToLower(entry.ConfigType.String()), Values: choices[entry.Name], Local: !copyrules.Portable(entry.Name)}
	if entry.Documentation != nil {
		line.Doc = new(html.UnescapeString(markup.ReplaceAllString(*entry.Documentation, "")))
	}
	if entry.ConfigType == kmsg.ConfigTypeBoolean {
		line.Values = []string{"true", "false"}
	}
	own := kmsg.ConfigSourceDynamicTopicConfig
	switch of {
	case configs.Group:
		own = kmsg.ConfigSourceGroupConfig
	case configs.Broker:
		own = kmsg.ConfigSourceDynamicBrokerConfig
	}
	for _, s := range entry.ConfigSynonyms {
		if s.Source != own {
			line.Default = s.Value
			break
		}
	}
	return line
}

// configChange is the body of a PATCH of settings.
type configChange struct {
	Set    settingMap `json:"set"`
	Reset  []string   `json:"reset"`
	DryRun bool       `json:"dryRun"`
}

// configBasis has the settings that a request names, so a change of another setting is no conflict.
func (c *Console) configBasis(of func(*call) (owner, error)) basisReader {
	return func(r *call) (basis, error) {
		var request configChange
		if err := r.decode(&request); err != nil {
			return basis{}, err
		}
		list, err := c.readConfigs(r, of)
		list = slices.DeleteFunc(list, func(line configLine) bool {
			_, set := request.Set[line.Name]
			return !set && !slices.Contains(request.Reset, line.Name)
		})
		slices.SortFunc(list, func(a, b configLine) int { return strings.Compare(a.Name, b.Name) })
		return basis{what: "The setting", shown: list, fixed: list}, err
	}
}

func (c *Console) changeConfigs(r *call, of func(*call) (owner, error)) (any, error) {
	var request configChange
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if len(request.Set)+len(request.Reset) == 0 {
		return nil, errInvalid.with("The request changes nothing: set has names with values, reset has names.")
	}
	keys := slices.AppendSeq(slices.Clone(request.Reset), maps.Keys(request.Set))
	if err := r.requireForLinkKeys(keys); err != nil {
		return nil, err
	}
	o, err := of(r)
	if err != nil {
		return nil, err
	}
	if o.kind == configs.Group && slices.ContainsFunc(keys, isLetterSetting) {
		if err := r.require(manageCluster, ""); err != nil {
			return nil, err
		}
	}
	changes := configs.Changes(request.Set, request.Reset)
	// The console's own principal sees all names, so warnings about other topics or groups are only for users who may see them all.
	warnings := effects.OfUnits(changes)
	if o.kind == configs.Topic || o.kind == configs.Group && r.may(viewGroup, "") || o.kind == configs.Broker && r.overseesTopics() {
		warnings = effects.OfSettings(r.ctx, c.client, o.kind, o.name, changes).Warnings
	}
	if !request.DryRun {
		defer c.changed()
	}
	return warningsResponse{warnings}, configs.Editor{To: c.client, Kind: o.kind, CheckOnly: request.DryRun}.Alter(r.ctx, o.name, changes...)
}

// retention is how long a topic keeps its records, for lists.
type retention struct {
	cleanup *string
	ms      *int64
	link    string // of a copy
}

func (c *Console) fetchRetention(ctx context.Context) (map[string]retention, error) {
	m, err := c.cluster(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	return c.retentionOf(ctx, m.Topics.Names())
}

func (c *Console) retentionOf(ctx context.Context, topics []string) (map[string]retention, error) {
	keys := []string{"cleanup.policy", "retention.ms", kafka.TopicLink}
	described, err := configs.Query{Kind: configs.Topic, Keys: keys}.Describe(ctx, c.client, topics...)
	all := make(map[string]retention, len(described))
	for name, d := range described {
		r := retention{cleanup: d.Value("cleanup.policy"), link: *cmp.Or(d.Value(kafka.TopicLink), new(""))}
		if ms, err := strconv.ParseInt(*cmp.Or(d.Value("retention.ms"), new("")), 10, 64); err == nil {
			r.ms = &ms
		}
		all[name] = r
	}
	return all, err
}
