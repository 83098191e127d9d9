package pipeline

import (
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
)

var (
	keyDecorate = connect.Optional("decorate.events", "none",
		"In a sink, basic puts topic, partition, offset, key and timestamp of the record into `[@metadata][kafka]`. extended adds headers.",
		connect.OneOf("none", "basic", "extended"), sinksOnly)
	keyGroup = connect.Optional("decorate.group", "", "With decorate.events, the value of `[@metadata][kafka][consumer_group]`.", sinksOnly)
)

func sinksOnly(k *connect.KeyInfo) { k.SinksOnly = true }

var kafkaMetadata = fieldOf("[@metadata][kafka]")

// decoration is what decorate_events of Logstash's input kafka adds to an event.
type decoration struct {
	group   string
	headers bool
	record  *connect.Record // of the running event
}

// decorationOf returns nil if events get none.
func decorationOf(c connect.Config) *decoration {
	if keyDecorate.Get(c) == "none" {
		return nil
	}
	return &decoration{group: keyGroup.Get(c), headers: keyDecorate.Get(c) == "extended"}
}

// apply overwrites [@metadata][kafka] of the event. It does nothing in a source connector, whose records have no partition and offset yet.
func (d *decoration) apply(result *Result) {
	e, r := &result.event, d.record
	if r.Mark.IsZero() {
		return
	}
	kafka, from, key, timestamp := e.object(), r.Mark.TopicPartition(), null, int64(-1)
	if !r.Key.IsNull() {
		key = textValue(e.concat(strings.ToValidUTF8(view(textOf(r.Key.Value)), "\uFFFD")))
	}
	if !r.Time.IsZero() {
		timestamp = r.Time.UnixMilli()
	}
	kafka.node.put("topic", textValue(from.Topic))
	if d.group != "" {
		kafka.node.put("consumer_group", textValue(d.group))
	}
	kafka.node.put("partition", intValue(int64(from.Partition)))
	kafka.node.put("offset", intValue(r.Mark.Offset()))
	kafka.node.put("key", key)
	kafka.node.put("timestamp", intValue(timestamp))
	if d.headers {
		headers := e.object()
		for _, h := range r.Headers {
			if text := textOf(h.Value.Value); !h.Value.IsNull() && utf8.Valid(text) && utf8.ValidString(h.Key) {
				headers.node.put(h.Key, textValue(e.concat(view(text))))
			}
		}
		if len(headers.node.members) > 0 {
			kafka.node.put("headers", headers)
		}
	}
	e.set(kafkaMetadata, kafka)
}
