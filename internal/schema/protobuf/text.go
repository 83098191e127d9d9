package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Canonical writes the file from its descriptor, so that source and descriptor of a schema have the same text: types
// by their full names, first messages, then enums, extensions and services.
func (s *Schema) Canonical() string { return s.write(false, s.layout) }

// Normal is like Canonical, but sorts imports, fields and enum values.
func (s *Schema) Normal() string { return s.write(true, s.layout) }

// A layout says how maps and nested messages are written. A record names its message by its index among the nested types, and the
// entry type of a map takes an index too.
type layout uint8

const (
	declaredOrder   layout = iota // each nested message keeps its index
	explicitEntries               // likewise, with a message for each entry type; Confluent's Java deserializer counts only those
	fieldsFirst                   // renumbers the messages that precede a map; stored schemas may have it
)

// Variants returns the canonical or normal texts under which a registry may have stored the schema. They describe the same messages, but
// a nested message can have another index in them.
func (s *Schema) Variants(normal bool) []string {
	return slices.Compact([]string{s.write(normal, explicitEntries), s.write(normal, declaredOrder), s.write(normal, fieldsFirst)})
}

func (s *Schema) write(normal bool, layout layout) string {
	d := s.described
	w := &writer{normal: normal, layout: layout, labels: d.GetSyntax() == "" || d.GetSyntax() == "proto2"}
	if syntax := d.GetSyntax(); syntax == "editions" {
		w.line("edition = %q;", strings.TrimPrefix(d.GetEdition().String(), "EDITION_"))
	} else {
		w.line("syntax = %q;", cmp.Or(syntax, "proto2"))
	}
	if d.GetPackage() != "" {
		w.line("package %s;", d.GetPackage())
	}
	imports := make([]string, s.imports)
	for i, name := range d.Dependency[:s.imports] {
		how := ""
		if slices.Contains(d.PublicDependency, int32(i)) {
			how = "public "
		}
		imports[i] = fmt.Sprintf("import %s%s;", how, quote(name))
	}
	if normal {
		slices.Sort(imports)
	}
	w.block(len(imports), func(i int) { w.line("%s", imports[i]) })
	options := w.options(d.Options)
	w.block(len(options), func(i int) { w.line("option %s;", options[i]) })
	w.block(len(d.MessageType), func(i int) { w.message(d.MessageType[i]) })
	w.block(len(d.EnumType), func(i int) { w.enum(d.EnumType[i]) })
	w.extensions(d.Extension)
	w.block(len(d.Service), func(i int) { w.service(d.Service[i]) })
	return w.b.String()
}

type writer struct {
	b      strings.Builder
	depth  int
	normal bool
	layout layout
	labels bool // proto2 says "optional"
}

func (w *writer) line(format string, args ...any) {
	w.b.WriteString(strings.Repeat("  ", w.depth))
	fmt.Fprintf(&w.b, format+"\n", args...)
}

// block writes things below an empty line, on the highest level.
func (w *writer) block(n int, write func(i int)) {
	if n > 0 && w.depth == 0 {
		w.b.WriteByte('\n')
	}
	for i := range n {
		write(i)
	}
}

func (w *writer) within(head string, write func()) {
	w.line("%s {", head)
	w.depth++
	write()
	w.depth--
	w.line("}")
}

func (w *writer) message(m *descriptorpb.DescriptorProto) {
	w.within("message "+m.GetName(), func() { w.body(m) })
}

func (w *writer) body(m *descriptorpb.DescriptorProto) {
	w.reserved(m.ReservedRange, m.ReservedName)
	for _, o := range w.options(m.Options) {
		w.line("option %s;", o)
	}
	remaining := w.fields(m)
	for _, r := range m.ExtensionRange {
		w.line("extensions %s;", span(r.GetStart(), r.GetEnd()-1, maxField))
	}
	for _, n := range remaining {
		w.message(n)
	}
	for _, e := range m.EnumType {
		w.enum(e)
	}
	w.extensions(m.Extension)
}

// fields writes the fields and oneofs of a message, with the nested messages that must precede them. It returns the other ones.
func (w *writer) fields(m *descriptorpb.DescriptorProto) (remaining []*descriptorpb.DescriptorProto) {
	nested := make(map[string]*descriptorpb.DescriptorProto, len(m.NestedType))
	for _, n := range m.NestedType {
		nested[n.GetName()] = n
	}
	implicit := make(map[*descriptorpb.DescriptorProto]bool)
	for _, f := range m.Field {
		implicit[w.declaredBy(nested, f)] = true
	}
	remaining = slices.Clone(m.NestedType)
	for _, statement := range w.statements(m) {
		for _, f := range statement {
			for w.layout != fieldsFirst && w.declaredBy(nested, f) != nil && len(remaining) > 0 {
				next := remaining[0]
				remaining = remaining[1:]
				if implicit[next] { // f takes this index
					break
				}
				w.message(next)
			}
		}
		if index := int(statement[0].GetOneofIndex()); !inOneof(statement[0]) || index < 0 || index >= len(m.OneofDecl) {
			w.field(nested, statement[0])
			continue
		}
		o := m.OneofDecl[statement[0].GetOneofIndex()]
		w.within("oneof "+o.GetName(), func() {
			for _, option := range w.options(o.Options) {
				w.line("option %s;", option)
			}
			for _, f := range statement {
				w.field(nested, f)
			}
		})
	}
	return slices.DeleteFunc(remaining, func(n *descriptorpb.DescriptorProto) bool { return implicit[n] })
}

func inOneof(f *descriptorpb.FieldDescriptorProto) bool {
	return f.OneofIndex != nil && !f.GetProto3Optional()
}

// statements returns each plain field by itself, and then the fields of each oneof. A message with a group keeps its declared order,
// because a record can name a group by its index.
func (w *writer) statements(m *descriptorpb.DescriptorProto) (all [][]*descriptorpb.FieldDescriptorProto) {
	oneofOf := func(f *descriptorpb.FieldDescriptorProto) int32 {
		if inOneof(f) {
			return f.GetOneofIndex()
		}
		return -1
	}
	fields := slices.Clone(m.Field)
	if w.layout == fieldsFirst || !slices.ContainsFunc(fields, isGroup) {
		slices.SortStableFunc(fields, func(a, b *descriptorpb.FieldDescriptorProto) int {
			if w.normal && oneofOf(a) == oneofOf(b) {
				return cmp.Compare(a.GetNumber(), b.GetNumber())
			}
			return cmp.Compare(oneofOf(a), oneofOf(b))
		})
	}
	for i, f := range fields {
		if i == 0 || !inOneof(f) || oneofOf(f) != oneofOf(fields[i-1]) {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], f)
	}
	return all
}

const maxField = 1<<29 - 1

func span(from, to, limit int32) string {
	switch {
	case to >= limit:
		return fmt.Sprintf("%d to max", from)
	case from == to:
		return strconv.Itoa(int(from))
	}
	return fmt.Sprintf("%d to %d", from, to)
}

func (w *writer) reserved(ranges []*descriptorpb.DescriptorProto_ReservedRange, names []string) {
	ranges, names = slices.Clone(ranges), slices.Clone(names)
	if w.normal {
		slices.SortFunc(ranges, func(a, b *descriptorpb.DescriptorProto_ReservedRange) int { return int(a.GetStart() - b.GetStart()) })
		slices.Sort(names)
	}
	for _, r := range ranges {
		w.line("reserved %s;", span(r.GetStart(), r.GetEnd()-1, maxField))
	}
	for _, name := range names {
		w.line("reserved %s;", quote(name))
	}
}

func last(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

func typeOf(f *descriptorpb.FieldDescriptorProto) string {
	if f.GetTypeName() != "" {
		return f.GetTypeName()
	}
	return strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
}

// declaredBy returns the nested type that the text of a field declares: a group, or the entry of a map. It is nil for other fields.
func (w *writer) declaredBy(nested map[string]*descriptorpb.DescriptorProto, f *descriptorpb.FieldDescriptorProto) *descriptorpb.DescriptorProto {
	n := nested[last(f.GetTypeName())]
	isMap := n.GetOptions().GetMapEntry() && strings.EqualFold(n.GetName(), jsonName(f.GetName())+"Entry")
	if isGroup(f) || (isMap && w.layout != explicitEntries) {
		return n
	}
	return nil
}

func isGroup(f *descriptorpb.FieldDescriptorProto) bool {
	return f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP
}

// field writes a field. Nested are the messages within that of the field, nil for extensions.
func (w *writer) field(nested map[string]*descriptorpb.DescriptorProto, f *descriptorpb.FieldDescriptorProto) {
	label, kind := "", typeOf(f)
	entry := w.declaredBy(nested, f)
	switch {
	case entry.GetOptions().GetMapEntry():
		kind = fmt.Sprintf("map<%s, %s>", typeOf(entry.Field[0]), typeOf(entry.Field[1]))
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
		label = "repeated "
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED:
		label = "required "
	case f.GetProto3Optional() || w.labels && f.OneofIndex == nil:
		label = "optional "
	}
	var options []string
	if f.DefaultValue != nil {
		value := f.GetDefaultValue()
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_STRING {
			value = quote(value)
		} else if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_BYTES {
			value = `"` + value + `"` // escaped already
		}
		options = append(options, "default = "+value)
	}
	if f.JsonName != nil && f.GetJsonName() != jsonName(f.GetName()) {
		options = append(options, "json_name = "+quote(f.GetJsonName()))
	}
	options = append(options, w.options(f.Options)...)
	if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP && entry != nil {
		w.within(fmt.Sprintf("%sgroup %s = %d%s", label, last(f.GetTypeName()), f.GetNumber(), bracketed(options)), func() { w.body(entry) })
		return
	}
	w.line("%s%s %s = %d%s;", label, kind, f.GetName(), f.GetNumber(), bracketed(options))
}

func bracketed(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

// jsonName is what a field is called in JSON when it isn't told.
func jsonName(name string) string {
	var b []byte
	up := false
	for i := range len(name) {
		c := name[i]
		switch {
		case c == '_':
			up = true
			continue
		case up && c >= 'a' && c <= 'z':
			c -= 'a' - 'A'
		}
		up = false
		b = append(b, c)
	}
	return string(b)
}

func (w *writer) enum(e *descriptorpb.EnumDescriptorProto) {
	w.within("enum "+e.GetName(), func() {
		for _, r := range e.ReservedRange {
			w.line("reserved %s;", span(r.GetStart(), r.GetEnd(), math.MaxInt32))
		}
		for _, name := range e.ReservedName {
			w.line("reserved %s;", quote(name))
		}
		for _, o := range w.options(e.Options) {
			w.line("option %s;", o)
		}
		values := slices.Clone(e.Value)
		if w.normal {
			slices.SortStableFunc(values, func(a, b *descriptorpb.EnumValueDescriptorProto) int {
				return cmp.Or(cmp.Compare(a.GetNumber(), b.GetNumber()), strings.Compare(a.GetName(), b.GetName()))
			})
		}
		for _, v := range values {
			w.line("%s = %d%s;", v.GetName(), v.GetNumber(), bracketed(w.options(v.Options)))
		}
	})
}

func (w *writer) extensions(fields []*descriptorpb.FieldDescriptorProto) {
	w.block(len(fields), func(i int) {
		w.within("extend "+fields[i].GetExtendee(), func() { w.field(nil, fields[i]) })
	})
}

func (w *writer) service(s *descriptorpb.ServiceDescriptorProto) {
	w.within("service "+s.GetName(), func() {
		for _, o := range w.options(s.Options) {
			w.line("option %s;", o)
		}
		stream := map[bool]string{true: "stream "}
		for _, m := range s.Method {
			head := fmt.Sprintf("rpc %s (%s%s) returns (%s%s)", m.GetName(), stream[m.GetClientStreaming()], m.GetInputType(), stream[m.GetServerStreaming()], m.GetOutputType())
			options := w.options(m.Options)
			if len(options) == 0 {
				w.line("%s;", head)
				continue
			}
			w.within(head, func() {
				for _, o := range options {
					w.line("option %s;", o)
				}
			})
		}
	})
}

// options writes each option as name = value, in the order of their numbers. Unknown options follow in their own order.
func (w *writer) options(m proto.Message) []string {
	var all []string
	for _, f := range set(m.ProtoReflect()) {
		if (f.Name() == "map_entry" && !m.ProtoReflect().Get(f).Bool()) || f.Name() == "uninterpreted_option" {
			continue
		}
		name := string(f.Name())
		if f.IsExtension() {
			name = "(." + string(f.FullName()) + ")"
		}
		v := m.ProtoReflect().Get(f)
		if f.IsList() {
			for i := range v.List().Len() {
				all = append(all, name+" = "+value(f, v.List().Get(i)))
			}
			continue
		}
		all = append(all, name+" = "+value(f, v))
	}
	for _, o := range m.(optionsMessage).GetUninterpretedOption() {
		all = append(all, unknownName(o)+" = "+unknownValue(o))
	}
	return all
}

func unknownName(o *descriptorpb.UninterpretedOption) string {
	parts := make([]string, len(o.Name))
	for i, part := range o.Name {
		parts[i] = part.GetNamePart()
		if part.GetIsExtension() {
			parts[i] = "(" + parts[i] + ")"
		}
	}
	return strings.Join(parts, ".")
}

func unknownValue(o *descriptorpb.UninterpretedOption) string {
	switch {
	case o.IdentifierValue != nil:
		return o.GetIdentifierValue()
	case o.PositiveIntValue != nil:
		return strconv.FormatUint(o.GetPositiveIntValue(), 10)
	case o.NegativeIntValue != nil:
		return strconv.FormatInt(o.GetNegativeIntValue(), 10)
	case o.DoubleValue != nil:
		return floatText(o.GetDoubleValue())
	case o.AggregateValue != nil:
		return "{ " + o.GetAggregateValue() + " }"
	}
	return quote(string(o.StringValue))
}

func floatText(f float64) string {
	return strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(f, 'g', -1, 64), "+"))
}

// set lists the fields of a message that have a value.
func set(m protoreflect.Message) []protoreflect.FieldDescriptor {
	var fields []protoreflect.FieldDescriptor
	if m.IsValid() {
		m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
			fields = append(fields, f)
			return true
		})
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	return fields
}

// value writes one value in Protobuf's text format.
func value(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.StringKind:
		return quote(v.String())
	case protoreflect.BytesKind:
		return quote(string(v.Bytes()))
	case protoreflect.EnumKind:
		if named := f.Enum().Values().ByNumber(v.Enum()); named != nil {
			return string(named.Name())
		}
		return strconv.Itoa(int(v.Enum()))
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return floatText(v.Float())
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return "{ " + message(v.Message()) + "}"
	}
	return fmt.Sprint(v.Interface())
}

func message(m protoreflect.Message) string {
	var b strings.Builder
	for _, f := range set(m) {
		name := string(f.Name())
		if f.IsExtension() {
			name = "[" + string(f.FullName()) + "]"
		}
		v := m.Get(f)
		switch {
		case f.IsMap():
			var entries []string
			v.Map().Range(func(k protoreflect.MapKey, item protoreflect.Value) bool {
				entries = append(entries, fmt.Sprintf("%s: { key: %s value: %s } ", name, value(f.MapKey(), k.Value()), value(f.MapValue(), item)))
				return true
			})
			slices.Sort(entries)
			b.WriteString(strings.Join(entries, ""))
		case f.IsList():
			for i := range v.List().Len() {
				fmt.Fprintf(&b, "%s: %s ", name, value(f, v.List().Get(i)))
			}
		default:
			fmt.Fprintf(&b, "%s: %s ", name, value(f, v))
		}
	}
	return b.String()
}

// quote writes a string literal of Protobuf.
func quote(s string) string {
	b := []byte{'"'}
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c == '\n':
			b = append(b, `\n`...)
		case c < ' ' || c == 0x7f:
			b = fmt.Appendf(b, `\%03o`, c)
		default:
			b = append(b, c)
		}
	}
	return string(append(b, '"'))
}
