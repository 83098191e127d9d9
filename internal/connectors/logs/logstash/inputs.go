package logstash

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/logs/logfile"
	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
)

// inputField tells the events of one input from the others in the topic.
const inputField = "[@metadata][moved_input]"

// An input is the conversion of an input to a source.
type input struct {
	*conversion
	name    string
	filters []string // what Logstash's input does to each event after reading it
}

// inputs returns the sources of the pipeline, and what its sinks read.
func (m *mover) inputs() (sources []*connector, feeds []*feed) {
	number, own := 0, false
	for _, f := range m.files {
		for _, plugin := range f.Plugins("input") {
			number++
			c := m.convert(f, plugin)
			if plugin.Name == "kafka" {
				feeds = append(feeds, c.kafkaInput(number)...)
				continue
			}
			in := &input{conversion: c, name: fmt.Sprintf("%s-in-%d", m.name, number)}
			sources, own = append(sources, in.sources()...), true
		}
	}
	if own || number == 0 {
		m.keepOrder(sources)
		feeds = slices.Insert(feeds, 0, &feed{props: map[string]string{"topics": m.name}, summary: "topic " + m.name})
	}
	return sources, feeds
}

func (in *input) sources() (all []*connector) {
	maps.Copy(in.props, sourceOf(in.name, in.source.name))
	var summary string
	switch in.plugin.Name {
	case "file":
		summary = in.logfile()
	case "beats", "elastic_agent":
		summary = in.beats()
	case "tcp", "udp", "http", "syslog":
		summary = in.listen()
	case "stdin":
		in.addNote(in.plugin.Start, false, "gives no connector. Pipe the lines into `millrace produce %s`.", in.source.name)
		in.refuse("type tags add_field", "needs a source. Set the field with a mutate filter, or read a file.")
		codec := in.codec("line").plugin
		if !slices.Contains([]string{"line", "plain", "json", "json_lines"}, codec.Name) || codec.Options != nil {
			in.refuse("codec", "needs a source. Read the lines with an input file or tcp.")
		}
	default:
		in.addNote(in.plugin.Start, true, "%s", whyNoInput(in.plugin.Name))
	}
	if summary == "" {
		return nil
	}
	if in.filters != nil {
		in.props["add.field."+inputField] = in.name
		in.first += fmt.Sprintf("# What the input %s does after reading.\nfilter {\n  if %s == %q {\n    %s\n  }\n}\n",
			in.plugin.Name, inputField, in.name, strings.Join(in.filters, "\n    "))
	}
	summary += " -> topic " + in.source.name
	if in.plugin.Name != "syslog" {
		return []*connector{{in.props, summary}}
	}
	for _, protocol := range []string{"tcp", "udp"} {
		props := maps.Clone(in.props)
		props["name"], props["protocol"] = in.name+"-"+protocol, protocol
		all = append(all, &connector{props, protocol + " " + summary})
	}
	return all
}

// sourceOf returns the settings that every source of logs has.
func sourceOf(name, topic string) map[string]string {
	return map[string]string{"name": name, "topic": topic, partitionsKey: "4", "topic.creation.default.replication.factor": "-1"}
}

func whyNoInput(name string) string {
	switch name {
	case "redis", "rabbitmq", "sqs", "jms", "stomp", "zeromq", "kinesis", "azure_event_hubs", "google_pubsub":
		return "Millrace has no such source. Let the sender write to the topic with Kafka's protocol, at port 9092."
	case "jdbc":
		return "For PostgreSQL and MySQL, let JdbcSourceConnector write to the topic. Millrace has no drivers for other databases."
	case "pipeline", "logstash":
		return "Pipelines cannot send to each other. Copy these filters and outputs into the pipeline that sends."
	case "lumberjack":
		return "Millrace reads version 2 of the protocol only. Send with Filebeat to an input beats."
	}
	return "Millrace has no such input. There are file, beats, tcp, udp, http, syslog and kafka."
}

// common converts the options that all inputs have.
func (in *input) common() {
	in.props["ecs"] = strings.Replace(cmp.Or(in.text("ecs_compatibility"), in.ecs()), "v1", "v8", 1)
	in.copy("type", "type")
	if strings.Contains(in.text("tags"), "%{") {
		in.filters = append(in.filters, "mutate { add_tag => "+in.written("tags")+" }")
	} else {
		in.copyList("tags", "tags", in.texts("tags"))
	}
	fields := in.option("add_field").Entries()
	if slices.ContainsFunc(fields, func(o pipeline.Option) bool {
		return o.Value.Kind == pipeline.Array || o.Value.Kind == pipeline.Hash || strings.Contains(o.Name+o.Value.Text, "%{")
	}) {
		in.filters = append(in.filters, "mutate { add_field => "+in.written("add_field")+" }")
		return
	}
	for _, o := range fields {
		in.props["add.field."+o.Name] = in.file.unescape(o.Value.Text)
	}
}

// written returns the value of an option in the language, with its variables replaced.
func (c *conversion) written(name string) string {
	var write func(l pipeline.Literal) string
	write = func(l pipeline.Literal) string {
		var parts []string
		for _, item := range l.Items {
			parts = append(parts, write(item))
		}
		for _, pair := range l.Pairs {
			parts = append(parts, write(pipeline.Literal{Text: pair.Name})+" => "+write(pair.Value))
		}
		switch l.Kind {
		case pipeline.Array:
			return "[" + strings.Join(parts, ", ") + "]"
		case pipeline.Hash:
			return "{ " + strings.Join(parts, " ") + " }"
		}
		quoted, ok := pipeline.Quote(l.Text)
		if !ok {
			c.refuse(name, "has a text that a pipeline cannot write: it has both kinds of quotes, or ends in a backslash.")
		}
		return quoted
	}
	return write(*c.option(name))
}

// textCodec converts the codec of an input that reads text. whole says that the codec plain takes a datagram or a body as one event.
func (in *input) textCodec(fallback string, whole bool) {
	codec := in.codec(fallback)
	codec.copy("charset", "charset")
	codec.idle("ecs_compatibility", "That of the input applies.")
	switch codec.plugin.Name {
	case "plain", "line":
		codec.idle("format", "It applies to outputs.")
		if whole && codec.plugin.Name == "plain" {
			in.props["codec"] = "plain"
		}
	case "json", "json_lines":
		codec.refuse("target", "is not supported. Read plain lines, and parse them with a json filter that has the target.")
		codec.idle("decode_size_limit_bytes", "The setting max.event.bytes is the limit.")
		in.props["codec"] = "json"
	case "multiline":
		if name := in.plugin.Name; name != "file" && name != "tcp" {
			codec.addNote(codec.plugin.Start, true, "lines are joined in the inputs file and tcp only.")
		}
		codec.multiline()
	default:
		codec.addNote(codec.plugin.Start, true, "Millrace has no such codec. There are plain, line, json, json_lines and multiline.")
		return
	}
	codec.refuseUnless("delimiter", []string{"\n", `\n`}, "Lines end with a line feed.")
	codec.finish()
}

func (c *conversion) multiline() {
	c.require("pattern")
	c.copy("multiline.pattern", "pattern")
	c.copy("multiline.negate", "negate")
	c.copy("multiline.what", "what")
	c.copy("multiline.max.lines", "max_lines")
	c.copyMillis("multiline.timeout.ms", "auto_flush_interval", 1)
	if c.option("multiline_tag") != nil {
		c.props["multiline.tag"] = c.text("multiline_tag")
	}
	if text := c.text("max_bytes"); text != "" {
		c.props["multiline.max.bytes"] = bytesOf(text)
	}
	c.accept("patterns_dir")
	definitions, _ := c.file.patternFiles(c.plugin)
	for _, name := range (pattern.Library{Definitions: definitions}).Uses(c.text("pattern")) {
		if expr, own := definitions[name]; own {
			c.props["multiline.definitions"] += name + " " + expr + "\n"
		}
	}
}

// bytesOf returns the number for a size such as "10 MiB" or "500kb", and any other text as it is.
func bytesOf(size string) string {
	text := strings.TrimSuffix(strings.ToLower(size), "b")
	number := strings.TrimRight(text, "kmgi")
	unit, ok := map[string]float64{"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30}[text[len(number):]]
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil || !ok {
		return size
	}
	return strconv.FormatFloat(n*unit, 'f', 0, 64)
}

func (in *input) logfile() string {
	in.require("path")
	for key, name := range map[string]string{"paths": "path", "exclude": "exclude"} {
		var patterns []string
		for _, pattern := range in.texts(name) {
			patterns = append(patterns, alternatives(pattern)...)
		}
		in.copyList(key, name, patterns)
	}
	in.props["start"] = cmp.Or(in.text("start_position"), "end")
	if in.text("mode") == "read" {
		in.props["start"] = "beginning"
		in.refuseUnless("file_completed_action", []string{"log"}, "The source never deletes a file.")
		in.props["last.line.timeout.ms"] = "10000"
		in.addNote(in.plugin.Start, false, "mode => read: files are followed like any other. None is deleted or unpacked, "+
			"and a last line without a line feed comes when its file has not changed for 10 s.")
	}
	in.idle("file_completed_action file_completed_log_path exit_after_read check_archive_validity", "Files are followed, and never completed.")
	in.copyMillis("ignore.older.ms", "ignore_older", 1)
	in.refuseUnless("delimiter", []string{"\n", `\n`, `\r\n`}, "Lines end with a line feed.")
	in.idle("close_older discover_interval stat_interval max_open_files file_chunk_count file_chunk_size file_sort_by file_sort_direction", tunedItself)
	in.idle("sincedb_clean_after sincedb_write_interval", "The worker stores the positions.")
	in.set("sincedb.path", strings.Join(in.Sincedb, ","))
	switch kept := strings.ToLower(in.text("sincedb_path")); {
	case kept == "/dev/null" || kept == "nul":
		in.idle("sincedb_path", "The worker stores the positions, so a restart does not read the files again.")
	case in.Sincedb == nil:
		in.addNote(in.plugin.Start, false, "files are read from their %s. --sincedb FILE continues where Logstash stopped.", in.props["start"])
	}
	in.textCodec("plain", false)
	if in.common(); !in.check(logfile.Source.Class, logfile.Source.Config) {
		return ""
	}
	return "files " + in.props["paths"]
}
