// Package protobuf parses and prints Protobuf schemas, given as source or as a descriptor, and checks whether one schema can read data
// written with another.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/protoutil"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace-io/millrace/internal/system/smallfile"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// Schema is a parsed Protobuf file.
type Schema struct {
	compiled
	// described has the options as messages, whoever wrote them.
	described *descriptorpb.FileDescriptorProto
	resolver  linker.Resolver
	expansion int64
	counting  Counting
}

// path is what a schema is called while it is compiled.
const path = "schema.proto"

// Parse reads a schema. Python's client sends descriptors in base64 in place of source.
func Parse(text string, references []format.Source) (*Schema, error) {
	text = smallfile.TrimMark(text)
	if err := checkDepth(text); err != nil {
		return nil, err
	}
	var all names
	all.file(text)
	for _, r := range references {
		all.file(r.Text)
	}
	account := work.SchemaAccount(format.MaxExpansion)
	defer account.Reset()
	if !account.Take(int(min(all.expansion(), format.MaxExpansion+1))) {
		return nil, format.ErrExpansion
	}
	c := newCompiler(known(references), builtins())
	result, err := c.compileSchema(text)
	if err != nil {
		return nil, err
	}
	s := &Schema{compiled: result, resolver: linker.ResolverFromFile(result.file), expansion: all.expansion()}
	if err := s.describe(); err != nil {
		return nil, err
	}
	// Otherwise JSON with the key address1 could fill the field address_1. The text and the serialized form are not affected.
	for _, f := range c.ambiguous {
		f.JsonName = f.Name
	}
	return s, nil
}

// explain gives the line of an error, and of the file when it is not the schema itself.
func explain(err reporter.ErrorWithPos) error {
	position := err.GetPosition()
	plain := errors.Unwrap(err)
	if plain == nil {
		plain = err
	}
	if position.Line == 0 {
		return plain
	}
	lineErr := &format.LineError{Line: position.Line, Err: plain}
	if position.Filename != path {
		return fmt.Errorf("%s: %w", position.Filename, lineErr)
	}
	return lineErr
}

// IsDescriptor reports whether a text is a descriptor in base64, and not source.
func IsDescriptor(text string) bool { return descriptor(text) != nil }

// descriptor reads base64 of a FileDescriptorProto, nil when the text is none.
func descriptor(text string) *descriptorpb.FileDescriptorProto {
	if strings.ContainsAny(text, ";{\"") {
		return nil
	}
	b, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil || len(b) == 0 {
		return nil
	}
	d := new(descriptorpb.FileDescriptorProto)
	if proto.Unmarshal(b, d) != nil || d.Name == nil && d.MessageType == nil && d.EnumType == nil {
		return nil
	}
	nameInJSON(d.Extension, d.MessageType)
	return d
}

// nameInJSON fills in the names that protoc leaves out of the descriptors in Python's code. The compiler takes "" for a name.
func nameInJSON(fields []*descriptorpb.FieldDescriptorProto, messages []*descriptorpb.DescriptorProto) {
	for _, f := range fields {
		if f.JsonName == nil {
			f.JsonName = proto.String(jsonName(f.GetName()))
		}
	}
	for _, m := range messages {
		nameInJSON(m.Field, nil)
		nameInJSON(m.Extension, m.NestedType)
	}
}

// checkDepth keeps nesting within what a recursive parser can bear.
func checkDepth(source string) error { return new(names).scan(source) }

// scan counts the declarations of a source, and checks its depth. It takes the longest word of a declaration for its name.
func (n *names) scan(source string) error {
	line, word, name := 1, 0, 0
	scopes := []int{0} // the length of the full name within each open bracket
	for i := 0; i < len(source); i++ {
		if c := rune(source[i]); c == '_' || unicode.IsLetter(c) || unicode.IsDigit(c) {
			word++
			name = max(name, word)
			continue
		}
		word = 0
		full := scopes[len(scopes)-1] + 1 + name
		switch c := source[i]; c {
		case '\n':
			line++
		case ';':
			n.declare(full)
			name = 0
		case '{', '[', '(', '<':
			n.declare(full)
			if scopes, name = append(scopes, full), 0; len(scopes)-1 > format.MaxDepth {
				return &format.LineError{Line: line, Err: fmt.Errorf("the schema is nested more than %d levels deep", format.MaxDepth)}
			}
		case '}', ']', ')', '>':
			if last := len(scopes) - 1; last > 0 {
				if name = 0; c != '}' { // the declaration continues
					name = scopes[last] - scopes[last-1] - 1
				}
				scopes = scopes[:last]
			}
		case '"', '\'':
			for i++; i < len(source) && source[i] != c && source[i] != '\n'; i++ {
				if source[i] == '\\' {
					i++
				}
			}
		case '/':
			switch rest := source[i:]; {
			case strings.HasPrefix(rest, "//"):
				if end := strings.IndexByte(rest, '\n'); end >= 0 {
					i += end - 1
				} else {
					return nil
				}
			case strings.HasPrefix(rest, "/*"):
				end := strings.Index(rest[2:], "*/")
				if end < 0 {
					return nil // the parser says so
				}
				line += strings.Count(rest[:end+4], "\n")
				i += end + 3
			}
		}
	}
	return nil
}

// describe makes the descriptor with all options as messages: the compiler leaves those of extensions as bytes.
func (s *Schema) describe() error {
	b, err := proto.Marshal(protoutil.ProtoFromFileDescriptor(s.file))
	if err != nil {
		return err
	}
	s.described = new(descriptorpb.FileDescriptorProto)
	return proto.UnmarshalOptions{Resolver: s.resolver}.Unmarshal(b, s.described)
}

// Serialized returns the FileDescriptorProto in base64, as clients that compile nothing want it.
func (s *Schema) Serialized() string {
	d := proto.Clone(s.described).(*descriptorpb.FileDescriptorProto)
	d.Name = proto.String("default.proto") // as Confluent's registry calls it
	for _, element := range elements(d) {
		if len(uninterpreted(element)) > 0 { // a client would try to interpret these unknown options
			setUninterpreted(element, nil)
		}
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(d)
	if err != nil {
		return s.Canonical()
	}
	return base64.StdEncoding.EncodeToString(b)
}

// Format knows "serialized".
func (s *Schema) Format(name string) string {
	if name == "serialized" {
		return s.Serialized()
	}
	return s.Canonical()
}

// File returns the descriptor, for serializers.
func (s *Schema) File() protoreflect.FileDescriptor { return s.file }

// Files returns the file with all that it imports, by their paths.
func (s *Schema) Files() *protoregistry.Files {
	files := new(protoregistry.Files)
	var add func(f protoreflect.FileDescriptor)
	add = func(f protoreflect.FileDescriptor) {
		if _, err := files.FindFileByPath(f.Path()); err == nil {
			return
		}
		for i := range f.Imports().Len() {
			add(f.Imports().Get(i).FileDescriptor)
		}
		files.RegisterFile(f) // the compiler has seen that no name stands twice
	}
	add(s.file)
	return files
}
