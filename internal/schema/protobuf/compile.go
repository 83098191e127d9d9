package protobuf

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// compiler links a schema with its imports. It runs the stages of protocompile itself, because Confluent's Java library writes and
// reads schemas that protoc refuses, and each difference needs a step between two stages:
//
//	a package such as shop-db.public.2024_orders    packages.go
//	a message with the option map_entry             map_entries.go
//	no import for a built-in option or type         resolve.go
//	an option that protoc cannot resolve            resolve.go
//	two enums with a value of the same name         conflicts.go
//	an enum without zero, or with aliases           conflicts.go
//	two fields with the same JSON name              conflicts.go
//
// None of these steps changes the descriptor of a file that protoc accepts.
type compiler struct {
	texts    map[string]string                // by the paths that import them
	builtins map[protoreflect.FullName]string // the path of the built-in file that declares each name
	symbols  linker.Symbols
	linked   map[string]linker.File // by path; nil while the imports of the file are compiled
	// ambiguous are the fields whose JSON name is not unique in their message.
	ambiguous []*descriptorpb.FieldDescriptorProto
}

// compiled is a linked file, with what its text said that its descriptor does not.
type compiled struct {
	file    linker.File
	layout  layout
	imports int // the number of leading imports that the source has; the compiler has added the others
}

const descriptorPath = "google/protobuf/descriptor.proto"

var standardImports = protocompile.WithStandardImports(protocompile.ResolverFunc(func(string) (protocompile.SearchResult, error) {
	return protocompile.SearchResult{}, protoregistry.NotFound
}))

func newCompiler(texts map[string]string, builtins map[protoreflect.FullName]string) *compiler {
	return &compiler{texts: texts, builtins: builtins, linked: make(map[string]linker.File)}
}

// compileSchema compiles the schema itself.
func (c *compiler) compileSchema(text string) (_ compiled, err error) {
	defer func() {
		if cause := recover(); cause != nil { // the linker trusts a descriptor to be well formed
			err = fmt.Errorf("the schema cannot be compiled: %v", cause)
		}
	}()
	return c.compile(path, text)
}

// load returns an imported file, and compiles it once.
func (c *compiler) load(name string) (linker.File, error) {
	if file, seen := c.linked[name]; file != nil {
		return file, nil
	} else if seen {
		return nil, fmt.Errorf("cycle found in imports: %q imports itself", name)
	}
	if text, found := c.texts[name]; found {
		result, err := c.compile(name, text)
		return result.file, err
	}
	standard, err := standardImports.FindFileByPath(name)
	if err != nil {
		return nil, fmt.Errorf("%q is none of the schema's references", name)
	}
	file, err := linker.NewFileRecursive(standard.Desc)
	if err == nil {
		c.linked[name] = file
	}
	return file, err
}

func (c *compiler) compile(name, text string) (compiled, error) {
	c.linked[name] = nil
	parsed, written, err := parseFile(name, text)
	if err != nil {
		return compiled{}, err
	}
	file := parsed.FileDescriptorProto()
	result := compiled{layout: written, imports: len(file.Dependency)}
	names, err := c.newResolver(parsed)
	if err != nil {
		return compiled{}, err
	}
	unknown, err := names.qualify()
	if err != nil {
		return compiled{}, err
	}
	linked, err := c.link(parsed, names.imports)
	if err != nil {
		return compiled{}, err
	}
	for _, option := range unknown {
		option.restore()
	}
	file.SourceCodeInfo = nil
	linked.RemoveAST()
	c.linked[name] = linked
	result.file = linked
	return result, nil
}

// parseFile reads source, or a descriptor in base64.
func parseFile(name, text string) (parser.Result, layout, error) {
	if d := descriptor(text); d != nil {
		d.Name = proto.String(name)
		return parser.ResultWithoutAST(d), declaredOrder, nil
	}
	if err := checkDepth(text); err != nil {
		return nil, 0, err
	}
	parsed, written, err := parseSource(name, text)
	if err != nil && strings.Contains(err.Error(), `edition value "2024"`) && edition2024.MatchString(text) {
		return parseEdition2024(name, text)
	}
	if err != nil {
		return parseEscaped(name, text, err)
	}
	return parsed, written, nil
}

var edition2024 = regexp.MustCompile(`\b(edition\s*=\s*["'])2024`)

// parseEdition2024 reads an edition that protocompile links, but does not parse. The registry accepts it as a descriptor, and stores it as
// text. Its messages have the grammar and the encoding of edition 2023. Its words export, local and import option remain errors.
func parseEdition2024(name, text string) (parser.Result, layout, error) {
	parsed, written, err := parseFile(name, edition2024.ReplaceAllString(text, "${1}2023"))
	if err == nil {
		parsed.FileDescriptorProto().Edition = descriptorpb.Edition_EDITION_2024.Enum()
	}
	return parsed, written, err
}

// link resolves the names of a file, interprets its options, and validates it.
func (c *compiler) link(parsed parser.Result, imports linker.Files) (linker.Result, error) {
	file := parsed.FileDescriptorProto()
	var overrides []options.InterpreterOption
	if _, given := c.texts[descriptorPath]; given && file.GetName() != descriptorPath {
		if own, err := c.load(descriptorPath); err == nil { // a file that imports it has failed with this error already
			overrides = append(overrides, options.WithOverrideDescriptorProto(own))
		}
	}
	handler := tolerate().Handler
	restoreValues := scopeEnumValues(file, &c.symbols)
	linked, err := linker.Link(parsed, imports, &c.symbols, handler)
	if err != nil {
		return nil, err
	}
	restoreValues()
	if _, err := options.InterpretOptions(linked, handler, overrides...); err != nil {
		return nil, err
	}
	lenient := tolerate(jsonFieldConflict, jsonEnumConflict, nonzeroFirstValue)
	if err := linked.ValidateOptions(lenient.Handler, &c.symbols); err != nil {
		return nil, err
	}
	if lenient.met[jsonFieldConflict] {
		c.ambiguous = append(c.ambiguous, ambiguousFields(file.MessageType)...)
	}
	return linked, nil
}

// tolerance is a handler that stops at the first error which contains none of some phrases. The errors of protocompile have no types to
// tell them apart.
type tolerance struct {
	*reporter.Handler
	met map[string]bool // the phrases of the errors that it has tolerated
}

func tolerate(phrases ...string) tolerance {
	met := make(map[string]bool)
	return tolerance{met: met, Handler: reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		for _, phrase := range phrases {
			if strings.Contains(err.Error(), phrase) {
				met[phrase] = true
				return nil
			}
		}
		return explain(err)
	}, nil))}
}
