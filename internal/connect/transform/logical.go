package transform

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/weight"
)

var (
	logicalRegex = connect.Required[string]("topic.regex", "A regular expression for the whole name of a topic.",
		connect.Check(checkRegex), connect.Trimmed())
	logicalTopic  = connect.Required[string]("topic.replacement", "The new topic; $1 is the first group.", connect.NotEmpty())
	logicalUnique = connect.Optional("key.enforce.uniqueness", true,
		"Whether the key gets a field with the old topic, so that equal keys of two tables stay apart.")
	logicalKeyField = connect.Optional("key.field.name", "__dbz__physicalTableIdentifier", "The name of that field.")
	logicalKeyRegex = connect.Optional("key.field.regex", "", "If the old topic matches this, the field has key.field.replacement.",
		connect.Check(checkRegex))
	logicalKeyText = connect.Optional("key.field.replacement", "", "The text of that field; $1 is the first group.")
	logicalAdjust  = adjustmentKey("schema.name.adjustment.mode", "How the names of the new schemas are adjusted:")

	byLogicalTableRouter = connect.TransformClass{
		Class: debeziumPackage + "ByLogicalTableRouter", Aliases: []string{debeziumPackage + "ToLogicalTopicRouter"},
		Version: debeziumVersion, New: newLogicalRouter,
		Doc: "The change events of several tables go to one topic, and their schemas are named after it.",
		Config: connect.ConfigDef{logicalRegex, logicalTopic, logicalUnique, logicalKeyField, logicalKeyRegex, logicalKeyText,
			logicalAdjust, connect.Ignored("logical.table.cache.size", "The cache is bounded by its bytes.")},
	}
)

// logicalRouter implements Debezium's ByLogicalTableRouter transform.
type logicalRouter struct {
	topic, table     renamer
	unique           bool
	keyField, adjust string

	mu     sync.Mutex
	routes map[origin]route
	bytes  int // of routes; at most about memoBytes
}

// origin is what decides the route of a record. A schema is nil if the key is null, or if the value is no change event.
type origin struct {
	topic      string
	key, event *connect.Schema
}

// route has the new topic and schemas. Its topic is "" for records that pass unchanged.
type route struct {
	origin
	table string // the value of the key's new field
}

func newLogicalRouter(c connect.Config) (_ connect.Transform, err error) {
	l := &logicalRouter{unique: logicalUnique.Get(c), keyField: logicalKeyField.Get(c), adjust: logicalAdjust.Get(c)}
	if l.topic, err = newRenamer(logicalRegex.Get(c), logicalTopic.Get(c)); err != nil {
		return nil, err
	}
	regex, text := logicalKeyRegex.Get(c), logicalKeyText.Get(c)
	if strings.TrimSpace(regex) == "" {
		text = ""
	} else if strings.TrimSpace(text) == "" {
		return nil, errors.New("key.field.regex needs a key.field.replacement")
	}
	l.table, err = newRenamer(regex, text)
	return l, err
}

func (l *logicalRouter) Apply(r *connect.Record) (bool, error) {
	from := origin{topic: r.Topic, key: r.Key.StructSchema()}
	if isChangeEvent(r.Value) && r.Value.Schema.Name() != "Envelope" { // without a package, the name has no topic to replace
		from.event = r.Value.Schema
	}
	to, err := l.routeOf(from)
	if err != nil || to.topic == "" {
		return err == nil, err
	}
	if r.Key.IsNull() {
		r.Key.Schema = nil
	} else if err := isStruct(&r.Key, "Updating schema"); err != nil {
		return false, err
	} else {
		r.Key = refill(to.key, r.Key.Value, true)
		if l.unique {
			r.Key.StructFields()[len(from.key.Fields())] = connect.StringValue(to.table)
		}
	}
	if to.event != nil {
		r.Value = refill(to.event, r.Value.Value, false)
		values := r.Value.StructFields()
		for i, f := range to.event.Fields() {
			if isRow(f) && !values[i].IsNull() {
				values[i] = refill(f.Schema, values[i], false).Value
			}
		}
	}
	r.Topic = to.topic
	return true, nil
}

func isRow(f connect.Field) bool {
	return (f.Name == "before" || f.Name == "after") && f.Schema.Type() == connect.TypeStruct
}

// refill copies a struct into a new one whose schema begins with the same fields. In a key, a null becomes the default.
func refill(s *connect.Schema, old connect.Value, isKey bool) connect.Datum {
	values := make([]connect.Value, len(s.Fields()))
	for i, v := range old.StructFields() {
		values[i] = field(s.Fields()[i], v, isKey)
	}
	return connect.Struct(s, values...)
}

func (l *logicalRouter) routeOf(from origin) (route, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if to, found := l.routes[from]; found {
		return to, nil
	}
	to, err := l.newRoute(from)
	if err != nil {
		return to, err
	}
	size := 4*weight.Slot + len(from.topic) + weight.OfSchema(from.key) + weight.OfSchema(from.event)
	if l.bytes += size; l.routes == nil || l.bytes > memoBytes {
		l.routes, l.bytes = map[origin]route{}, size
	}
	l.routes[from] = to
	return to, nil
}

func (l *logicalRouter) newRoute(from origin) (to route, err error) {
	topic, matches, err := l.topic.rename(from.topic)
	if !matches || err != nil {
		return to, err
	}
	to.topic = topic
	if to.table, _, err = l.table.rename(from.topic); err != nil {
		return to, err
	}
	named := func(s *connect.Schema, suffix string) *connect.Schema {
		return s.Named(envelope.AdjustName(l.adjust, topic+suffix, true))
	}
	if from.key != nil {
		fields := slices.Clone(from.key.Fields())
		if l.unique {
			fields = append(fields, connect.Field{Name: l.keyField, Schema: connect.StringSchema})
		}
		if to.key, err = withFields(named(from.key, ".Key"), fields); err != nil {
			return to, err
		}
	}
	if from.event != nil {
		fields := slices.Clone(from.event.Fields())
		for i, f := range fields {
			if isRow(f) {
				fields[i].Schema = named(f.Schema, ".Value")
			}
		}
		to.event, err = withFields(named(from.event, ".Envelope"), fields)
	}
	return to, err
}
