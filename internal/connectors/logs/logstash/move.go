package logstash

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
)

// Options say how pipelines are moved.
type Options struct {
	Name     string                           // of the topic, the connectors and the files; by default that of the file
	ECS      string                           // v8 or disabled; by default what logstash.yml says, or what the pipeline's fields suggest
	Escapes  bool                             // config.support_escapes, if logstash.yml does not set it
	Zone     string                           // of times that name none; "" is UTC
	GeoIP    string                           // the database of geoip filters that name none
	Sincedb  []string                         // Logstash's positions in files, as absolute paths
	Variable func(name string) (string, bool) // the value of ${NAME}; nil: os.LookupEnv

	ZoneWarning string // of [GuessZone]; it becomes a note if the pipeline uses Zone
}

// Moved is the result of converting some pipelines to connectors.
type Moved struct {
	Files []File
	Notes []Note
	// Commands give sinks the offsets of Logstash. They are for a shell, after Logstash has stopped and before the sinks are created.
	Commands []string
}

// File is a file to write: the text of a pipeline, or the configuration of a connector.
type File struct {
	Name, Summary string
	Content       []byte
	Connector     map[string]string // nil for the text of a pipeline
}

// Note says that a part of a pipeline was not moved, or acts differently.
type Note struct {
	Location string // such as 20-filter.conf:14; "" for the whole pipeline
	Text     string
	NotMoved bool
}

// Move makes connectors of the pipeline in a file, a directory or a pattern of files, or of all pipelines in a pipelines.yml.
// An input or an output with a part that cannot be moved gives no connector. A filter that cannot run stays in the text.
func Move(path string, o Options) (*Moved, error) {
	if o.Variable == nil {
		o.Variable = os.LookupEnv
	}
	sources, err := readSources(path, o)
	if err != nil {
		return nil, err
	}
	moved := &Moved{}
	for _, s := range sources {
		m := &mover{source: s, Options: o, Moved: moved, textName: s.name + ".conf"}
		m.move()
	}
	return moved, nil
}

// A mover moves one pipeline.
type mover struct {
	*source
	Options
	*Moved
	textName string // of the file with the filters and outputs
	legacy   bool   // ecs_compatibility is disabled
	first    string // filters that do what inputs of Logstash do beyond reading
}

func (m *mover) move() {
	if slices.ContainsFunc(m.files, func(f *file) bool { return sameFile(f.path, m.textName) }) {
		m.textName = m.name + "-moved.conf"
	}
	for _, f := range m.files {
		f.locateAll()
	}
	m.chooseECS()
	sources, feeds := m.inputs()
	m.filters()
	sinks := m.outputs(sources, feeds)
	text := m.text()
	if len(text) > pipeline.MaxText {
		m.note("", true, "%s has %d bytes, and a connector takes %d. Split the pipeline.", m.textName, len(text), pipeline.MaxText)
	}
	m.Files = append(m.Files, File{Name: m.textName, Summary: "the filters and outputs", Content: []byte(text)})
	for _, c := range slices.Concat(sources, sinks) {
		m.Files = append(m.Files, File{c.props["name"] + ".json", c.summary, indented(c.props), c.props})
	}
}

func sameFile(one, other string) bool {
	a, errA := os.Stat(one)
	b, errB := os.Stat(other)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// text joins the files, without their inputs.
func (m *mover) text() string {
	parts := []string{m.first}
	for _, f := range m.files {
		for _, section := range f.only("input").Sections {
			f.remove(section.Span)
		}
		if text := strings.TrimSpace(f.edited()); len(m.files) > 1 && len(f.only("filter", "output").Sections) > 0 {
			parts = append(parts, fmt.Sprintf("# From %q\n%s\n", f.Sections[0].Start.File, text))
		} else if len(m.files) == 1 {
			parts = append(parts, text+"\n")
		}
	}
	return strings.TrimLeft(strings.Join(parts, "\n"), "\n")
}

func (m *mover) note(location string, notMoved bool, format string, args ...any) {
	if n := (Note{location, fmt.Sprintf(format, args...), notMoved}); !slices.Contains(m.Notes, n) {
		m.Notes = append(m.Notes, n)
	}
}

func locationOf(p pipeline.Position) string { return fmt.Sprintf("%s:%d", p.File, p.Line) }

func (m *mover) report(problems []pipeline.Problem) (refused bool) {
	for _, p := range problems {
		m.note(locationOf(p.Position), p.Refused, "%s", strings.TrimPrefix(p.Plugin+": "+p.Message, ": "))
		refused = refused || p.Refused
	}
	return refused
}

func (m *mover) settingsOf(f *file) pipeline.Settings {
	return pipeline.Settings{Legacy: m.legacy, Escapes: f.escapes, GeoIPDatabase: m.GeoIP}
}

func (m *mover) ecs() string {
	if m.legacy {
		return "disabled"
	}
	return "v8"
}

// transform returns the settings of the transform that runs the text up to one of its outputs.
func (m *mover) transform(output int) map[string]string {
	const prefix = "transforms.parse."
	props := map[string]string{"transforms": "parse", prefix + "type": "Pipeline", prefix + "pipeline": "@" + m.textName, prefix + "ecs": m.ecs()}
	if output > 1 {
		props[prefix+"output"] = fmt.Sprint(output)
	}
	if m.files[0].escapes {
		props[prefix+"config.support_escapes"] = "true"
	}
	if m.Zone != "" {
		props[prefix+"timezone"] = m.Zone
	}
	if m.GeoIP != "" {
		props[prefix+"geoip.database"] = m.GeoIP
	}
	return props
}

// indented writes a configuration as JSON, with its name and its class first.
func indented(props map[string]string) []byte {
	rank := func(key string) int { return slices.Index([]string{"connector.class", "name"}, key) }
	keys := slices.SortedFunc(maps.Keys(props), func(a, b string) int { return cmp.Or(rank(b)-rank(a), cmp.Compare(a, b)) })
	quoted := func(text string) string {
		var out bytes.Buffer
		encoder := json.NewEncoder(&out)
		encoder.SetEscapeHTML(false)
		encoder.Encode(text)
		return strings.TrimSpace(out.String())
	}
	for i, key := range keys {
		keys[i] = "  " + quoted(key) + ": " + quoted(props[key])
	}
	return []byte("{\n" + strings.Join(keys, ",\n") + "\n}\n")
}
