package lines

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// The values of the key codec.
const (
	CodecLine  = "line"
	CodecJSON  = "json"
	CodecPlain = "plain"
)

const addPrefix = "add.field."

var (
	topic = connect.Required[string]("topic", "The topic for the events.", connect.NotEmpty())
	ecs   = connect.Optional("ecs", "v8", "The names of the fields, as Logstash's ecs_compatibility: v8 or disabled.", connect.AnyCase("v8", "disabled"))
	kind  = connect.Optional("type", "", "The value of the type field, for events that have none.", connect.NullDefault())
	tags  = connect.Optional[[]string]("tags", nil, "Tags for each event.")

	maxEvent = connect.Optional("max.event.bytes", 1_000_000,
		"The largest event, as JSON. A larger one comes as several with the tag _event_too_large. The topic's max.message.bytes must be larger.",
		connect.AtLeast(4096), connect.AtMost(64<<20))

	// EventKeys are the keys of every source of events.
	EventKeys = connect.ConfigDef{topic, ecs, kind, tags, maxEvent,
		connect.Family(addPrefix+"*", "A field for each event, as Logstash's add_field: add.field.site, or add.field.[service][name].")}

	// Codec says what the bytes are.
	Codec = connect.Optional("codec", CodecLine,
		"line: each line is a message. json: each line is an event as JSON, or an array of events. plain: as line, but a datagram or the body of a request is one message.",
		connect.AnyCase(CodecLine, CodecJSON, CodecPlain))
	encoding = connect.Optional("charset", "UTF-8",
		"The encoding of the text, such as UTF-16LE, ISO-8859-1, windows-1251, GBK or Shift_JIS. A byte order mark overrides it.",
		connect.AnyCase(charsetNames()...))
	joinTag = connect.Optional("multiline.tag", "multiline", "The tag of an event of several lines. If it is empty, there is none.", needsPattern("multiline.tag"))

	// TextKeys are the keys of a source that reads lines, with [JoinKeys].
	TextKeys = slices.Concat(connect.ConfigDef{Codec, encoding}, JoinKeys, connect.ConfigDef{joinTag})

	joinPattern = connect.Optional("multiline.pattern", "", "A grok expression. A line that matches it belongs to the same event as its neighbour.", connect.NullDefault())
	joinNegate  = connect.Optional("multiline.negate", false, "Whether the lines that do not match are joined instead.", needsPattern("multiline.negate"))
	joinWhat    = connect.Optional("multiline.what", "previous", "The neighbour of such a line: previous or next.", connect.AnyCase("previous", "next"),
		needsPattern("multiline.what"))
	joinDefinitions = connect.Optional("multiline.definitions", "",
		"More names for the expression, as in a file of Logstash's patterns_dir: a name and its expression on each line.",
		connect.NullDefault(), needsPattern("multiline.definitions"))
	joinLines = connect.Optional("multiline.max.lines", 500,
		"The maximum number of lines of an event.", connect.AtLeast(1), needsPattern("multiline.max.lines"))
	joinBytes = connect.Optional("multiline.max.bytes", 10<<20,
		"The maximum total size of these lines in bytes.", connect.AtLeast(1), connect.AtMost(64<<20),
		needsPattern("multiline.max.bytes"))
	joinTimeout = connect.Optional("multiline.timeout.ms", 5*time.Second, "A multiline event ends when no line has arrived for this long.", connect.AtLeast(1),
		needsPattern("multiline.timeout.ms"))

	// JoinKeys say which lines are joined.
	JoinKeys = connect.ConfigDef{joinPattern, joinNegate, joinWhat, joinDefinitions, joinLines, joinBytes, joinTimeout}
)

func needsPattern(key string) connect.Option {
	return connect.RefuseIf(func(c connect.Config) error {
		if !Joins(c) {
			return fmt.Errorf("%s acts only with %s", key, joinPattern.Info().Name)
		}
		return nil
	})
}

// Joins reports whether a configuration joins lines.
func Joins(c connect.Config) bool { return joinPattern.Get(c) != "" }

// CheckJoining validates [JoinKeys]. If the source cannot join lines as it is configured, impossible says why.
func CheckJoining(c connect.Config, impossible string) []connect.KeyError {
	_, err := JoiningOf(c)
	if Joins(c) && impossible != "" {
		err = fmt.Errorf("%s cannot act: %s", joinPattern.Info().Name, impossible)
	}
	if err != nil {
		return []connect.KeyError{{Key: joinPattern.Info().Name, Err: err}}
	}
	return nil
}

// CheckText validates [TextKeys]. See [CheckJoining].
func CheckText(c connect.Config, impossible string) []connect.KeyError {
	if Codec.Get(c) == CodecJSON {
		impossible = "with codec=json each line is an event. Use codec=line, and the filter json in the pipeline"
	}
	return CheckJoining(c, impossible)
}

// CheckEvents validates [EventKeys].
func CheckEvents(c connect.Config) []connect.KeyError {
	_, err := addedFields(c)
	if wrong, is := errors.AsType[connect.KeyError](err); is {
		return []connect.KeyError{wrong}
	}
	return nil
}

// addedFields returns the fields of add.field.*, or nil. Its error is a [connect.KeyError].
func addedFields(c connect.Config) (*field, error) {
	all := c.Under(addPrefix)
	if len(all) == 0 {
		return nil, nil
	}
	root := &field{}
	for i, name := range slices.Sorted(maps.Keys(all)) {
		var err error
		switch {
		case i == maxChildren:
			err = fmt.Errorf("a source adds at most %d fields", maxChildren)
		case strings.Contains(all[name], "%{"):
			err = errors.New("a source does not replace %{…}. Add this field with the filter mutate")
		default:
			err = root.insert(name, &field{kind: added, value: connect.AppendJSONString(nil, all[name])})
		}
		if err != nil {
			return nil, connect.KeyError{Key: addPrefix + name, Err: fmt.Errorf("%s%s: %w", addPrefix, name, err)}
		}
	}
	return root, nil
}

// InFlightBytes is enough for a source of events to write 100 MB/s where a write takes 10 ms.
const InFlightBytes = 1 << 20

const converterKey = "value.converter"

// Plan returns the configuration of the one task of a source of events. Unless the connector names a converter, the task has one that
// writes plain JSON, whatever the worker's is.
func Plan(_ context.Context, c connect.Config, _ int) ([]connect.Config, error) {
	if converter, _ := c.Lookup(converterKey); converter != "" {
		return []connect.Config{c}, nil
	}
	if transforms, _ := c.Lookup("transforms"); strings.TrimSpace(transforms) != "" { // they work on objects
		return []connect.Config{c.With(converterKey, "org.apache.kafka.connect.json.JsonConverter", converterKey+".schemas.enable", "false")}, nil
	}
	return []connect.Config{c.With(converterKey, "org.apache.kafka.connect.storage.StringConverter")}, nil
}

// asText reports whether the converter takes the JSON text of an event, and not an object.
func asText(c connect.Config) bool {
	converter, _ := c.Lookup(converterKey)
	return strings.HasSuffix(strings.TrimSuffix(strings.TrimSpace(converter), "Converter"), "String")
}
