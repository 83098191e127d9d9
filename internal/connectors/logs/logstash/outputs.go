package logstash

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/http"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
	"github.com/millrace-io/millrace/internal/connectors/s3"
	"github.com/millrace-io/millrace/internal/java/javaregex"
)

// outputs returns one sink for each combination of a Logstash output and a feed (a set of topics to read).
func (m *mover) outputs(sources []*connector, feeds []*feed) (sinks []*connector) {
	stored := 0
	for _, f := range m.files {
		stored += len(slices.DeleteFunc(f.Plugins("output"), storesNothing))
	}
	number := 0
	for _, f := range m.files {
		for i, plugin := range f.Plugins("output") {
			number++
			c, settings := m.convert(f, plugin), m.settingsOf(f)
			settings.Output = i + 1
			*c.failed = m.report(pipeline.Check(f.only("output"), settings))
			if plugin.Name == "kafka" {
				c.kafkaOutput(number, sources, feeds, stored == 1)
			} else if target := c.output(); target != "" {
				for _, from := range feeds {
					sinks = append(sinks, c.sink(number, from, target, len(feeds) > 1, stored == 1))
				}
			}
		}
	}
	return sinks
}

func storesNothing(output *pipeline.Plugin) bool {
	return output.Name == "stdout" || output.Name == "null"
}

// output converts the options of an output, and returns where it writes. It returns "" if there is no sink for it.
func (c *conversion) output() string {
	switch c.plugin.Name {
	case "elasticsearch", "opensearch":
		return c.elasticsearch()
	case "http":
		return c.http()
	case "s3":
		return c.s3()
	case "stdout":
		c.addNote(c.plugin.Start, false, "gives no connector. `millrace connect try %s` prints events.", c.textName)
	case "null":
	case "file":
		c.addNote(c.plugin.Start, true, "No sink writes events to files as JSON. The topic keeps the lines, and the output s3 archives events.")
	case "pipeline", "logstash":
		c.addNote(c.plugin.Start, true, "Pipelines cannot send to each other. Copy the filters and outputs of the other pipeline into this one.")
	default:
		c.addNote(c.plugin.Start, true, "Millrace has no such output. There are elasticsearch, opensearch, kafka, http and s3.")
	}
	return ""
}

// sinkOf returns the settings that all sink connectors for logs have in common.
func sinkOf(name string) map[string]string {
	return map[string]string{"name": name, "tasks.max": "4", "key.converter": "ByteArrayConverter", "value.converter": "StringConverter",
		"topics.identity":  "id", // each machine may have a cluster of its own, with the same names and offsets
		"errors.tolerance": "all", "errors.deadletterqueue.context.headers.enable": "true",
		"errors.deadletterqueue.topic.name": strings.TrimSuffix(strings.TrimSuffix(name, "-out-1"), "-out") + "-refused"}
}

func (c *conversion) sink(number int, from *feed, target string, severalFeeds, alone bool) *connector {
	name := fmt.Sprintf("%s-out-%d", c.name, number)
	if severalFeeds {
		name += from.suffix
	}
	props := sinkOf(name)
	for _, more := range []map[string]string{c.props, c.transform(number), from.props} {
		maps.Copy(props, more)
	}
	if expr, err := javaregex.Parse(props["topics.regex"]); err == nil && props["topics.regex"] != "" {
		if loops, _ := expr.Match(props["errors.deadletterqueue.topic.name"]); loops {
			props["topics.regex"] = "(?!.*-refused$)(?:" + expr.String() + ")"
			c.note(from.location, false, "kafka: topics_pattern matches the dead-letter queue, so topics that end in -refused are left out.")
		}
	}
	if from.group != "" && alone {
		props["consumer.override.group.id"] = from.group
		c.note(from.location, false, "kafka: the sink continues the group %s. Stop Logstash before you create it.", from.group)
	} else if from.group != "" {
		otherwise := "it begins at the earliest offsets"
		if props["consumer.override.auto.offset.reset"] != "earliest" {
			props["predecessor.group.id"] = from.group
			otherwise = "it does not start"
		}
		c.note(from.location, false, "kafka: each output has a group of its own. Unless you give it the offsets of the group %s, %s.",
			from.group, otherwise)
		c.Commands = append(c.Commands, from.copyOffsets(name))
	}
	return &connector{props, fmt.Sprintf("%s, %s -> %s", from.summary, c.filterCount(), target)}
}

func (m *mover) filterCount() string {
	if n := m.count("filter"); n != 1 {
		return fmt.Sprintf("%d filters", n)
	}
	return "1 filter"
}

// drop removes an option from the moved text, because it is now a setting of the connector.
func (c *conversion) drop(o pipeline.Option) { c.file.remove(o.Span) }

// proxy converts the option proxy, a URL.
func (c *conversion) proxy(host, port, user, password string) {
	if l := c.option("proxy"); l == nil || l.Kind != pipeline.Hash && l.Text == "" {
		return
	}
	u, err := url.Parse(c.text("proxy"))
	if err != nil || u.Scheme != "http" {
		c.refuse("proxy", "must be a URL such as http://proxy:3128.")
		return
	}
	secret, _ := u.User.Password()
	c.set(host, u.Hostname())
	c.set(port, cmp.Or(u.Port(), "80"))
	c.set(user, u.User.Username())
	c.set(password, secret)
}

// jsonCodec reports a codec that writes events in another form than JSON.
func (c *conversion) jsonCodec(fallback string) {
	codec := c.codec(fallback)
	if codec.option("format") != nil {
		codec.refuse("format", "is not supported. Events are written as JSON.")
	} else if name := codec.plugin.Name; name != "json" && name != "json_lines" {
		c.addNote(c.plugin.Start, false, "events are written as JSON, not with the codec %s.", name)
	}
}

func (c *conversion) http() string {
	c.require("url")
	if c.copy("http.api.url", "url"); strings.Contains(c.text("url"), "%{") {
		c.refuse("url", "cannot have %%{…}. In the setting http.api.url, ${name} is a field of the event.")
	}
	c.set("request.method", strings.ToUpper(c.text("http_method")))
	if overwrites(c.text("http_method")) {
		c.props["behavior.on.unordered.ids"] = "fail"
	}
	c.props["request.body.format"], c.props["batch.json.as.array"] = "json", "false"
	c.refuseUnless("format", []string{"json", "json_batch"}, "Events are sent as JSON.")
	if c.text("format") == "json_batch" {
		c.props["batch.max.size"], c.props["batch.json.as.array"] = "125", "true"
	}
	var headers []string
	for _, pair := range c.option("headers").Entries() {
		if headers = append(headers, pair.Name+":"+pair.Value.Text); strings.Contains(pair.Value.Text, "%{") || strings.Contains(pair.Value.Text, "|") {
			c.refuse("headers", "cannot have %%{…} or |.")
		}
	}
	if kind := c.text("content_type"); kind != "" {
		headers = append(headers, "Content-Type:"+kind)
	}
	c.set("headers", strings.Join(headers, "|"))
	if c.copy("connection.user", "user"); c.option("password") != nil {
		c.props["auth.type"], c.props["connection.password"] = "BASIC", c.text("password")
	}
	c.copyMillis("http.request.timeout.ms", "request_timeout", 1)
	c.copyMillis("http.connect.timeout.ms", "connect_timeout", 1)
	c.copy("retry.on.status.codes", "retryable_codes")
	c.copyPaths("https.ssl.truststore.location", "ssl_certificate_authorities cacert")
	c.proxy("http.proxy.host", "http.proxy.port", "http.proxy.user", "http.proxy.password")
	c.refuse("mapping message", "is not supported. Shape the event with mutate and prune.")
	c.idle("automatic_retries retry_failed retry_non_idempotent pool_max pool_max_per_route socket_timeout keepalive workers http_compression codec", tunedItself)
	c.each("url user password headers proxy", c.drop)
	if !c.check(http.Sink.Class, http.Sink.Config) {
		return ""
	}
	u, _ := url.Parse(c.props["http.api.url"])
	return "HTTP " + cmp.Or(u, &url.URL{}).Host
}

func (c *conversion) s3() string {
	c.require("bucket")
	c.props["s3.region"], c.props["flush.size"] = cmp.Or(c.text("region"), "us-east-1"), "1000000"
	c.props["flush.bytes"], c.props["rotate.schedule.interval.ms"] = cmp.Or(c.text("size_file"), "5242880"), "900000"
	c.copyMillis("rotate.schedule.interval.ms", "time_file", 60)
	for key, name := range map[string]string{"s3.bucket.name": "bucket", "store.url": "endpoint", "s3.acl.canned": "canned_acl",
		"aws.access.key.id": "access_key_id", "aws.secret.access.key": "secret_access_key", "s3.compression.type": "encoding"} {
		c.copy(key, name)
	}
	if c.set("topics.dir", strings.Trim(c.text("prefix"), "/")); strings.Contains(c.text("prefix"), "%{") {
		c.refuse("prefix", "cannot have %%{…}. The setting partitioner.class makes directories of times and fields.")
	}
	c.jsonCodec("line")
	c.idle("temporary_directory restore upload_queue_size upload_workers_count validate_credentials_on_root_bucket rotation_strategy additional_settings", tunedItself)
	c.addNote(c.plugin.Start, false, "files are named by topic, partition and offset.")
	c.each("access_key_id secret_access_key", c.drop)
	if !c.check(s3.Sink.Class, s3.Sink.Config) {
		return ""
	}
	return "S3 bucket " + c.props["s3.bucket.name"]
}
