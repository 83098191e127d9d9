package protobuf

import (
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// resolver finds the extensions and built-in types that a file names, before it is linked.
//
// protoc settles on the innermost scope that has the first part of a name, so in the package io.confluent.demo it looks for
// confluent.field_meta only under io.confluent. The resolver takes the innermost scope that has the whole name, which is the same
// wherever protoc succeeds.
type resolver struct {
	compiler *compiler
	file     *descriptorpb.FileDescriptorProto
	imports  linker.Files                   // in the order of file.Dependency
	visible  map[string]linker.File         // the imports and their public imports, by path
	declared map[protoreflect.FullName]bool // the types and extensions of the file itself
}

// newResolver compiles the imports of a file.
func (c *compiler) newResolver(parsed parser.Result) (*resolver, error) {
	r := &resolver{compiler: c, file: parsed.FileDescriptorProto(), visible: make(map[string]linker.File)}
	for _, name := range r.file.Dependency {
		_, given := c.texts[name]
		if err := r.addImport(name); err != nil && given {
			return nil, err
		} else if err != nil {
			return nil, explain(reporter.Error(importSpan(parsed, name), err))
		}
	}
	r.declared = make(map[protoreflect.FullName]bool)
	for name, element := range elements(r.file) {
		switch e := element.(type) {
		case *descriptorpb.DescriptorProto, *descriptorpb.EnumDescriptorProto:
			r.declared[name] = true
		case *descriptorpb.FieldDescriptorProto:
			if e.Extendee != nil {
				r.declared[name] = true
			}
		}
	}
	return r, nil
}

// importSpan returns where a file imports another.
func importSpan(parsed parser.Result, name string) ast.SourceSpan {
	if tree := parsed.AST(); tree != nil {
		for _, declaration := range tree.Decls {
			if node, isImport := declaration.(*ast.ImportNode); isImport && node.Name.AsString() == name {
				return tree.NodeInfo(node.Name)
			}
		}
	}
	return ast.UnknownSpan(parsed.FileNode().Name())
}

func (r *resolver) addImport(name string) error {
	file, err := r.compiler.load(name)
	if err == nil {
		r.imports = append(r.imports, file)
		r.makeVisible(file)
	}
	return err
}

func (r *resolver) makeVisible(file linker.File) {
	if r.visible[file.Path()] != nil {
		return
	}
	r.visible[file.Path()] = file
	for i := range file.Imports().Len() {
		if imported := file.Imports().Get(i); imported.IsPublic {
			r.makeVisible(file.FindImportByPath(imported.Path()))
		}
	}
}

// unknownOptions are the options of an element whose extensions no file declares. The text keeps them, as in Java's library.
type unknownOptions struct {
	element proto.Message
	options []*descriptorpb.UninterpretedOption
}

func (o unknownOptions) restore() { setUninterpreted(o.element, o.options) }

// qualify gives the extensions and built-in types their full names, and adds the built-in files that the file uses without an import.
// It takes the unknown options out of the file, for the caller to restore after linking.
func (r *resolver) qualify() (unknown []unknownOptions, _ error) {
	for name, element := range elements(r.file) {
		for _, typeName := range typeNames(element) {
			if typeName == nil || r.builtinFile(*typeName) == "" {
				continue
			}
			full, err := r.resolve(name.Parent(), *typeName)
			if err != nil {
				return nil, err
			}
			if full != "" {
				*typeName = full
			}
		}
		var known, others []*descriptorpb.UninterpretedOption
		for _, option := range uninterpreted(element) {
			switch found, err := r.qualifyOption(name.Parent(), option); {
			case err != nil:
				return nil, err
			case found:
				known = append(known, option)
			default:
				others = append(others, option)
			}
		}
		if others != nil {
			setUninterpreted(element, known)
			unknown = append(unknown, unknownOptions{element, others})
		}
	}
	return unknown, nil
}

// qualifyOption leaves an option as it is unless it finds all its extensions.
func (r *resolver) qualifyOption(scope protoreflect.FullName, option *descriptorpb.UninterpretedOption) (found bool, err error) {
	names := make([]string, len(option.Name))
	for i, part := range option.Name {
		names[i] = part.GetNamePart()
		if !part.GetIsExtension() {
			continue
		}
		if names[i], err = r.resolve(scope, names[i]); names[i] == "" {
			return false, err
		}
	}
	for i, part := range option.Name {
		part.NamePart = &names[i]
	}
	return true, nil
}

// resolve returns a name in full, with its leading dot, or "" if nothing has that name. It imports a built-in file that is missing.
func (r *resolver) resolve(scope protoreflect.FullName, name string) (string, error) {
	if full := r.find(scope, name); full != "" {
		return full, nil
	}
	missing := r.builtinFile(name)
	if missing == "" || slices.Contains(r.file.Dependency, missing) {
		return "", nil
	}
	r.file.Dependency = append(r.file.Dependency, missing)
	if err := r.addImport(missing); err != nil {
		return "", err
	}
	return r.find(scope, name), nil
}

func (r *resolver) builtinFile(name string) string {
	return r.compiler.builtins[protoreflect.FullName(strings.TrimPrefix(name, "."))]
}

func (r *resolver) find(scope protoreflect.FullName, name string) string {
	name, absolute := strings.CutPrefix(name, ".")
	if absolute {
		scope = ""
	}
	for ; ; scope = scope.Parent() {
		if full := scope.Append(protoreflect.Name(name)); r.has(full) {
			return "." + string(full)
		}
		if scope == "" {
			return ""
		}
	}
}

func (r *resolver) has(name protoreflect.FullName) bool {
	if r.declared[name] {
		return true
	}
	for _, file := range r.visible {
		if file.FindDescriptorByName(name) != nil {
			return true
		}
	}
	return false
}
