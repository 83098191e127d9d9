package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/system/smallfile"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

// NameHelp says how a flag names a schema.
const NameHelp = "a file (.avsc, .json, .proto) or SUBJECT[:VERSION]; #MESSAGE after it selects a Protobuf message"

// Named returns the schema of a file, or else of SUBJECT[:VERSION] with its id. The id of a file is 0.
func Named(ctx context.Context, registry *serde.Registry, name string) (_ format.Schema, id int, _ error) {
	if isFile(name) {
		s, err := Read(name, "")
		return s, 0, err
	}
	s, id, err := registry.Version(ctx, name)
	if err != nil {
		return s, 0, noFile(name, explainSubject(ctx, registry.Client(), name, err))
	}
	return s, id, nil
}

func isFile(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.IsDir() || errors.Is(err, fs.ErrPermission)
}

func noFile(name string, ofSubject error) error {
	return fmt.Errorf("there is no file %s, and %w", name, ofSubject)
}

// References reads the values of --reference.
func References(words []string) (all []format.Reference, _ error) {
	for _, word := range words {
		name, target, found := strings.Cut(word, "=")
		subject, version, versioned := subjects.SplitVersion(target)
		if !found || !versioned {
			return nil, command.Usagef("--reference is %q; it is NAME=SUBJECT:VERSION", word)
		}
		all = append(all, format.Reference{Name: name, Subject: subject, Version: version})
	}
	return all, nil
}

// Lookups sets how a reader of records finds schemas. A registry that was not named is an error only for the records that need it.
func (f *RegistryFlag) Lookups(cfg *query.Config) error {
	registry, unknown := (*serde.Registry)(nil), errors.New("--registry is off")
	if f.URL != "off" {
		if registry, unknown = f.Dial(); unknown != nil && f.command.Flags().Changed("registry") {
			return unknown
		}
		cfg.Schemas = explained(registry.ParseID, unknown)
		cfg.SchemaByGUID = explained(registry.ParseGUID, unknown)
		if unknown == nil {
			cfg.SchemaHistory = decode.HistoryOf(registry)
		}
	}
	cfg.SchemaByName = func(ctx context.Context, name string) (format.Parsed, error) {
		if isFile(name) {
			return parseFile(name)
		}
		if unknown != nil {
			return nil, noFile(name, unknown)
		}
		s, _, err := Named(ctx, registry, name)
		if err != nil {
			return nil, err
		}
		return registry.Parse(ctx, s)
	}
	return nil
}

type lookupBy[K any] = func(context.Context, K) (format.Parsed, error)

// explained wraps a lookup so that a connection error names the registry. If unknown is not nil, every call fails with that error instead.
func explained[K any](lookup lookupBy[K], unknown error) lookupBy[K] {
	return func(ctx context.Context, key K) (format.Parsed, error) {
		if unknown != nil {
			return nil, unknown
		}
		parsed, err := lookup(ctx, key)
		if _, away := errors.AsType[*url.Error](err); away {
			err = ExplainRegistry(err)
		}
		return parsed, err
	}
}

// parseFile reads a schema without a registry.
func parseFile(file string) (parsed format.Parsed, err error) {
	s, err := Read(file, "")
	switch {
	case err != nil:
		return nil, err
	case s.Type == format.Protobuf:
		var imports []format.Source
		if imports, err = importsOf(filepath.Dir(file), s.Text, nil); err == nil {
			parsed, err = protobuf.Parse(s.Text, imports)
		}
	case s.Type == format.JSON:
		parsed, err = jsonschema.Parse(s.Text, nil)
	default:
		parsed, err = avro.Parse(s.Text, nil, avro.Options{})
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return parsed, nil
}

var protoImport = regexp.MustCompile(`\bimport\s+(?:public\s+|weak\s+)?(?:"([^"]+)"|'([^']+)')`)

// importsOf adds the files that a text of Protobuf imports. It looks in a directory and then in the working directory, and leaves a file
// that is in neither to the compiler, which has Google's and names the others.
func importsOf(dir, text string, found []format.Source) ([]format.Source, error) {
	for _, m := range protoImport.FindAllStringSubmatch(text, -1) {
		name := cmp.Or(m[1], m[2])
		if !filepath.IsLocal(name) || slices.ContainsFunc(found, func(s format.Source) bool { return s.Name == name }) {
			continue
		}
		imported, err := smallfile.ReadText(filepath.Join(dir, name), smallfile.Slashes)
		if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
			imported, err = smallfile.ReadText(name, smallfile.Slashes)
		}
		if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
			continue
		}
		if err == nil {
			found, err = importsOf(dir, imported, append(found, format.Source{Name: name, Text: imported}))
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}
