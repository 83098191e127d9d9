package broker

import (
	"log/slog"
	"maps"
	"strconv"
	"sync"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Configs finds the effective settings of topics on this broker, over the layers of DescribeConfigs: the topic's
// own, the broker's dynamic ones, the cluster's dynamic defaults, the properties file, the default.
type Configs struct {
	NodeID int32
	Topics *config.Table     // every package's topic keys
	Static map[string]string // the properties file
	Log    *slog.Logger

	mu sync.Mutex
	// The cached settings of a topic without overrides, and the dynamic broker configurations that they were resolved from. On a node with
	// a hundred thousand partitions, nearly every topic has no overrides.
	plain               settings
	made                bool
	dynamic, everywhere map[string]string
}

// settings are those of one topic.
type settings struct {
	log     commitlog.Config
	replica replica.TopicConfig
}

// Layers returns the broker's layers under an image, most specific first.
func (c *Configs) Layers(image *metadata.Image) []config.Layer {
	return []config.Layer{
		{Source: config.SourceDynamicBroker, Values: image.Config(kafka.ResourceBroker, strconv.Itoa(int(c.NodeID)))},
		{Source: config.SourceDynamicDefaultBroker, Values: image.Config(kafka.ResourceBroker, "")},
		{Source: config.SourceStaticBroker, Values: c.Static},
	}
}

// OfTopic returns the effective settings of a topic, or the broker's defaults for "". It has the signature of replica.Options.TopicConfig.
func (c *Configs) OfTopic(image *metadata.Image, topic string) (commitlog.Config, replica.TopicConfig) {
	var own map[string]string
	if topic != "" {
		own = image.Config(kafka.ResourceTopic, topic)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	layers := c.Layers(image)
	if !c.made || !maps.Equal(c.dynamic, layers[0].Values) || !maps.Equal(c.everywhere, layers[1].Values) {
		c.plain = c.resolve("", layers)
		c.made, c.dynamic, c.everywhere = true, layers[0].Values, layers[1].Values
	}
	if len(own) == 0 {
		return c.plain.log, c.plain.replica
	}
	s := c.resolve(topic, append([]config.Layer{{Source: config.SourceTopic, Values: own}}, layers...))
	return s.log, s.replica
}

// resolve parses the settings out of the layers.
func (c *Configs) resolve(topic string, layers []config.Layer) settings {
	get := func(key string) string { return c.value(topic, key, layers) }
	var s settings
	var err error
	if s.log, err = commitlog.ParseConfig(get); err == nil {
		s.replica, err = replica.ParseTopicConfig(get)
	}
	if err != nil {
		panic("broker: the settings of a topic were not checked: " + err.Error())
	}
	return s
}

// keeping are the values that delete nothing, of the keys that say what is deleted.
var keeping = map[string]string{"cleanup.policy": "", "retention.bytes": "-1", "retention.ms": "-1"}

// value returns the effective value of a key. Every value was checked when it was set, but one from another release of Kafka may break our
// rules. An invalid value is skipped and the next layer's applies; if it decides which records are deleted, none are. The same goes for an
// empty retention for all topics, which a client that talks to the controller directly can set.
func (c *Configs) value(topic, key string, layers []config.Layer) string {
	for {
		value, set := c.Topics.Effective(key, layers...)
		if !set {
			return ""
		}
		check := controller.CheckTopicDefault
		if len(layers) > 0 && layers[0].Source == config.SourceTopic {
			if _, own := layers[0].Values[key]; own {
				check = (*config.Key).Check
			}
		}
		k, _ := c.Topics.Lookup(key)
		err := check(k, value)
		if err == nil {
			return value
		}
		// Verdict: harmless.
		c.Log.Error("ignoring an invalid topic setting; correct it with kafka-configs",
			logged.TopicSettingInvalid, "topic", topic, "setting", key, "err", err)
		if kept, deletes := keeping[key]; deletes {
			return kept
		}
		layers = layers[1:]
	}
}
