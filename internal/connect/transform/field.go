package transform

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var (
	extractName = connect.Required[string]("field", "The field that replaces the whole key or value.", connect.Importance("MEDIUM"),
		connect.Trimmed())
	extractField = sided("ExtractField",
		"Replaces the key or value with one of its fields.", connect.ConfigDef{extractName, replaceNull, pathSyntax}, newExtract)
)

func newExtract(c connect.Config) (change, error) {
	name, replace := extractName.Get(c), replaceNull.Get(c)
	path, err := parsePath(name, strings.EqualFold(pathSyntax.Get(c), "V2"))
	if err != nil {
		return nil, err
	}
	const purpose = "field extraction"
	return marking(func(_ *connect.Record, d *connect.Datum) error {
		if d.Schema == nil {
			if d.IsNull() {
				return nil
			}
			v := *d
			for i, step := range path {
				if i > 0 && v.IsNull() {
					break
				}
				if err := isMap(&v, purpose); err != nil {
					return err
				}
				v.Value, _ = v.Field(step)
			}
			*d = v
			return nil
		}
		s, v := d.Schema, d.Value
		for _, step := range path {
			at := s.FieldIndex(step)
			if at < 0 {
				return fmt.Errorf("Unknown field: %s", name)
			}
			f := s.Fields()[at]
			if !v.IsNull() {
				if v.Type() != connect.TypeStruct {
					return isStruct(&connect.Datum{Value: v}, purpose)
				}
				v = field(f, v.StructFields()[at], replace)
			}
			s = f.Schema
		}
		*d = connect.Datum{Schema: s, Value: v}
		return nil
	}, afterExtracting(path)), nil
}

var (
	hoistName  = connect.Required[string]("field", "The field that wraps the original key or value.", connect.Importance("MEDIUM"))
	hoistField = sided("HoistField",
		"Wraps the key or value in a struct or map with a single field.", connect.ConfigDef{hoistName}, func(c connect.Config) (change, error) {
			name := hoistName.Get(c)
			var schemas memo[*connect.Schema]
			return marking(func(_ *connect.Record, d *connect.Datum) error {
				if d.Schema == nil {
					d.Value = connect.MapValue(connect.Entry{Key: connect.StringValue(name), Value: d.Value})
					return nil
				}
				s, _ := schemas.get(d.Schema, func() (*connect.Schema, error) {
					return connect.StructOf("", connect.Field{Name: name, Schema: d.Schema}), nil
				})
				*d = connect.Struct(s, d.Value)
				return nil
			}, afterHoisting), nil
		})
)

var (
	flattenDelimiter = connect.Optional("delimiter", ".", "The separator between the parts of a flattened field's name.")
	flatten          = sided("Flatten",
		"Flattens nested fields, and joins their names with a delimiter.", connect.ConfigDef{flattenDelimiter, replaceNull}, newFlatten)
)

// maxJoined bounds the bytes of the names that Flatten makes for a record. Each inner name repeats all outer ones.
const maxJoined = 16 << 20

var errJoined = fmt.Errorf("the joined names of the fields take more than %d MiB", maxJoined>>20)

func newFlatten(c connect.Config) (change, error) {
	delimiter, replace := flattenDelimiter.Get(c), replaceNull.Get(c)
	var schemas memo[*connect.Schema]
	return marking(func(_ *connect.Record, d *connect.Datum) error {
		if d.IsNull() {
			return nil
		}
		joined := 0
		join := func(prefix, name string) string {
			if prefix == "" || joined > maxJoined {
				return name
			}
			joined += len(prefix) + len(delimiter) + len(name)
			return prefix + delimiter + name
		}
		if d.Schema == nil {
			if err := isMap(d, "flattening"); err != nil {
				return err
			}
			entries := flatEntries(nil, "", join, d.Value)
			if joined > maxJoined {
				return errJoined
			}
			d.Value = connect.MapValue(entries...)
			return nil
		}
		if err := isStruct(d, "flattening"); err != nil {
			return err
		}
		s, err := schemas.get(d.Schema, func() (*connect.Schema, error) {
			def, _ := d.Schema.Default()
			fields, err := flatSchema(nil, "", join, d.Schema, d.Schema.IsOptional(), def)
			if joined > maxJoined {
				return nil, errJoined
			}
			if err != nil {
				return nil, err
			}
			s, err := structOf(fields)
			if err != nil {
				return nil, err
			}
			return envelope.Like(d.Schema, s), nil
		})
		if err != nil {
			return err
		}
		*d = connect.Struct(s, flatValues(make([]connect.Value, 0, len(s.Fields())), d.Schema, d.Value, replace)...)
		return nil
	}, afterFlattening(delimiter)), nil
}

func flatEntries(out []connect.Entry, prefix string, join func(prefix, name string) string, v connect.Value) []connect.Entry {
	for _, e := range connect.HashOrder(v.Entries()) {
		name := join(prefix, e.Key.Str())
		if e.Value.Type() == connect.TypeMap {
			out = flatEntries(out, name, join, e.Value)
			continue
		}
		out = append(out, connect.Entry{Key: connect.StringValue(name), Value: e.Value})
	}
	return out
}

// flatSchema appends the fields of a schema. optional: a struct around them may be null. outer is a default of that struct.
func flatSchema(out []connect.Field, prefix string, join func(prefix, name string) string, s *connect.Schema, optional bool, outer connect.Value) ([]connect.Field, error) {
	for i, f := range s.Fields() {
		name, mayBeNull := join(prefix, f.Name), optional || f.Schema.IsOptional()
		def, has := f.Schema.Default()
		if (!has || def.IsNull()) && !outer.IsNull() {
			def = outer.StructFields()[i]
		}
		switch f.Schema.Type() {
		case connect.TypeStruct:
			var err error
			if out, err = flatSchema(out, name, join, f.Schema, mayBeNull, def); err != nil {
				return nil, err
			}
			continue
		case connect.TypeMap:
			return nil, fmt.Errorf("Flatten transformation does not support MAP for record with schemas (for field %s).", name)
		}
		flat := connect.ScalarSchema(f.Schema.Type())
		if f.Schema.Type() == connect.TypeArray {
			flat = connect.ArrayOf(f.Schema.Values())
		}
		flat = envelope.Like(f.Schema, flat)
		if mayBeNull {
			flat = flat.Optional()
		}
		if !def.IsNull() {
			flat = flat.WithDefault(def)
		}
		out = append(out, connect.Field{Name: name, Schema: flat})
	}
	return out, nil
}

// flatValues appends the values of a struct, and as many nulls for one that is null.
func flatValues(out []connect.Value, s *connect.Schema, v connect.Value, replace bool) []connect.Value {
	for i, f := range s.Fields() {
		var inner connect.Value
		if !v.IsNull() {
			inner = field(f, v.StructFields()[i], replace)
		}
		if f.Schema.Type() == connect.TypeStruct {
			out = flatValues(out, f.Schema, inner, replace)
			continue
		}
		out = append(out, inner)
	}
	return out
}

var (
	replaceExclude = connect.Optional("exclude", []string(nil), "The fields to drop, even if include names them.",
		connect.Formerly("blacklist"))
	replaceInclude = connect.Optional("include", []string(nil), "The fields to keep. The default is all.", connect.Formerly("whitelist"))
	replaceRenames = connect.Optional("renames", []string(nil), "The fields to rename, as OLD:NEW pairs.", connect.Check(func(all []string) error { _, err := parseRenames(all); return err }))
	replaceField   = sided("ReplaceField",
		"Drops or renames fields.", connect.ConfigDef{replaceExclude, replaceInclude, replaceRenames, replaceNull}, newReplace)
)

func parseRenames(all []string) (map[string]string, error) {
	out := map[string]string{}
	for _, pair := range all {
		from, to, found := strings.Cut(pair, ":")
		if !found || to == "" || strings.Contains(strings.TrimRight(to, ":"), ":") {
			return nil, errors.New("Invalid rename mapping: " + pair)
		}
		out[from] = strings.TrimRight(to, ":")
	}
	return out, nil
}

func newReplace(c connect.Config) (change, error) {
	exclude, include, replace := replaceExclude.Get(c), replaceInclude.Get(c), replaceNull.Get(c)
	renames, err := parseRenames(replaceRenames.Get(c))
	if err != nil {
		return nil, err
	}
	// name returns the new name of a field, and whether it stays.
	name := func(old string) (string, bool) {
		if slices.Contains(exclude, old) || len(include) > 0 && !slices.Contains(include, old) {
			return "", false
		}
		if to, found := renames[old]; found {
			return to, true
		}
		return old, true
	}
	var schemas memo[picked]
	rows := &rowHider{names: exclude}
	return rows.before(marking(func(_ *connect.Record, d *connect.Datum) error {
		if d.IsNull() {
			return nil
		}
		if d.Schema == nil {
			if err := isMap(d, "field replacement"); err != nil {
				return err
			}
			entries := make([]connect.Entry, 0, len(d.Entries()))
			for _, e := range connect.HashOrder(d.Entries()) {
				if to, keep := name(e.Key.Str()); keep {
					entries = append(entries, connect.Entry{Key: connect.StringValue(to), Value: e.Value})
				}
			}
			d.Value = connect.MapValue(entries...)
			return nil
		}
		if err := isStruct(d, "field replacement"); err != nil {
			return err
		}
		p, err := schemas.get(d.Schema, func() (picked, error) { return pick(d.Schema, name) })
		if err != nil {
			return err
		}
		*d = p.of(d, replace)
		return nil
	}, afterRenaming(name))), nil
}

// picked is a schema with a subset of the fields of another schema.
type picked struct {
	schema *connect.Schema
	from   []int // where the fields were
}

func pick(s *connect.Schema, name func(old string) (string, bool)) (picked, error) {
	var p picked
	var fields []connect.Field
	for i, f := range s.Fields() {
		if to, keep := name(f.Name); keep {
			fields = append(fields, connect.Field{Name: to, Schema: f.Schema})
			p.from = append(p.from, i)
		}
	}
	plain, err := structOf(fields)
	if err != nil {
		return p, err
	}
	p.schema = envelope.Like(s, plain)
	return p, nil
}

func (p picked) of(d *connect.Datum, replace bool) connect.Datum {
	values := make([]connect.Value, len(p.from))
	for i, from := range p.from {
		values[i] = field(p.schema.Fields()[i], d.StructFields()[from], replace)
	}
	return connect.Struct(p.schema, values...)
}

var (
	keyFields  = connect.Required[[]string]("fields", "The fields of the value that form the new key.", connect.Check(notEmptyList))
	valueToKey = connect.TransformClass{
		Class: javaPackage + "ValueToKey", Version: version, Doc: "Fields of the value become the key.",
		Config: connect.ConfigDef{keyFields, replaceNull},
		New: func(c connect.Config) (connect.Transform, error) {
			names, replace := keyFields.Get(c), replaceNull.Get(forKey(c))
			var schemas memo[picked]
			return whole(func(r *connect.Record) (bool, error) {
				const purpose = "copying fields from value to key"
				if r.Value.Schema == nil {
					if err := isMap(&r.Value, purpose); err != nil {
						return false, err
					}
					var entries []connect.Entry
					for _, name := range names {
						v, _ := r.Value.Field(name)
						entries = put(entries, name, v)
					}
					r.Key = connect.Datum{Value: connect.MapValue(entries...)}
					return true, nil
				}
				if err := isStruct(&r.Value, purpose); err != nil {
					return false, err
				}
				p, err := schemas.get(r.Value.Schema, func() (p picked, err error) {
					var fields []connect.Field
					for _, name := range names {
						at := r.Value.Schema.FieldIndex(name)
						if at < 0 {
							return p, errors.New("Field does not exist: " + name)
						}
						fields = append(fields, r.Value.Schema.Fields()[at])
						p.from = append(p.from, at)
					}
					p.schema, err = structOf(fields)
					return p, err
				})
				if err != nil {
					return false, err
				}
				r.Key = p.of(&r.Value, replace)
				return true, nil
			}), nil
		},
	}
)
