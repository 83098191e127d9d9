package pipeline

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javadate"
)

var (
	keyText = connect.Required[string]("pipeline", "The filter and output blocks, in the language of Logstash.")
	keyName = connect.Optional("pipeline.name", "", "The name of the pipeline in messages and counters, such as web.conf.")
	keyECS  = connect.Optional("ecs", "v8", "Logstash's pipeline.ecs_compatibility: how filters name their fields.",
		connect.OneOf("v8", "v1", "disabled"))

	keyCodec = connect.Optional("codec", "event",
		"With event, a JSON object is the event, a JSON string or any other text its message. With plain, every text is a message. "+
			"json is Logstash's codec: it splits an array of objects, sets `[event][original]`, and tags other text `_jsonparsefailure`.",
		connect.OneOf("event", "plain", "json"))
	keyOutput   = connect.Optional("output", 1, "Which output of the pipeline this connector implements, counted from 1.", connect.AtLeast(1))
	keyFailures = connect.Optional("failures", "tag",
		"With tag, an event continues when a filter fails and tags it. With reject, the record is an error, for the dead-letter queue.",
		connect.OneOf("tag", "reject"))
	keyZone = connect.Optional("timezone", "UTC", "The time zone for timestamps without one. Logstash uses that of its machine.",
		connect.Check(func(name string) error {
			if javadate.Zone(name) == nil {
				return errors.New("write a name such as Europe/Berlin, or an offset such as +01:00")
			}
			return nil
		}))
	keyGeoIP     = connect.Optional("geoip.database", DefaultGeoIPDatabase, "The database of a geoip filter that names none.")
	keyEscapes   = connect.Optional("config.support_escapes", false, `Whether \n, \t, \" and the like are escapes in the strings of the pipeline.`)
	keyDirectory = connect.Optional("directory", "", "The directory that relative paths in the pipeline are resolved from; by default the worker's.")
)

// Transform is the Pipeline transform without a restriction of directories: it may read every file that the process may.
var Transform = In(nil)

// In returns the Pipeline transform for a worker whose setting file.connectors.directories has the value within.
func In(within []string) connect.TransformClass {
	text := connect.Required[string](keyText.Info().Name, keyText.Info().Doc, connect.RefuseIf(func(c connect.Config) error {
		p, err := fromConfig(c, within, false)
		if err == nil {
			p.release()
		} else if errors.Is(err, connect.ErrRetriable) { // other tasks have the memory now
			return nil
		}
		return err
	}))
	return connect.TransformClass{
		Class: "io.millrace.connect.transforms.Pipeline", Aliases: []string{"Pipeline"}, Version: "1.0",
		Doc: "Runs the filters and outputs of a Logstash pipeline.",
		Config: connect.ConfigDef{text, keyName, keyECS, keyCodec, keyOutput, keyFailures, keyZone, keyGeoIP, keyEscapes, keyDirectory,
			keyDecorate, keyGroup},
		New: func(c connect.Config) (connect.Transform, error) {
			p, err := fromConfig(c, within, true)
			if err != nil {
				return nil, err
			}
			t := &transform{Pipeline: p, rejects: keyFailures.Get(c) == "reject", unstored: Origin{Topic: rand.Text()}}
			if t.decoration = decorationOf(c); t.decoration != nil {
				p.body = slices.Insert(p.body, 0, t.decoration.apply)
			}
			return t, nil
		},
	}
}

// fromConfig compiles the pipeline that the settings of the transform describe.
func fromConfig(c connect.Config, within []string, ofTask bool) (*Pipeline, error) {
	tree, err := Parse(keyName.Get(c), keyText.Get(c))
	if err != nil {
		return nil, err
	}
	if inputs := tree.Plugins("input"); inputs != nil {
		const instead = "A transform has no inputs. Remove the input block; millrace connect from-logstash makes sources of it."
		return nil, &Problem{inputs[0].Start, inputs[0].Name, instead, true}
	}
	reads := codecEvent
	if keyCodec.Get(c) == "json" {
		reads = codecJSON
	}
	return Compile(tree, Settings{
		codec:  reads,
		Legacy: keyECS.Get(c) == "disabled", Plain: keyCodec.Get(c) == "plain", Escapes: keyEscapes.Get(c), Zone: javadate.Zone(keyZone.Get(c)),
		Dir: keyDirectory.Get(c), Within: within, GeoIPDatabase: keyGeoIP.Get(c), Output: keyOutput.Get(c), ofTask: ofTask,
	})
}

// transform belongs to one task.
type transform struct {
	*Pipeline
	decoration *decoration // nil: none

	rejects  bool
	unstored Origin // of the last record in a source, which has no offset yet
	index    string // of the last record
	document []byte
	chunk    []byte           // documents share allocations of chunkSize; its length is what earlier records own
	headers  []connect.Header // a buffer for those of the next records
}

const (
	chunkSize    = 32 << 10
	chunkHeaders = 64
)

// sinkHeaders are what the Elasticsearch sink follows with write.headers.
var sinkHeaders = [...]string{"elastic.id", "elastic.action", "elastic.pipeline", "elastic.routing"}

// Apply lets a record without a value pass as it is.
func (t *transform) Apply(record *connect.Record) (keep bool, err error) {
	isSinkHeader := func(h connect.Header) bool { return slices.Contains(sinkHeaders[:], h.Key) }
	if slices.ContainsFunc(record.Headers, isSinkHeader) {
		record.Headers = slices.DeleteFunc(slices.Clone(record.Headers), isSinkHeader)
	}
	if record.Value.IsNull() {
		return true, nil
	}
	text := textOf(record.Value.Value)
	if t.settings.codec == codecJSON {
		if elements := elementsOf(text); elements != nil {
			return t.split(record, elements, eventBytes+bytesPerByte*len(text))
		}
	}
	return t.apply(record, text, t.settings.codec)
}

// split gives a record a part for each element that reaches the output. Their documents may have maxBytes together.
func (t *transform) split(record *connect.Record, elements []json.RawMessage, maxBytes int) (keep bool, err error) {
	var parts []connect.Record
	size := 0
	for i, element := range elements {
		part := *record
		part.Mark = record.Mark.WithPart(i + 1)
		keep, err := t.apply(&part, element, codecElement)
		if err != nil {
			return false, fmt.Errorf("event %d of the record: %w", i+1, err)
		}
		if !keep {
			continue
		}
		if size += len(textOf(part.Value.Value)); size > maxBytes {
			return false, fmt.Errorf("the documents of the record's %d events have more than %d bytes", len(elements), maxBytes)
		}
		parts = append(parts, part)
	}
	record.Parts = parts
	return len(parts) > 0, nil
}

// apply runs the pipeline over one event, and makes the record its document.
func (t *transform) apply(record *connect.Record, text []byte, c codec) (keep bool, err error) {
	arrival := record.Time
	if arrival.IsZero() {
		arrival = time.Now()
	}
	if t.decoration != nil {
		t.decoration.record = record
	}
	defer t.finish()
	r := t.run(text, c, arrival, t.origin(record.Mark))
	switch {
	case r.Err != nil:
		return false, r.Err
	case !r.Routed:
		return false, nil
	case t.rejects && len(r.Failures) > 0:
		return false, errors.New(r.Failures[0].String())
	}
	t.document = r.AppendJSON(t.document[:0], false)
	record.Value = connect.Datum{Value: connect.JSONObject(t.own(t.document))}
	t.route(record, r)
	return true, nil
}

// Close also drops the filters with their dictionaries, since the worker keeps the transform for its counts.
func (t *transform) Close() error {
	t.body, t.result = []statement{func(r *Result) { r.event.raise("the pipeline is closed") }}, Result{}
	for _, s := range t.steps {
		s.filter, s.common = nil, nil
	}
	return t.Pipeline.Close()
}

// finish returns the memory of a large event before the task waits for its next record.
func (t *transform) finish() {
	if t.decoration != nil {
		t.decoration.record = nil
	}
	e := &t.result.event
	if e.large {
		t.document, t.chunk = nil, nil
		e.release()
	}
	e.account.Reset()
}

func textOf(v connect.Value) []byte {
	if encoded, ok := v.Encoded(); ok {
		return encoded
	}
	switch v.Type() {
	case connect.TypeString:
		return bytesOf(v.Str())
	case connect.TypeBytes:
		return v.Bytes()
	}
	return v.AppendJSON(nil)
}

func (t *transform) origin(mark connect.Mark) Origin {
	if mark.IsZero() {
		t.unstored.Offset++
		return t.unstored
	}
	origin := Origin{mark.Origin(), mark.TopicPartition().Partition, mark.Offset()}
	if part := mark.Part(); part > 0 { // otherwise the events of an array would get the same UUID
		origin.Topic += "+" + strconv.Itoa(part)
	}
	return origin
}

// own returns a copy that the record may keep.
func (t *transform) own(b []byte) []byte {
	if len(b) > cap(t.chunk)-len(t.chunk) {
		t.chunk = make([]byte, 0, max(chunkSize, len(b)))
	}
	t.chunk = append(t.chunk, b...)
	return slices.Clip(t.chunk[len(t.chunk)-len(b):])
}

func (t *transform) route(record *connect.Record, r *Result) {
	if r.Index != "" {
		if r.Index != t.index {
			t.index = strings.Clone(r.Index)
		}
		record.Topic = t.index
	}
	if r.Key != "" {
		record.Key = connect.String(view(t.own(bytesOf(r.Key))))
	}
	if r.Action == "" {
		return
	}
	if needed := len(record.Headers) + len(sinkHeaders); needed > cap(t.headers) {
		t.headers = make([]connect.Header, 0, max(needed, chunkHeaders))
	}
	headers := append(t.headers, record.Headers...)
	for i, text := range [...]string{r.ID, r.Action, r.Pipeline, r.Routing} {
		if text != "" {
			headers = append(headers, connect.Header{Key: sinkHeaders[i], Value: connect.String(view(t.own(bytesOf(text))))})
		}
	}
	record.Headers, t.headers = slices.Clip(headers), headers[len(headers):]
}
