package transform

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var (
	unwrapMode = connect.Optional("delete.tombstone.handling.mode", "tombstone",
		"What a deletion becomes. tombstone and delete-to-tombstone: one record without a value. drop: nothing. "+
			"rewrite: the old row with __deleted=true. rewrite-with-tombstone: that row and a tombstone.",
		connect.AnyCase("drop", "tombstone", "rewrite", "rewrite-with-tombstone", "delete-to-tombstone"))
	unwrapDeletes = connect.Optional("delete.handling.mode", "drop",
		"As in Debezium 2, if this or drop.tombstones is set and delete.tombstone.handling.mode is not: "+
			"a deletion is left out (drop), has no value (none), or is the old row (rewrite).", connect.AnyCase("drop", "none", "rewrite"))
	unwrapTombstones = connect.Optional("drop.tombstones", true, "With delete.handling.mode: whether tombstones are left out.",
		connect.RefuseIf(unclearDeletions))
	unwrapRoute  = connect.Optional("route.by.field", "", "A column whose text, unless it is empty, becomes the topic.")
	unwrapFields = connect.Optional[[]string]("add.fields", nil,
		"Fields of the event that the row gets, each as FIELD, STRUCT.FIELD or FIELD:NAME: op,table,source.ts_ms.",
		connect.Check(checkEventFields))
	unwrapHeaders = connect.Optional[[]string]("add.headers", nil, "Fields of the event that become headers, as in add.fields.",
		connect.Check(checkEventFields))
	unwrapFieldPrefix  = connect.Optional("add.fields.prefix", "__", "The prefix of the added fields.")
	unwrapHeaderPrefix = connect.Optional("add.headers.prefix", "__", "The prefix of the added headers.")
	unwrapDropHeader   = connect.Optional("drop.fields.header.name", "", "A header with an array of the fields to remove.")
	unwrapDropFromKey  = connect.Optional("drop.fields.from.key", false, "Whether they are removed from the key too.")
	unwrapDropOptional = connect.Optional("drop.fields.keep.schema.compatible", true, "Whether only optional fields are removed.")

	extractNewRecordState = connect.TransformClass{
		Class: debeziumPackage + "ExtractNewRecordState", Version: debeziumVersion, New: newUnwrap,
		Doc: "A change event becomes the row after the change. A value without a schema passes unchanged.",
		Config: connect.ConfigDef{unwrapMode, unwrapDeletes, unwrapTombstones, unwrapRoute, unwrapFields, unwrapFieldPrefix,
			unwrapHeaders, unwrapHeaderPrefix, unwrapDropHeader, unwrapDropFromKey, unwrapDropOptional, replaceNull,
			connect.Refused("add.source.fields", "Use add.fields."),
			connect.Refused("operation.header", "Use add.headers=op:debezium-operation.", "false"),
		},
	}
)

func unclearDeletions(c connect.Config) error {
	drops, _ := c.Lookup("drop.tombstones")
	if !strings.EqualFold(strings.TrimSpace(drops), "true") || unwrapMode.IsSet(c) || unwrapDeletes.IsSet(c) {
		return nil
	}
	return errors.New("with drop.tombstones=true alone, Debezium 2 leaves out all deletions and Debezium 3.7 makes them tombstones; " +
		"set delete.tombstone.handling.mode to tombstone to keep deletions, or to drop")
}

// eventField is an entry of add.fields or add.headers.
type eventField struct{ parent, name, as string }

func checkEventFields(entries []string) error {
	for _, entry := range entries {
		if strings.Count(entry, ":") > 1 {
			return fmt.Errorf("%s is not FIELD or FIELD:NAME", entry)
		}
	}
	return nil
}

func eventFields(entries []string, prefix string) (all []eventField) {
	for _, entry := range entries {
		path, as, _ := strings.Cut(entry, ":")
		if as == "" {
			as = strings.ReplaceAll(path, ".", "_")
		}
		f := eventField{"source", path, prefix + as}
		switch parent, name, nested := strings.Cut(path, "."); {
		case nested:
			f.parent, f.name = parent, name
		case path == "op" || path == "ts_ms" || path == "ts_us" || path == "ts_ns":
			f.parent = ""
		case path == "id" || path == "total_order" || path == "data_collection_order":
			f.parent = "transaction"
		}
		all = append(all, f)
	}
	return all
}

// in looks at the top of the event too, where an earlier transform may have put the field.
func (f eventField) in(event connect.Datum) connect.Datum {
	if d := member(member(event, f.parent), f.name); d.Schema != nil {
		return d
	}
	return member(event, f.name)
}

// nullable returns a schema as an optional one without a default.
func nullable(s *connect.Schema) *connect.Schema {
	type key struct{}
	return s.Cached(key{}, func() any {
		if plain := connect.ScalarSchema(s.Type()); plain != nil {
			return envelope.Like(s, plain).Optional()
		}
		return s.Optional()
	}).(*connect.Schema)
}

// unwrap is ExtractNewRecordState.
type unwrap struct {
	deletes         string // drop, tombstone, delete-to-tombstone or rewrite
	keepTombstones  bool
	replace         bool // in the value
	replaceInKey    bool
	route           column
	fields, headers []eventField

	dropHeader                string
	dropFromKey, dropOptional bool

	ofBefore, ofAfter memo[*connect.Schema] // by the schema of the event
	hasSchema         tally
}

func newUnwrap(c connect.Config) (connect.Transform, error) {
	u := &unwrap{
		replace: replaceNull.Get(c), replaceInKey: replaceNull.Get(forKey(c)), route: columnOf(unwrapRoute, c, connect.TypeString),
		fields:     eventFields(unwrapFields.Get(c), unwrapFieldPrefix.Get(c)),
		headers:    eventFields(unwrapHeaders.Get(c), unwrapHeaderPrefix.Get(c)),
		dropHeader: unwrapDropHeader.Get(c), dropFromKey: unwrapDropFromKey.Get(c), dropOptional: unwrapDropOptional.Get(c),
	}
	u.deletes, u.keepTombstones = strings.CutSuffix(unwrapMode.Get(c), "-with-tombstone")
	if !unwrapMode.IsSet(c) && (unwrapDeletes.IsSet(c) || unwrapTombstones.IsSet(c)) {
		u.keepTombstones = !unwrapTombstones.Get(c)
		if older := unwrapDeletes.Get(c); older != "none" {
			u.deletes = older
		}
	}
	return u, nil
}

func (u *unwrap) Counts() map[string]int64 {
	return countsOf(map[string]*tally{schemaStep: &u.hasSchema})
}

func (u *unwrap) Apply(r *connect.Record) (keep bool, err error) {
	event := r.Value
	if event.IsNull() {
		u.addHeaders(r)
		return u.keepTombstones, nil
	}
	if !u.hasSchema.count(event.Schema != nil) || !isChangeEvent(event) {
		return true, nil
	}
	row := member(event, "after")
	if row.Schema == nil {
		return false, fmt.Errorf("the change event %s has no field after", event.Schema.Name())
	}
	deleted := row.IsNull()
	if deleted {
		if row = member(event, "before"); row.IsNull() || u.deletes == "drop" { // a truncation has neither row
			return false, nil
		}
	}
	if err := isStruct(&row, "source field insertion"); err != nil {
		return false, err
	}
	u.addHeaders(r)
	if err := u.reroute(r, row); err != nil {
		return false, err
	}
	if hasMarks(r) {
		markCopied(r, u.copiedColumns()...)
	}
	switch {
	case deleted && u.deletes == "tombstone":
		r.Value = member(event, "after")
	case deleted && u.deletes == "delete-to-tombstone":
		r.Value = connect.Datum{}
	default:
		if r.Value, err = u.extend(row, event, deleted); err != nil {
			return false, err
		}
	}
	return true, u.dropFields(r)
}

// copiedColumns returns the columns that also become the topic, a header or an added field.
func (u *unwrap) copiedColumns() []string {
	names := []string{u.route.name}
	for _, f := range slices.Concat(u.fields, u.headers) {
		if f.parent == "after" {
			names = append(names, f.name)
		}
	}
	return names
}

func (u *unwrap) addHeaders(r *connect.Record) {
	r.Headers = slices.Grow(slices.Clip(r.Headers), len(u.headers))
	for _, f := range u.headers {
		if r.Value.IsNull() {
			if f.name == "op" {
				r.Headers = append(r.Headers, connect.Header{Key: f.as, Value: connect.String("d")})
			}
		} else if d := f.in(r.Value); d.Schema != nil {
			d.Schema = nullable(d.Schema)
			r.Headers = append(r.Headers, connect.Header{Key: f.as, Value: d})
		}
	}
}

func (u *unwrap) reroute(r *connect.Record, row connect.Datum) error {
	if u.route.name == "" {
		return nil
	}
	topic, err := u.route.orDefault(row)
	if err == nil && strings.TrimSpace(topic.Str()) != "" {
		r.Topic = topic.Str()
	}
	return err
}

// extend returns the row with __deleted and the fields of add.fields.
func (u *unwrap) extend(row, event connect.Datum, deleted bool) (connect.Datum, error) {
	schemas, mark := &u.ofAfter, "false"
	if deleted {
		schemas, mark = &u.ofBefore, "true"
	}
	s, err := schemas.get(event.Schema, func() (*connect.Schema, error) { return u.extendSchema(row.Schema, event) })
	if err != nil {
		return row, err
	}
	values := row.StructFields()
	values = slices.Grow(slices.Clip(values), len(s.Fields())-len(values))
	if u.deletes == "rewrite" { // Debezium replaces nulls in this mode only
		for i, f := range row.Schema.Fields() {
			values[i] = field(f, values[i], u.replace)
		}
		values = append(values, connect.StringValue(mark))
	}
	for _, f := range u.fields {
		if d := f.in(event); d.Schema != nil {
			values = append(values, d.Value)
		}
	}
	return connect.Struct(s, values...), nil
}

func (u *unwrap) extendSchema(row *connect.Schema, event connect.Datum) (*connect.Schema, error) {
	fields := slices.Clone(row.Fields())
	if u.deletes == "rewrite" {
		fields = append(fields, connect.Field{Name: "__deleted", Schema: connect.StringSchema.Optional()})
	}
	for _, f := range u.fields {
		if d := f.in(event); d.Schema != nil {
			fields = append(fields, connect.Field{Name: f.as, Schema: nullable(d.Schema)})
		}
	}
	return withFields(row.Required(), fields)
}

// dropFields removes the fields that the record's header lists.
func (u *unwrap) dropFields(r *connect.Record) error {
	at := slices.IndexFunc(r.Headers, func(h connect.Header) bool { return h.Key == u.dropHeader })
	if u.dropHeader == "" || at < 0 {
		return nil
	}
	list := r.Headers[at].Value
	if list.Type() == connect.TypeString { // the converter of headers leaves an array with blanks a string
		var err error
		if list, err = convert.GuessType([]byte(list.Str())); err != nil {
			return err
		}
	}
	if !list.IsNull() && list.Type() != connect.TypeArray {
		return fmt.Errorf("the header %s of drop.fields.header.name is of type %s, not an array", u.dropHeader, list.Type())
	}
	listed := map[string]bool{}
	for _, name := range list.Items() {
		listed[name.Str()] = true
	}
	for _, d := range []*connect.Datum{&r.Key, &r.Value} {
		if d.Schema == nil || d.Type() != connect.TypeStruct || d == &r.Key && !u.dropFromKey {
			continue
		}
		p, err := pick(d.Schema, func(name string) (string, bool) {
			return name, !listed[name] || u.dropOptional && !member(*d, name).Schema.IsOptional()
		})
		if err != nil {
			return err
		}
		if len(p.from) < len(d.Schema.Fields()) {
			*d = p.of(d, u.replace || d == &r.Key && u.replaceInKey)
		}
	}
	replaceMarks(r, func(name string) []string {
		if listed[name] && !envelope.HasField(r.Value.Value, name) {
			return nil
		}
		return []string{name}
	})
	return nil
}
