package logstash

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/transform"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
	"github.com/millrace-io/millrace/internal/java/javadate"
)

// A Trial runs lines through a pipeline, or through the transforms of a connector, without a cluster.
type Trial struct {
	// Run processes one line. Line numbers start at 1.
	Run      func(line []byte, number int64, arrival time.Time) Outcome
	Close    func() error
	Warnings []string
}

// Outcome is what became of one line.
type Outcome struct {
	Document []byte            // JSON; nil if there is none
	Err      error             // why a connector would send the record to its dead-letter queue
	Failures []string          // of the filters that tagged the event
	Index    string            // where the document goes, if a transform says so
	Headers  map[string]string // such as elastic.id
	Unrouted bool              // there is no document, because the event does not reach the connector's output

	Parts []Outcome // of the events of a JSON array; if there are any, the fields above are empty
}

// TryText prepares a trial of the filters in a file of Logstash's language. Its inputs and outputs are skipped, and its documents have
// @metadata. Of the options, ECS, Escapes, Zone, GeoIP and Variable apply. plain makes each line a message, also one with JSON.
func TryText(path string, plain bool, o Options) (*Trial, error) {
	f, err := readFile(path, filepath.Base(path), o.Escapes)
	if err != nil {
		return nil, err
	}
	f.Tree = f.only("filter")
	if o.Variable == nil {
		o.Variable = os.LookupEnv
	}
	if err := f.substitute(o.Variable); err != nil {
		return nil, err
	}
	f.locateAll()
	s := pipeline.Settings{Legacy: o.ECS == "disabled", Plain: plain, Escapes: o.Escapes, GeoIPDatabase: o.GeoIP, Zone: javadate.Zone(cmp.Or(o.Zone, "UTC"))}
	p, err := pipeline.Compile(f.Tree, s)
	if err != nil {
		return nil, err
	}
	t := &Trial{Close: p.Close}
	for _, problem := range pipeline.Check(f.Tree, s) {
		t.Warnings = append(t.Warnings, problem.Error())
	}
	var document []byte
	t.Run = func(line []byte, number int64, arrival time.Time) (out Outcome) {
		r := p.Run(line, arrival, pipeline.Origin{Offset: number - 1})
		if out.Err = r.Err; !r.Dropped && r.Err == nil {
			document = r.AppendJSON(document[:0], true)
			out.Document = document
		}
		for _, failure := range r.Failures {
			out.Failures = append(out.Failures, failure.String())
		}
		return out
	}
	return t, nil
}

// CheckZone returns an error for a name that is no time zone.
func CheckZone(name string) error {
	if name != "" && javadate.Zone(name) == nil {
		return fmt.Errorf("%q is no time zone: write a name such as Europe/Berlin, or an offset such as +01:00", name)
	}
	return nil
}

// TryConnector prepares a trial of a connector's transforms, which run as in a worker. Each line is the value of a record, as a string.
func TryConnector(props map[string]string) (*Trial, error) {
	classes := []any{pipeline.Transform}
	for _, t := range transform.Transforms {
		classes = append(classes, t)
	}
	for _, p := range transform.Predicates {
		classes = append(classes, p)
	}
	for _, c := range convert.All {
		classes = append(classes, c)
	}
	set, err := plugin.NewSet(classes...)
	if err != nil {
		return nil, err
	}
	values, _, err := set.MakeConverter("value.converter", connect.ForValue, props, map[string]string{"value.converter": "StringConverter"})
	if err != nil {
		return nil, err
	}
	if c, can := values.(interface{ ReadLogs() }); can {
		c.ReadLogs()
	}
	steps, err := set.MakeChain(props)
	if err != nil {
		return nil, err
	}
	if len(steps) == 0 {
		return nil, fmt.Errorf("the connector %s has no transforms to try; after the file of a source, name that of its sink", props["name"])
	}
	topic, _, _ := strings.Cut(cmp.Or(props["topics"], props["topic"], "topic"), ",")
	c := &chain{values: values, steps: steps, from: connect.TopicPartition{Topic: topic}, failed: map[string]int64{}}
	return &Trial{Run: c.run, Close: func() error { return plugin.CloseChain(steps) }}, nil
}

type chain struct {
	values connect.Converter
	steps  []plugin.Step
	from   connect.TopicPartition
	failed map[string]int64 // the counts of failures so far
}

func (c *chain) run(line []byte, number int64, arrival time.Time) (out Outcome) {
	r := connect.Record{Topic: c.from.Topic, Time: arrival, Mark: connect.NewMark(&c.from, number-1)}
	if r.Value, out.Err = c.values.Decode(r.Topic, new([]connect.RawHeader), line); out.Err != nil {
		return out
	}
	return c.apply(c.steps, r)
}

// apply runs a record through some steps, and the parts of a split record through the remaining ones.
func (c *chain) apply(steps []plugin.Step, r connect.Record) (out Outcome) {
	for i, step := range steps {
		if step.If != nil && step.If(&r) == step.Negate {
			continue
		}
		dropped, counts := droppedBy(step)
		keep, err := step.Apply.Apply(&r)
		if out.Failures = append(out.Failures, c.newFailures(step)...); err != nil || !keep {
			after, _ := droppedBy(step)
			out.Err, out.Unrouted = err, err == nil && counts && after == dropped
			return out
		}
		if len(r.Parts) > 0 {
			return c.applyToParts(steps[i+1:], r.Parts, out.Failures)
		}
	}
	if text, ok := r.Value.Encoded(); ok {
		out.Document = text
	} else if out.Document, out.Err = asJSON(r.Value); out.Err != nil {
		return out
	}
	out.Index, out.Headers = r.Topic, map[string]string{}
	for _, h := range r.Headers {
		out.Headers[h.Key] = h.Value.Text()
	}
	return out
}

// applyToParts gives the failures so far to the first part, because the counts of a transform do not say which part has failed.
func (c *chain) applyToParts(steps []plugin.Step, parts []connect.Record, failures []string) (out Outcome) {
	for _, part := range parts {
		o := c.apply(steps, part)
		if o.Err != nil {
			return o
		}
		out.Parts = append(out.Parts, o)
	}
	out.Parts[0].Failures = append(failures, out.Parts[0].Failures...)
	return out
}

// droppedBy returns how many events the filter drop of a pipeline has dropped, and whether the step is a pipeline.
func droppedBy(step plugin.Step) (n int64, ok bool) {
	if counter, is := step.Apply.(connect.Counter); is {
		n, ok = counter.Counts()["dropped"]
	}
	return n, ok
}

func asJSON(d connect.Datum) ([]byte, error) {
	c, err := convert.JSON.Config.Parse(map[string]string{"schemas.enable": "false"})
	if err != nil {
		return nil, err
	}
	converter, err := convert.JSON.New(c, connect.ForValue)
	if err != nil {
		return nil, err
	}
	text, err := converter.Encode([]byte{}, "", nil, d)
	if text == nil && err == nil {
		text = []byte("null")
	}
	return text, err
}

// newFailures returns the counts "X failed" of a transform that have grown.
func (c *chain) newFailures(step plugin.Step) (names []string) {
	counter, ok := step.Apply.(connect.Counter)
	if !ok {
		return nil
	}
	counts := counter.Counts()
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if key := step.Name + " " + name; strings.HasSuffix(name, " failed") && counts[name] > c.failed[key] {
			names, c.failed[key] = append(names, name), counts[name]
		}
	}
	return names
}
