package convert

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

// protoSource writes the source of a schema.
type protoSource struct {
	protoOptions
	imports []string
	unnamed int // structs without a name so far
}

// protoSchema returns the Protobuf form of a schema: its text for the registry, and the message of the records.
func protoSchema(s *connect.Schema, options protoOptions) (text string, m protoreflect.MessageDescriptor, err error) {
	if s.Type() != connect.TypeStruct { // a plain value is written as a well-known wrapper message
		file := wrapperspb.File_google_protobuf_wrappers_proto
		name, err := protoWrapper(s)
		if err != nil {
			return "", nil, err
		}
		b, err := proto.Marshal(protodesc.ToFileDescriptorProto(file))
		if err != nil {
			return "", nil, err
		}
		parsed, err := protobuf.Parse(base64.StdEncoding.EncodeToString(b), nil)
		if err != nil {
			return "", nil, err
		}
		return parsed.Canonical(), file.Messages().ByName(name), nil
	}
	w := &protoSource{protoOptions: options}
	space, name := "", w.structName(s)
	if at := strings.LastIndexByte(s.Name(), '.'); at >= 0 {
		space = s.Name()[:at]
		for part := range strings.SplitSeq(space, ".") {
			if !protoName.MatchString(part) {
				return "", nil, fmt.Errorf("%q is no name of a package in Protobuf", space)
			}
		}
	}
	body, err := w.message("", name, s)
	if err != nil {
		return "", nil, err
	}
	var b strings.Builder
	b.WriteString("syntax = \"proto3\";\n")
	if space != "" {
		fmt.Fprintf(&b, "package %s;\n", space)
	}
	slices.Sort(w.imports)
	for _, path := range slices.Compact(w.imports) {
		fmt.Fprintf(&b, "import %q;\n", path)
	}
	b.WriteString(body)
	parsed, err := protobuf.Parse(b.String(), nil)
	if err != nil {
		return "", nil, fmt.Errorf("the schema %s cannot be written in Protobuf: %w", s.Name(), err)
	}
	return parsed.Canonical(), parsed.File().Messages().Get(0), nil
}

// protoWrapper returns the message that holds a plain value.
func protoWrapper(s *connect.Schema) (protoreflect.Name, error) {
	name := map[connect.Type]protoreflect.Name{connect.TypeInt8: "Int32Value", connect.TypeInt16: "Int32Value", connect.TypeInt32: "Int32Value", connect.TypeInt64: "Int64Value",
		connect.TypeFloat32: "FloatValue", connect.TypeFloat64: "DoubleValue", connect.TypeBoolean: "BoolValue", connect.TypeString: "StringValue", connect.TypeBytes: "BytesValue"}[s.Type()]
	if name == "" {
		return "", fmt.Errorf("ProtobufConverter writes structs and plain values, and a record is of type %s", s.Type())
	}
	switch s.Param(protoSpace + "Type") {
	case "uint32", "fixed32":
		name = "UInt32Value"
	case "uint64", "fixed64":
		name = "UInt64Value"
	}
	return name, nil
}

var protoName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// name returns a name as Protobuf allows it. All names pass here: they come from data, and must not end up as source.
func (w *protoSource) name(name string) (string, error) {
	if w.scrub {
		name = scrub(name)
	}
	if !protoName.MatchString(name) {
		return "", fmt.Errorf("%q is no name in Protobuf; scrub.invalid.names=true changes such names", name)
	}
	return name, nil
}

// scrub replaces what Protobuf does not allow in names as Confluent's converter does: with the bytes in hexadecimal.
func scrub(name string) string {
	if name == "" || protoName.MatchString(name) && name[0] != '_' {
		return name
	}
	var b strings.Builder
	for _, c := range []byte(name) {
		switch {
		case c >= '0' && c <= '9', c >= 'A' && c <= 'Z', c >= 'a' && c <= 'z', c == '_':
			b.WriteByte(c)
		case strings.IndexByte(" .-*", c) >= 0:
			b.WriteByte('_')
		default:
			fmt.Fprintf(&b, "_%02X", c)
		}
	}
	out := b.String()
	if out[0] >= '0' && out[0] <= '9' || name[0] == '_' {
		out = "x" + out
	}
	return out
}

// structName returns the name of a message without its package.
func (w *protoSource) structName(s *connect.Schema) string {
	if s.Name() == "" {
		w.unnamed++
		return "ConnectDefault" + strconv.Itoa(w.unnamed)
	}
	return s.Name()[strings.LastIndexByte(s.Name(), '.')+1:]
}

func isUnion(s *connect.Schema) bool {
	return s.Type() == connect.TypeStruct && (strings.HasPrefix(s.Name(), protoSpace+"Union") || s.Param(sumUnion) != "")
}

// enumOf returns the name of an enumeration, and the key of its parameters; "" for other schemas.
func enumOf(s *connect.Schema) (name, key string) {
	for _, key := range []string{protoSpace + "Enum", sumEnum} {
		if name := s.Param(key); name != "" && (s.Type() == connect.TypeString || s.Type() == connect.TypeInt32) {
			return name, key
		}
	}
	return "", ""
}

// protoScope is what a message defines within itself.
type protoScope struct {
	indent string
	types  map[string]*connect.Schema
	inner  strings.Builder
	fields map[string]bool // their names
	taken  map[int]bool    // numbers of fields that say theirs
	last   int
}

func (o *protoScope) number(s *connect.Schema) (int, error) {
	if tag := s.Param(protoSpace + "Tag"); tag != "" {
		return strconv.Atoi(tag)
	}
	for o.last++; o.taken[o.last]; o.last++ {
	}
	return o.last, nil
}

func (w *protoSource) message(indent, name string, s *connect.Schema) (string, error) {
	name, err := w.name(name)
	if err != nil {
		return "", err
	}
	o := &protoScope{indent: indent + "  ", types: map[string]*connect.Schema{}, fields: map[string]bool{}, taken: map[int]bool{}}
	take := func(s *connect.Schema) {
		if n, err := strconv.Atoi(s.Param(protoSpace + "Tag")); err == nil {
			o.taken[n] = true
		}
	}
	for _, f := range s.Fields() {
		take(f.Schema)
		o.fields[f.Name] = true
		if isUnion(f.Schema) {
			for _, branch := range f.Schema.Fields() {
				take(branch.Schema)
			}
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%smessage %s {\n", indent, name)
	for _, f := range s.Fields() {
		if !isUnion(f.Schema) {
			line, err := w.field(o, f, false)
			if err != nil {
				return "", fmt.Errorf("%s: %w", f.Name, err)
			}
			b.WriteString(o.indent + line)
			continue
		}
		union, err := w.name(f.Schema.Name()[strings.LastIndexByte(f.Schema.Name(), '.')+1:])
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "%soneof %s {\n", o.indent, union)
		for _, branch := range f.Schema.Fields() {
			line, err := w.field(o, branch, true)
			if err != nil {
				return "", fmt.Errorf("%s: %w", branch.Name, err)
			}
			b.WriteString(o.indent + "  " + line)
		}
		b.WriteString(o.indent + "}\n")
	}
	b.WriteString(o.inner.String())
	b.WriteString(indent + "}\n")
	return b.String(), nil
}

func (w *protoSource) field(o *protoScope, f connect.Field, branch bool) (string, error) {
	name, err := w.name(f.Name)
	if err != nil {
		return "", err
	}
	number, err := o.number(f.Schema)
	if err != nil {
		return "", err
	}
	meta := map[string]string{}
	s, label := f.Schema, ""
	kind := ""
	switch {
	case s.Type() == connect.TypeMap:
		key, err := w.kind(o, s.Keys(), nil)
		if err != nil {
			return "", err
		}
		value, err := w.kind(o, s.Values(), nil)
		if err != nil {
			return "", err
		}
		if s.Values().IsDecimal() && s.Values().Scale() != 0 { // the value of an entry can have no options
			meta["scale"] = strconv.Itoa(s.Values().Scale())
		}
		kind = "map<" + key + ", " + value + ">"
	case s.Type() == connect.TypeArray:
		s, label = s.Values().Required(), "repeated "
	case s.IsOptional() && w.optional && !branch:
		label = "optional "
	}
	if kind == "" {
		if branch && s.Param(protoSpace+"Wrapper") == "" { // that it may be missing is what a union says already
			s = s.Required()
		}
		if kind, err = w.kind(o, s, meta); err != nil {
			return "", err
		}
	}
	options := ""
	if len(meta) > 0 {
		w.imports = append(w.imports, "confluent/meta.proto")
		var params []string
		for _, key := range []string{"connect.type", "precision", "scale"} {
			if value, has := meta[key]; has {
				params = append(params, fmt.Sprintf("{key: %q, value: %q}", key, value))
			}
		}
		options = " [(confluent.field_meta) = {params: [" + strings.Join(params, ", ") + "]}]"
	}
	return fmt.Sprintf("%s%s %s = %d%s;\n", label, kind, name, number, options), nil
}

// kinds are the types that a field may have had in Protobuf, by what it is here. The first is the usual one.
var kinds = map[connect.Type][]string{
	connect.TypeInt8: {"int32"}, connect.TypeInt16: {"int32"}, connect.TypeInt32: {"int32", "sint32", "sfixed32"},
	connect.TypeInt64:   {"int64", "uint32", "fixed32", "uint64", "sint64", "fixed64", "sfixed64"},
	connect.TypeFloat32: {"float"}, connect.TypeFloat64: {"double"}, connect.TypeBoolean: {"bool"}, connect.TypeString: {"string"}, connect.TypeBytes: {"bytes"},
}

// kind returns the type of a field or of its items, and defines it where that is needed. meta takes what Protobuf has no type for; it is nil in a map,
// whose keys and values are never null.
func (w *protoSource) kind(o *protoScope, s *connect.Schema, meta map[string]string) (string, error) {
	note := func(key, value string) {
		if meta != nil {
			meta[key] = value
		}
	}
	enum, _ := enumOf(s)
	known := func(name protoreflect.FullName, path string) (string, error) {
		w.imports = append(w.imports, path)
		return "." + string(name), nil
	}
	switch t := logical.ByName(s.Name()); {
	case s.IsDecimal():
		if n, err := strconv.Atoi(s.Param("connect.decimal.precision")); err == nil {
			note("precision", strconv.Itoa(n))
		}
		note("scale", strconv.Itoa(s.Scale()))
		return known(protoDecimal, "confluent/type/decimal.proto")
	case t == logical.KafkaDate:
		return known(protoDate, "google/type/date.proto")
	case t == logical.KafkaTime:
		return known(protoTime, "google/type/timeofday.proto")
	case t == logical.KafkaTimestamp:
		return known(protoTimestamp, "google/protobuf/timestamp.proto")
	case s.Type() == connect.TypeStruct:
		name := w.structName(s)
		if o.fields[name] {
			name += "Message" // both are names in the same message
		}
		name, err := w.name(name)
		if err != nil {
			return "", err
		}
		if before := o.types[name]; before != nil {
			if !slices.Equal(before.Fields(), s.Fields()) {
				return "", fmt.Errorf("two structs with different fields have the name %s", name)
			}
			return name, nil
		}
		o.types[name] = s
		text, err := w.message(o.indent, name, s)
		o.inner.WriteString(text)
		return name, err
	case enum != "":
		return w.enum(o, s)
	case s.Type() == connect.TypeArray, s.Type() == connect.TypeMap:
		return "", errors.New("there are no arrays and maps in Protobuf as items of an array or as values of a map")
	}
	if s.Type() == connect.TypeInt8 || s.Type() == connect.TypeInt16 {
		note("connect.type", s.Type().String())
	}
	if s.IsOptional() && w.wrap && meta != nil {
		name, err := protoWrapper(s)
		if err != nil {
			return "", err
		}
		return known("google.protobuf."+protoreflect.FullName(name), "google/protobuf/wrappers.proto")
	}
	if had := s.Param(protoSpace + "Type"); slices.Contains(kinds[s.Type()], had) {
		return had, nil
	}
	return kinds[s.Type()][0], nil
}

func (w *protoSource) enum(o *protoScope, s *connect.Schema) (string, error) {
	name, key := enumOf(s)
	name, err := w.name(name)
	if err != nil || o.types[name] != nil {
		return name, err
	}
	o.types[name] = s
	fmt.Fprintf(&o.inner, "%senum %s {\n", o.indent, name)
	for _, p := range s.Params() {
		symbol, found := strings.CutPrefix(p.Key, key+".")
		if !found {
			continue
		}
		n, err := strconv.ParseInt(p.Value, 10, 32)
		if err != nil || !protoName.MatchString(symbol) {
			return "", fmt.Errorf("%q = %q is no value of an enumeration", symbol, p.Value)
		}
		fmt.Fprintf(&o.inner, "%s  %s = %d;\n", o.indent, symbol, n)
	}
	o.inner.WriteString(o.indent + "}\n")
	return name, nil
}
