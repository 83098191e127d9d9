package logstash

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client/shellword"
)

// A feed is what sinks read: the topic of the sources, or the topics of an input kafka.
type feed struct {
	props    map[string]string
	suffix   string // of the names of its sinks
	summary  string
	group    string // Logstash's consumer group
	location string
	servers  string // of Logstash's cluster; "" if the input names none
}

// kafkaInput returns the feed of an input kafka, if it can be moved.
func (c *conversion) kafkaInput(number int) []*feed {
	if c.copy("topics.regex", "topics_pattern"); c.props["topics.regex"] == "" {
		c.props["topics"] = cmp.Or(c.text("topics"), "logstash")
	}
	c.accept("topics")
	c.kafkaClient("consumer.override.")
	c.props["consumer.override.auto.offset.reset"] = cmp.Or(c.text("auto_offset_reset"), "latest")
	c.copy("consumer.override.isolation.level", "isolation_level")
	c.idle("consumer_threads", "The setting tasks.max says how many consumers run.")
	c.idle("enable_auto_commit auto_commit_interval_ms", "An offset is committed when its document is stored.")
	c.idle("session_timeout_ms heartbeat_interval_ms max_poll_records max_poll_interval_ms poll_timeout_ms fetch_min_bytes fetch_max_bytes "+
		"fetch_max_wait_ms max_partition_fetch_bytes partition_assignment_strategy check_crcs exclude_internal_topics client_rack "+
		"group_instance_id auto_create_topics", "The worker's consumer.* apply; consumer.override.* changes them for one connector.")
	c.refuseUnless("key_deserializer_class value_deserializer_class", []string{"org.apache.kafka.common.serialization.StringDeserializer"},
		"Remove it, and set value.converter of the sink to the format of the topic.")
	c.refuse("schema_registry_url", "is not supported. Remove it, and set value.converter of the sink to AvroConverter.")
	c.idle("ecs_compatibility", "That of the pipeline applies.")
	group := cmp.Or(c.text("group_id"), "logstash")
	c.kafkaMetadata(group)
	c.decorate()
	f := &feed{c.props, fmt.Sprintf("-kafka-%d", number), "topic " + cmp.Or(c.props["topics"], c.props["topics.regex"]),
		group, locationOf(c.plugin.Start), c.text("bootstrap_servers")}
	if !c.finish() {
		return nil
	}
	return []*feed{f}
}

// copyOffsets returns the command that gives the group of a sink the offsets of Logstash's group.
func (f *feed) copyOffsets(sink string) string {
	words := []string{"millrace", "group", "reset", "connect-" + sink}
	words = append(words, config.ParseList(f.props["topics"])...)
	words = append(words, "--from-group", f.group, "--execute")
	if f.servers != "" {
		words = append(words, "-b", f.servers)
	}
	for i, word := range words {
		words[i] = shellword.Quote(word)
	}
	return strings.Join(words, " ")
}

// kafkaMetadata converts decorate_events, which fills [@metadata][kafka].
func (c *conversion) kafkaMetadata(group string) {
	c.refuseUnless("decorate_events", []string{"none", "false", "basic", "true", "extended"}, "Write none, basic or extended.")
	switch mode := c.text("decorate_events"); mode {
	case "extended":
		c.props["header.converter"] = "ByteArrayConverter" // the default one would read 007 as a number
		fallthrough
	case "basic", "true":
		c.props["transforms.parse.decorate.events"] = strings.Replace(mode, "true", "basic", 1)
		c.props["transforms.parse.decorate.group"] = group
	}
}

// decorate converts the codec, type, tags and add_field of an input kafka. The last three need a transform before that of the text.
func (c *conversion) decorate() {
	codec, reads := c.codec("plain"), "plain"
	switch codec.plugin.Name {
	case "json", "json_lines":
		reads = "json"
		fallthrough
	case "plain", "line":
		if whole, splits := map[string]string{"json_lines": "json", "line": "plain"}[codec.plugin.Name]; splits {
			codec.addNote(codec.plugin.Start, false, "each record is read as a whole, as with the codec %s, and is not split into lines.", whole)
		}
		codec.refuseUnless("charset", []string{"UTF-8"}, "Records are read as UTF-8.")
		codec.refuse("target", "is not supported. Read plain records, and parse them with a json filter that has the target.")
		codec.idle("ecs_compatibility", "That of the pipeline applies.")
		codec.finish()
	default:
		codec.addNote(codec.plugin.Start, true, "the input kafka takes the codecs plain and json. The setting value.converter reads other formats.")
	}
	var filters []string
	if c.option("type") != nil {
		filters = append(filters, `if ![type] { mutate { replace => { "type" => `+c.written("type")+` } } }`)
	}
	for _, name := range [][2]string{{"add_field", "add_field"}, {"tags", "add_tag"}} {
		if c.option(name[0]) != nil {
			filters = append(filters, "mutate { "+name[1]+" => "+c.written(name[0])+" }")
		}
	}
	switch text := strings.Join(filters, " "); {
	case filters == nil:
		c.props["transforms.parse.codec"] = reads
	case c.count("input") == 1:
		c.props["transforms.parse.codec"] = reads
		c.first += "# What the input kafka does after reading.\nfilter { " + text + " }\n"
	case strings.Contains(text, "@metadata"):
		c.refuse("add_field", "cannot set @metadata in a pipeline with several inputs. Set an ordinary field, and remove it in the last filter.")
	default:
		maps.Copy(c.props, map[string]string{"transforms": "input,parse", "transforms.input.type": "Pipeline", "transforms.input.codec": reads,
			"transforms.input.ecs": c.ecs(), "transforms.input.pipeline": "filter { " + text + " }"})
	}
}

func (m *mover) count(kind string) (n int) {
	for _, f := range m.files {
		n += len(f.Plugins(kind))
	}
	return n
}

// kafkaSecrets are the options of kafka that are removed from the moved text.
const kafkaSecrets = "sasl_jaas_config ssl_truststore_password ssl_keystore_password ssl_key_password"

// kafkaClient converts the options that say how to reach a cluster, for each client that has one of the prefixes.
func (c *conversion) kafkaClient(prefixes ...string) {
	for name := range strings.FieldsSeq("bootstrap_servers security_protocol sasl_mechanism sasl_kerberos_service_name " + kafkaSecrets +
		" ssl_truststore_location ssl_truststore_type ssl_keystore_location ssl_keystore_type ssl_endpoint_identification_algorithm") {
		for _, prefix := range prefixes {
			if c.option(name) != nil {
				c.props[prefix+strings.ReplaceAll(name, "_", ".")] = c.text(name)
			}
		}
	}
	if servers := c.text("bootstrap_servers"); servers != "" {
		c.addNote(c.plugin.Start, false, "the connector uses the cluster at %s. For the worker's own, remove %sbootstrap.servers.",
			servers, strings.Join(prefixes, "bootstrap.servers and "))
	}
	c.refuse("jaas_path kerberos_config", "is not supported. Write the entry of the file in sasl_jaas_config.")
	c.idle("client_id client_dns_lookup connections_max_idle_ms metadata_max_age_ms receive_buffer_bytes send_buffer_bytes "+
		"reconnect_backoff_ms request_timeout_ms retry_backoff_ms", tunedItself)
}

// kafkaOutput lets the sources run the filters and write to the output's topic.
func (c *conversion) kafkaOutput(number int, sources []*connector, feeds []*feed, alone bool) {
	c.accept("topic_id message_key")
	c.kafkaClient("producer.override.", "admin.override.") // the admin client creates the topic, and reads its limit of size
	c.copy("producer.override.compression.type", "compression_type")
	c.idle("acks retries batch_size linger_ms buffer_memory max_request_size metadata_fetch_timeout_ms partitioner workers",
		"The worker's producer.* apply; producer.override.* changes them for one connector.")
	c.refuseUnless("key_serializer value_serializer", []string{"org.apache.kafka.common.serialization.StringSerializer"}, "Records are JSON.")
	c.jsonCodec("plain")
	if slices.ContainsFunc(feeds, func(f *feed) bool { return f.group != "" }) {
		c.addNote(c.plugin.Start, true, "no connector copies from topic to topic through filters. Run the filters in the sinks that read "+
			"the second topic, and let them read the first; or rewrite the pipeline with the package streams.")
	} else if !alone || len(feeds) != 1 {
		c.addNote(c.plugin.Start, true, "a source can parse events and write them to a topic only if that is the one output. "+
			"Give the other outputs a pipeline of their own that reads this topic.")
	}
	if !c.finish() {
		return
	}
	c.each(kafkaSecrets, c.drop)
	for _, s := range sources {
		maps.Copy(s.props, c.props)
		maps.Copy(s.props, c.transform(number))
		s.props["key.converter"] = "StringConverter"
		before, _, _ := strings.Cut(s.summary, " -> ")
		s.summary = fmt.Sprintf("%s, %s -> topic %s", before, c.filterCount(), c.text("topic_id"))
	}
}
