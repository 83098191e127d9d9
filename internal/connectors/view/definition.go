package view

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// The values of connector.class. A stored view has its own, so that a worker without stored views refuses it, and does not rerun its query.
const (
	Class       = "io.millrace.connect.view.MaterializedViewConnector"
	StoredClass = "io.millrace.connect.view.StoredViewConnector"
)

// The formats of a view's records.
const (
	JSON = "json" // with a schema in each record
	Avro = "avro"
)

// DefaultEvery is the interval of a view that names none.
const DefaultEvery = time.Minute

// IncrementalEvery is the interval that suits a view which does not rerun its query.
const IncrementalEvery = 250 * time.Millisecond

// RegistryKey is the setting with the address of the schema registry.
const RegistryKey = "schema.registry.url"

var (
	keyQuery = connect.Required[string]("query",
		"The select whose result the view keeps. It reads each topic as stream(…), table(…) or captured(…).",
		connect.NotEmpty())
	keyColumns = connect.Required[string]("columns", "The name and the type of each column of the query, as in: region text, total numeric(18,2).",
		connect.NotEmpty())
	keyKey   = connect.Required[[]string]("pk.fields", "The columns that identify a row. They form the key of its record.", connect.NotEmpty())
	keyEvery = connect.Optional("refresh.interval.ms", DefaultEvery, "The time from the start of one refresh to the start of the next.",
		connect.AtLeast(100))
	keyTimeout = connect.Optional("refresh.timeout.ms", 5*time.Minute,
		"The time after which a refresh gives up. A compacted source needs a delete.retention.ms above it.", connect.AtLeast(1))
	keyAdopt    = connect.Optional("topic.adopt", false, "Whether the view may write to an existing topic of its name that has no rows.")
	keyRegistry = connect.Optional(RegistryKey, "", "The addresses of the schema registry, for sources whose records have a schema id.",
		connect.NullDefault())

	registryFamily = connect.Family("schema.registry.*", "The credentials and the TLS settings for that registry, as a converter takes them.")

	settings = connect.ConfigDef{keyQuery, keyColumns, keyKey, keyEvery, keyTimeout, keyAdopt, keyRegistry, registryFamily}

	converters = map[string]string{JSON: "org.apache.kafka.connect.json.JsonConverter", Avro: "io.confluent.connect.avro.AvroConverter"}
	sides      = []string{"key.converter", "value.converter"}
)

// Spec is a view as a manifest declares it.
type Spec struct {
	Name    string
	Query   string
	Key     []string
	Columns []Column
	Every   time.Duration     // 0 for DefaultEvery
	Format  string            // "" for JSON
	Config  map[string]string // further settings of the connector

	Stored      bool   // the view keeps its state in a topic, so its streams may expire once it has read them
	Append      bool   // the topic gets a record for each new row, and is not compacted. It implies Stored.
	Rejects     string // the topic for the records that a stored view cannot process; "" blocks the view at such a record
	Shards      int    // of a stored view; 0 for one
	Partitioner string // by which the producers of a sharded view's streams place keys; "" for that of Java
}

// Props returns the configuration of the view's connector. Config has no effect on the settings that the other fields stand for.
func (s Spec) Props() map[string]string {
	columns := make([]string, len(s.Columns))
	for i, c := range s.Columns {
		columns[i] = c.Name + " " + c.Type
	}
	props := make(map[string]string)
	maps.Copy(props, s.Config)
	maps.Copy(props, map[string]string{
		"name": s.Name, "connector.class": Class, keyQuery.Info().Name: strings.TrimSpace(s.Query),
		keyColumns.Info().Name: strings.Join(columns, ", "), keyKey.Info().Name: strings.Join(s.Key, ","),
		keyEvery.Info().Name: strconv.FormatInt(cmp.Or(s.Every, DefaultEvery).Milliseconds(), 10),
	})
	s.addStoredProps(props)
	for _, side := range sides {
		props[side] = converters[cmp.Or(s.Format, JSON)]
		if s.Format != Avro {
			props[side+".schemas.enable"] = "true"
			continue
		}
		for key, value := range s.Config {
			if strings.HasPrefix(key, "schema.registry.") {
				props[side+"."+key] = value
			}
		}
	}
	return props
}

// Is reports whether a connector is a view.
func Is(props map[string]string) bool {
	return isClass(props["connector.class"], Class, "Connector") || IsStored(props)
}

// IsStored reports whether a connector is a stored view.
func IsStored(props map[string]string) bool {
	return isClass(props["connector.class"], StoredClass, "Connector")
}

func settingsOf(props map[string]string) connect.ConfigDef {
	if IsStored(props) {
		return storedSettings
	}
	return settings
}

// isClass reports whether a name stands for a class. A worker also takes its last part, with or without a suffix.
func isClass(name, class, suffix string) bool {
	name, short := strings.TrimSpace(name), class[strings.LastIndexByte(class, '.')+1:]
	return name == class || name == short || name+suffix == short
}

// SpecOf is the inverse of Props.
func SpecOf(props map[string]string) (Spec, error) {
	c, err := settingsOf(props).Parse(props)
	if err != nil {
		return Spec{}, err
	}
	s := Spec{Name: c.Name(), Query: keyQuery.Get(c), Every: keyEvery.Get(c), Columns: splitColumns(keyColumns.Get(c))}
	if IsStored(props) {
		s.readStoredProps(c)
	} else {
		s.Key = keyKey.Get(c)
	}
	for format, class := range converters {
		if !slices.ContainsFunc(sides, func(side string) bool {
			schemaless := format == JSON && strings.EqualFold(strings.TrimSpace(props[side+".schemas.enable"]), "false")
			return schemaless || !isClass(props[side], class, "Converter")
		}) {
			s.Format = format
		}
	}
	if s.Format == "" {
		return s, connect.KeyError{Key: sides[1], Err: errors.New("a view needs key.converter and value.converter in its own " +
			"configuration: both JsonConverter with schemas, or both AvroConverter")}
	}
	s.Config = maps.Clone(props)
	for _, side := range sides {
		maps.DeleteFunc(s.Config, func(key, value string) bool {
			own, is := strings.CutPrefix(key, side+".")
			return is && s.Format == Avro && strings.HasPrefix(own, "schema.registry.") && props[own] == value
		})
	}
	own := s
	own.Config = nil
	for key := range own.Props() {
		delete(s.Config, key)
	}
	return s, nil
}

// columnPattern matches a column up to the next comma that is not between parentheses.
var columnPattern = regexp.MustCompile(`(?:\([^)]*\)|[^,])+`)

func splitColumns(text string) (columns []Column) {
	for _, one := range columnPattern.FindAllString(text, -1) {
		name, typeName, _ := strings.Cut(strings.TrimSpace(one), " ")
		columns = append(columns, Column{name, strings.TrimSpace(typeName)})
	}
	return columns
}

// View is a checked definition.
type View struct {
	Spec
	Topics  []string // that the query reads
	Timeout time.Duration

	outline    query.Outline
	key, value *layout
}

var columnName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`) // as in Avro

// Parse checks the configuration of a view's connector. It asks no cluster. An error about one setting is a connect.KeyError.
func Parse(props map[string]string) (*View, error) {
	spec, err := SpecOf(props)
	if err != nil {
		return nil, err
	}
	c, _ := settingsOf(props).Parse(props) // SpecOf has reported the error
	v := &View{Spec: spec, Timeout: keyTimeout.Get(c)}
	for _, step := range []struct {
		key   string
		check func() error
	}{
		{"name", func() error { return kafka.CheckTopicName(v.Name) }},
		{keyQuery.Info().Name, v.checkQuery},
		{keyColumns.Info().Name, v.checkColumns},
		{keyKey.Info().Name, v.checkKey},
	} {
		if err := step.check(); err != nil {
			return nil, connect.KeyError{Key: step.key, Err: err}
		}
	}
	if err := v.checkStored(props); err != nil {
		return nil, err
	}
	const cluster = ".override.bootstrap.servers"
	refuse := func(key, why string) error { return connect.KeyError{Key: key, Err: errors.New(why)} }
	switch {
	case strings.TrimSpace(props["transforms"]) != "":
		return nil, refuse("transforms", "a view takes no transforms, because its topic must equal its query; change the query")
	case strings.EqualFold(strings.TrimSpace(props["errors.tolerance"]), "all"):
		return nil, refuse("errors.tolerance", "a view cannot have errors.tolerance=all, because its topic would lack the skipped rows")
	case props["consumer"+cluster] != props["producer"+cluster]:
		return nil, refuse("consumer"+cluster, "a view reads the topic that it writes, so its consumer and its producer need the same cluster")
	}
	return v, nil
}

func (v *View) checkQuery() (err error) {
	if v.outline, err = query.Check(v.Query); err != nil {
		return fmt.Errorf("the query: %w", err)
	}
	v.Topics = v.outline.Topics
	if slices.Contains(v.Topics, v.Name) {
		return fmt.Errorf("the query reads %s, which is the view's own topic; give the view another name", v.Name)
	}
	return nil
}

func (v *View) checkColumns() (err error) {
	names, selected := namesOf(v.Columns), v.outline.Columns
	if selected == nil { // each refresh checks that the query has them
		selected = slices.Compact(slices.Sorted(slices.Values(names)))
	}
	for _, name := range selected {
		if !columnName.MatchString(name) {
			return fmt.Errorf("the column %.60q of the query needs a name of letters, digits and underscores; give it one with as", name)
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(selected))) {
		return fmt.Errorf("the declared columns are %s, but those of the query are %s", strings.Join(names, ", "),
			strings.Join(selected, ", "))
	}
	v.value, err = newLayout(v.Columns, v.Key, false)
	return err
}

func (v *View) checkKey() (err error) {
	var columns []Column
	for i, name := range v.Key {
		at := slices.Index(namesOf(v.Columns), name)
		if at < 0 || slices.Contains(v.Key[:i], name) {
			return fmt.Errorf("the key names %q, but it takes each of the columns %s at most once", name, strings.Join(namesOf(v.Columns), ", "))
		}
		columns = append(columns, v.Columns[at])
	}
	v.key, err = newLayout(columns, v.Key, true)
	return err
}

func namesOf(columns []Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	return names
}

// header marks a record as one of a view. Its value is keyMark, a slash, and a hash of the value's columns.
const header = "millrace.view"

// keyMark is a hash of all that decides the bytes of the keys. A record under other bytes could never be replaced.
func (v *View) keyMark() string { return v.key.hash(v.Format) }

func (v *View) mark() string { return v.keyMark() + "/" + v.value.hash(v.Format) }

// hash is stored in records, so it must stay the same in every release.
func (l *layout) hash(format string) string {
	text := format
	for i, c := range l.columns {
		text += "," + c.Name + " " + l.types[i].name
	}
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(text)))
}
