package restproxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
)

// describeConfigs returns the settings of topics or brokers, each list in the order of their names.
func (p *Proxy) describeConfigs(ctx context.Context, of kmsg.ConfigResourceType, names ...string) (map[string][]configs.Entry, error) {
	described, err := configs.Query{Kind: of, Synonyms: true}.Describe(ctx, p.client, names...)
	all := make(map[string][]configs.Entry)
	for _, name := range names {
		if err = cmp.Or(err, described[name].Err); err != nil {
			return nil, err
		}
		all[name] = described[name].Sorted()
	}
	return all, nil
}

// configured describes how the configurations of one kind of resource are looked up and shown.
type configured struct {
	of   kmsg.ConfigResourceType
	kind string
	// names returns the resources that the request's path selects. A path that selects several can only be listed.
	names   func(*Proxy, *call) ([]string, error)
	path    func(name string) []string // of a resource's settings
	crn     func(name string) []string
	several bool
	open    bool // settings that are not listed can be set as well
}

var (
	topicConfigs = configured{of: configs.Topic, kind: "KafkaTopicConfig",
		names: func(_ *Proxy, c *call) ([]string, error) { return []string{c.PathValue("topic")}, nil },
		path:  func(name string) []string { return under("topics", name, "configs") },
		crn:   func(name string) []string { return []string{"topic", name, "config"} }}
	brokerConfigs = configured{of: configs.Broker, kind: "KafkaBrokerConfig",
		names: func(p *Proxy, c *call) ([]string, error) {
			b, err := p.broker(c)
			return []string{decimal(b.NodeID)}, err
		},
		path: func(name string) []string { return under("brokers", name, "configs") },
		crn:  func(name string) []string { return []string{"broker", name, "config"} }}
	clusterConfigs = configured{of: configs.Broker, kind: "KafkaClusterConfig", open: true,
		names: func(*Proxy, *call) ([]string, error) { return []string{""}, nil },
		path:  func(string) []string { return under("broker-configs") },
		crn:   func(string) []string { return []string{"broker-config"} }}
	allTopicsConfigs = configured{of: configs.Topic, kind: "KafkaTopicConfig", several: true, path: topicConfigs.path, crn: topicConfigs.crn,
		names: func(p *Proxy, c *call) ([]string, error) {
			m, err := p.metadata(c.ctx)
			m.Topics.FilterInternal()
			return m.Topics.Names(), err
		}}
	allBrokersConfigs = configured{of: configs.Broker, kind: "KafkaBrokerConfig", several: true, path: brokerConfigs.path, crn: brokerConfigs.crn,
		names: func(p *Proxy, c *call) (all []string, err error) {
			m, err := p.admin.BrokerMetadata(c.ctx)
			for _, b := range m.Brokers {
				all = append(all, decimal(b.NodeID))
			}
			return all, err
		}}
)

type configV3 struct {
	resource
	Cluster   string      `json:"cluster_id"`
	Topic     *string     `json:"topic_name,omitempty"`
	Broker    *int        `json:"broker_id,omitempty"`
	Type      string      `json:"config_type,omitempty"`
	Name      string      `json:"name"`
	Value     *string     `json:"value"`
	Default   bool        `json:"is_default"`
	ReadOnly  bool        `json:"is_read_only"`
	Sensitive bool        `json:"is_sensitive"`
	Source    string      `json:"source"`
	Synonyms  []synonymV3 `json:"synonyms"`
}

type synonymV3 struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

func (l resourceLinks) ofConfig(of configured, name string, e configs.Entry) configV3 {
	out := configV3{resource: l.resource(of.kind, append(of.path(name), e.Name), append(of.crn(name), e.Name)...), Cluster: l.cluster, Name: e.Name, Value: e.Value,
		Default: e.Source == kmsg.ConfigSourceDefaultConfig, ReadOnly: e.ReadOnly, Sensitive: e.IsSensitive, Source: e.Source.String(), Synonyms: []synonymV3{}}
	switch of.kind {
	case "KafkaTopicConfig":
		out.Topic = &name
	case "KafkaBrokerConfig":
		id, _ := strconv.Atoi(name) // which names made of a number
		out.Broker = &id
	default:
		out.Type = "BROKER"
	}
	for _, s := range e.ConfigSynonyms {
		out.Synonyms = append(out.Synonyms, synonymV3{s.Name, s.Value, s.Source.String()})
	}
	return out
}

const (
	// maxResources is how many resources are in one answer: each topic has 22 KB of settings. The link to the next ones is in
	// metadata.next.
	maxResources = 2000
	// describedAtOnce is how many of them are asked for, and held in memory, at a time.
	describedAtOnce = 100
)

// listConfigs lists the settings of resources, in the order of the names of these. The query page_size asks for fewer resources in an
// answer, and page_token, the name of the last one before, for those that follow.
func (p *Proxy) listConfigs(c *call, of configured) (any, error) {
	l, names, err := p.configuredNames(c, of)
	if err != nil {
		return nil, err
	}
	self := p.link(c.Request) + c.URL.EscapedPath()
	out := collection{Kind: of.kind + "List"}
	out.Metadata.Self = self
	if of.several {
		query := c.URL.Query()
		size, err := strconv.Atoi(cmp.Or(query.Get("page_size"), strconv.Itoa(maxResources)))
		if err != nil || size < 1 {
			return nil, badRequest("page_size is %q; it is a number from 1 on", query.Get("page_size"))
		}
		slices.Sort(names)
		if after := query.Get("page_token"); after != "" {
			from, found := slices.BinarySearch(names, after)
			if found {
				from++
			}
			names = names[from:]
		}
		if size = min(size, maxResources); len(names) > size {
			names = names[:size]
			next := url.Values{"page_token": {names[size-1]}}
			if query.Has("page_size") {
				next.Set("page_size", strconv.Itoa(size))
			}
			link := self + "?" + next.Encode()
			out.Metadata.Next = &link
		}
	}
	data := bytes.NewBufferString("[")
	encoder := json.NewEncoder(data)
	encoder.SetEscapeHTML(false)
	for some := range slices.Chunk(names, describedAtOnce) {
		described, err := p.describeConfigs(c.ctx, of.of, some...)
		if err != nil {
			return nil, err
		}
		for _, name := range slices.Sorted(maps.Keys(described)) {
			for _, e := range described[name] {
				if data.Len() > 1 {
					data.WriteByte(',')
				}
				if err := encoder.Encode(l.ofConfig(of, name, e)); err != nil {
					return nil, err
				}
			}
		}
	}
	data.WriteByte(']')
	out.Data = json.RawMessage(data.Bytes())
	return out, nil
}

// configRoutes are the operations on settings.
func (p *Proxy) configRoutes(path string, of configured) map[string]operation {
	list := func(c *call) (any, error) { return p.listConfigs(c, of) }
	if of.several {
		routes := map[string]operation{"GET " + path: list}
		if of.of == configs.Topic {
			routes["POST "+path+":alter"] = p.alterTopics
		}
		return routes
	}
	return map[string]operation{
		"GET " + path: list,
		"GET " + path + "/{name}": func(c *call) (any, error) {
			l, described, err := p.described(c, of)
			for name, entries := range described {
				for _, e := range entries {
					if e.Name == c.PathValue("name") {
						return l.ofConfig(of, name, e), nil
					}
				}
			}
			if err == nil {
				err = notFound()
			}
			return nil, err
		},
		"PUT " + path + "/{name}": func(c *call) (any, error) {
			var request struct {
				Value *string `json:"value"`
			}
			if err := c.decode(&request); err != nil {
				return nil, err
			}
			return p.alter(c, of, []alteration{{c.PathValue("name"), request.Value, "SET"}}, false)
		},
		"DELETE " + path + "/{name}": func(c *call) (any, error) {
			return p.alter(c, of, []alteration{{c.PathValue("name"), nil, "DELETE"}}, false)
		},
		"POST " + path + ":alter": func(c *call) (any, error) {
			var request struct {
				Data []alteration `json:"data"`
				Only bool         `json:"validate_only"`
			}
			if err := c.decode(&request); err != nil {
				return nil, err
			}
			return p.alter(c, of, request.Data, request.Only)
		},
	}
}

// configuredNames returns the names of the resources that a path stands for.
func (p *Proxy) configuredNames(c *call, of configured) (resourceLinks, []string, error) {
	l, err := p.at(c)
	if err != nil {
		return l, nil, err
	}
	names, err := of.names(p, c)
	return l, names, err
}

func (p *Proxy) described(c *call, of configured) (resourceLinks, map[string][]configs.Entry, error) {
	l, names, err := p.configuredNames(c, of)
	if err != nil {
		return l, nil, err
	}
	all, err := p.describeConfigs(c.ctx, of.of, names...)
	return l, all, err
}

// alteration sets one setting, or has it be the default again.
type alteration struct {
	Name      string  `json:"name"`
	Value     *string `json:"value"`
	Operation string  `json:"operation"` // SET, where it is left out, or DELETE
}

// alter changes the settings of one resource, all or none.
func (p *Proxy) alter(c *call, of configured, changes []alteration, only bool) (any, error) {
	l, described, err := p.described(c, of)
	if err != nil {
		return nil, err
	}
	for name, entries := range described {
		for _, change := range changes {
			known := slices.ContainsFunc(entries, func(e configs.Entry) bool { return e.Name == change.Name })
			if !known && (!of.open || change.Operation == "DELETE") {
				return nil, errNotFound.with("Config %s cannot be found for %s %s in cluster %s.", change.Name, of.of, name, l.cluster)
			}
		}
		failures, err := p.change(c.ctx, of.of, map[string][]alteration{name: changes}, only)
		if err != nil {
			return nil, err
		}
		return nothing{}, failures[name]
	}
	return nothing{}, nil
}

// change alters settings and returns the errors by the names of resources.
func (p *Proxy) change(ctx context.Context, of kmsg.ConfigResourceType, changes map[string][]alteration, only bool) (map[string]error, error) {
	all := make(map[string][]configs.Change)
	for name, some := range changes {
		all[name] = make([]configs.Change, len(some))
		for i, change := range some {
			switch change.Operation {
			case "", "SET":
				all[name][i] = configs.Change{Name: change.Name, Op: kmsg.IncrementalAlterConfigOpSet, Value: change.Value}
			case "DELETE":
				all[name][i] = configs.To(change.Name, nil)
			default:
				return nil, errBadRequest.with("%q is no operation; it is SET or DELETE.", change.Operation)
			}
		}
	}
	return configs.Editor{To: p.client, Kind: of, CheckOnly: only}.AlterEach(ctx, all)
}

// alterTopics changes the settings of several topics, each by itself.
func (p *Proxy) alterTopics(c *call) (any, error) {
	if _, err := p.at(c); err != nil {
		return nil, err
	}
	var request struct {
		Data []struct {
			Topic   string       `json:"topic_name"`
			Configs []alteration `json:"configs"`
		} `json:"data"`
		Only bool `json:"validate_only"`
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	changes := make(map[string][]alteration)
	for _, t := range request.Data {
		changes[t.Topic] = t.Configs
	}
	if len(changes) == 0 {
		return nothing{}, nil
	}
	failures, err := p.change(c.ctx, configs.Topic, changes, request.Only)
	if err != nil || len(failures) == 0 {
		return nothing{}, err
	}
	type failure struct {
		Topic   string `json:"topic_name"`
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}
	all := []failure{}
	for _, name := range slices.Sorted(maps.Keys(failures)) {
		apiErr := problem(failures[name])
		all = append(all, failure{name, apiErr.Code, apiErr.Message})
	}
	return reply{status: http.StatusMultiStatus, body: map[string]any{"failures": all}}, nil
}
