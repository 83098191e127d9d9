package api

import (
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// DescribeConfigs, versions 0 to 4: the effective settings of topics, brokers ("" is the default of all), groups and client-metrics
// subscriptions, with their sources. On request it adds synonyms, and from version 3 on documentation and types. For a broker it also lists
// the keys of Kafka that have no effect here, and keys that are set but not declared. Any broker answers for topics; a broker's own settings
// come from that broker only. An empty list of keys means all keys, as null does. A result without an error has an empty message, not null. A
// request can name a broker's many settings in a few bytes, so a resource is described a few times at most.
func describeConfigs(c *call, request *wire.DescribeConfigsRequest) wire.Message {
	response := wire.NewDescribeConfigsResponse()
	var requested named[metadata.ConfigResource]
	plain := make(map[kafka.ResourceType][]wire.DescribeConfigsResponseConfigs) // of resources that set nothing, which nearly all are
	for _, r := range request.Resources {
		of := metadata.ConfigResource{Type: kafka.ResourceType(r.ResourceType), Name: r.ResourceName}
		result := wire.DescribeConfigsResponseResults{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorMessage: new(string)}
		err := requested.check(of)
		var resolve func() []config.Entry
		if err == nil {
			resolve, err = c.configsOf(of.Type, of.Name)
		}
		if err != nil {
			result.ErrorCode = kafka.CodeOf(err)
			if message := kafka.MessageOf(err); message != nil {
				result.ErrorMessage = message
			}
			response.Results = append(response.Results, result)
			continue
		}
		alike := of.Type != kafka.ResourceBroker && len(r.ConfigurationKeys) == 0 && len(c.image.Config(of.Type, of.Name)) == 0
		if result.Configs = plain[of.Type]; !alike || result.Configs == nil {
			result.Configs = nil
			for _, e := range resolve() {
				if len(r.ConfigurationKeys) == 0 || slices.Contains(r.ConfigurationKeys, e.Key.Name) {
					result.Configs = append(result.Configs, shownConfig(e, of.Type, request))
				}
			}
		}
		if alike {
			plain[of.Type] = result.Configs
		}
		response.Results = append(response.Results, result)
	}
	return response
}

// configsOf checks that this node describes the settings of a resource, and returns a function that resolves all its keys.
func (c *call) configsOf(kind kafka.ResourceType, name string) (resolve func() []config.Entry, err error) {
	o := &c.t.o
	if !c.allowedConfigs(OpDescribeConfigs, kind, name) {
		return nil, configsDenied(kind).Errorf("not authorized to describe the settings of the %s %q", kind, name)
	}
	switch kind {
	case kafka.ResourceTopic:
		switch {
		case kafka.CheckTopicName(name) != nil:
			return nil, kafka.InvalidTopicException.Errorf("%v", kafka.CheckTopicName(name))
		case c.image.Topic(name) == nil:
			return nil, kafka.UnknownTopicOrPartition
		}
		return func() []config.Entry {
			return o.TopicConfigs.ResolveAll(o.BrokerConfigs, append([]config.Layer{{Source: config.SourceTopic, Values: c.image.Config(kind, name)}}, c.brokerLayers()...)...)
		}, nil
	case kafka.ResourceBroker:
		if name == "" {
			return c.ofAllBrokers, nil
		}
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil {
			return nil, kafka.InvalidRequest.Errorf("broker id must be an integer, but it is: %s", name)
		}
		if int32(id) != o.NodeID {
			return nil, kafka.InvalidRequest.Errorf("a request for the configs of broker %d was sent to broker %d", id, o.NodeID)
		}
		return func() []config.Entry { return c.withEffectiveFactor(c.ofBroker(c.brokerLayers()...)) }, nil
	case kafka.ResourceGroup:
		if name == "" {
			return nil, kafka.InvalidRequest.Errorf("the group has no name")
		}
		return func() []config.Entry { return c.ofGroup(name) }, nil
	case kafka.ResourceClientMetrics:
		if name == "" {
			return nil, kafka.InvalidRequest.Errorf("the client metrics subscription has no name")
		}
		return func() []config.Entry {
			return onlySet(o.ClientMetricsConfigs.ResolveAll(nil, config.Layer{Source: config.SourceClientMetrics, Values: c.image.Config(kind, name)}))
		}, nil
	case kafka.ResourceLink:
		if c.image.Link(name) == nil {
			return nil, kafka.ResourceNotFound.Errorf("there is no link %q", name)
		}
		return func() []config.Entry { return c.ofLink(name) }, nil
	case kafka.ResourceBrokerLogger:
		return func() []config.Entry {
			return []config.Entry{{Key: &config.Key{Name: rootLogger}, Value: new(o.LogLevel.name(c)), Source: config.SourceBrokerLogger}}
		}, o.LogLevel.checkNode(name)
	}
	return nil, kafka.InvalidRequest.Errorf("unsupported resource type: %s", kind)
}

// ofGroup resolves all keys of a group.
func (c *call) ofGroup(name string) []config.Entry {
	layers := append([]config.Layer{{Source: config.SourceGroup, Values: c.image.Config(kafka.ResourceGroup, name)}}, c.brokerLayers()...)
	entries := c.t.o.GroupConfigs.ResolveAll(c.t.o.BrokerConfigs, layers...)
	for i := range entries { // unlike a topic's key, a group's key without a broker synonym lists its own default
		if e := &entries[i]; len(e.Key.Synonyms) == 0 && e.Key.Default != nil {
			e.Synonyms = append(e.Synonyms, config.SynonymEntry{Name: e.Key.Name, Value: e.Key.Default, Source: config.SourceDefault})
		}
	}
	return entries
}

// ofAllBrokers resolves the default of all brokers: only what is set is shown, and as it was set.
func (c *call) ofAllBrokers() []config.Entry {
	var set []config.Entry
	for _, e := range c.ofBroker(config.Layer{Source: config.SourceDynamicDefaultBroker, Values: c.image.Config(kafka.ResourceBroker, "")}) {
		if !e.Default {
			e.Value = e.Synonyms[0].Value
			set = append(set, e)
		}
	}
	return onlySet(set)
}

// ofBroker resolves all keys of brokers, and what the layers set that no package declares: of that no value is shown, which may be
// a secret, unless it is a declared key of one listener or one of its mechanisms.
func (c *call) ofBroker(layers ...config.Layer) []config.Entry {
	table := c.t.o.BrokerConfigs
	entries := append(table.ResolveAll(nil, layers...), table.ResolveUndeclared(func(name string) config.Key {
		if strings.HasPrefix(name, topicpolicy.KeyPrefix) {
			return config.Key{Name: name, Type: config.String, Update: config.ClusterWide}
		}
		k := config.Key{Name: name, Sensitive: true}
		of, ofListener := listener.BaseKey(name)
		if !ofListener {
			return k
		}
		_, ofMechanism, _ := strings.Cut(of, ".")
		for _, base := range []string{of, ofMechanism} {
			if declared, ok := table.Lookup(base); ok {
				k.Type, k.Sensitive, k.Valid = declared.Type, declared.Hidden(), declared.Valid
				k.Synonyms = []config.Synonym{{Name: name}, {Name: base}}
				break
			}
		}
		return k
	}, layers...)...)
	slices.SortFunc(entries, func(a, b config.Entry) int { return strings.Compare(a.Key.Name, b.Key.Name) })
	return entries
}

// onlySet leaves the defaults out of the synonyms: these resources inherit nothing from a broker.
func onlySet(entries []config.Entry) []config.Entry {
	for i := range entries {
		e := &entries[i]
		e.Synonyms = slices.DeleteFunc(e.Synonyms, func(s config.SynonymEntry) bool { return s.Source == config.SourceDefault })
	}
	return entries
}

// brokerLayers are where a broker's settings come from, most specific first.
func (c *call) brokerLayers() []config.Layer {
	return []config.Layer{
		{Source: config.SourceDynamicBroker, Values: c.image.Config(kafka.ResourceBroker, strconv.Itoa(int(c.t.o.NodeID)))},
		{Source: config.SourceDynamicDefaultBroker, Values: c.image.Config(kafka.ResourceBroker, "")},
		{Source: config.SourceStaticBroker, Values: c.t.o.Static},
	}
}

func shownConfig(e config.Entry, kind kafka.ResourceType, request *wire.DescribeConfigsRequest) wire.DescribeConfigsResponseConfigs {
	one := wire.NewDescribeConfigsResponseConfigs()
	one.Name, one.Value, one.ConfigSource = e.Key.Name, e.Value, int8(e.Source)
	one.IsSensitive, one.ConfigType = e.Sensitive, int8(e.Key.Type)
	one.ReadOnly = e.ReadOnly && kind == kafka.ResourceBroker // the others can always be changed
	// Version 0 has no source. Its clients take a value that is not a default for the resource's own.
	one.IsDefault = e.Source == config.SourceDefault || kind == kafka.ResourceTopic && e.Source != config.SourceTopic
	if request.IncludeSynonyms {
		for _, s := range e.Synonyms {
			one.Synonyms = append(one.Synonyms, wire.DescribeConfigsResponseSynonyms{Name: s.Name, Value: s.Value, Source: int8(s.Source)})
		}
	}
	if request.IncludeDocumentation && e.Key.Doc != "" {
		one.Documentation = &e.Key.Doc
	}
	return one
}
