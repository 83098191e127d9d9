package catalog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func definition(properties map[string]string) metadata.Definition {
	return metadata.Definition{Schema: must(schema.New([]schema.Field{{Name: "id", Type: schema.Type{Kind: schema.Long}}})), Properties: properties}
}

func setting(value string) metadata.Change {
	return metadata.Change{Properties: map[string]string{"by": value}}
}

// newWarehouse returns a catalog with the table db.t, which keeps two earlier versions, and the directory of its metadata.
func newWarehouse(t *testing.T) (c Catalog, first Version, directory string) {
	root := t.TempDir()
	c = must(Open(map[string]string{"warehouse": root}, nil))
	first = must(c.Create(t.Context(), "db.t", definition(map[string]string{metadata.DeleteVersionsKey: "true", metadata.PreviousVersionsKey: "2"})))
	return c, first, filepath.Join(root, "db", "t", "metadata")
}

func namesIn(directory string) (names string) {
	for _, entry := range must(os.ReadDir(directory)) {
		names += strings.TrimSuffix(entry.Name(), versionSuffix) + " "
	}
	return names + string(must(os.ReadFile(filepath.Join(directory, hintName))))
}

func TestOfTwoCommitsOnOneVersionTheSecondIsRefused(t *testing.T) {
	c, first, directory := newWarehouse(t)
	must(c.Commit(t.Context(), "db.t", first, setting("one")))
	_, err := c.Commit(t.Context(), "db.t", first, setting("two"))
	if got := must(c.Load(t.Context(), "db.t")).Metadata.Properties["by"]; !errors.Is(err, ErrRefused) || !Temporary(err) || got != "one" {
		t.Errorf("%v; the table is that of writer %s", err, got)
	}
	if _, err := c.Create(t.Context(), "db.t", definition(nil)); !errors.Is(err, ErrExists) || namesIn(directory) != "v1 v2 version-hint.text 2" {
		t.Errorf("%v; the files are %s", err, namesIn(directory))
	}
}

func TestAWriterThatCreatesADeletedVersionAgainHasNotCommitted(t *testing.T) {
	c, first, directory := newWarehouse(t)
	v := first
	for range 5 {
		v = must(c.Commit(t.Context(), "db.t", v, setting("quick")))
	}
	if got := namesIn(directory); got != "v4 v5 v6 version-hint.text 6" {
		t.Errorf("the files are %s", got)
	}
	_, err := c.Commit(t.Context(), "db.t", first, setting("paused"))
	if got := must(c.Load(t.Context(), "db.t")).Metadata.Properties["by"]; !Temporary(err) || got != "quick" {
		t.Errorf("%v; the table is that of the %s writer", err, got)
	}
}

func TestOnlyAWriterRepairsTheHint(t *testing.T) {
	c, first, directory := newWarehouse(t)
	second := must(c.Commit(t.Context(), "db.t", first, setting("crashed")))
	must(0, os.WriteFile(filepath.Join(directory, hintName), []byte("1"), 0o644))
	reader := must(OpenReadOnly(map[string]string{"warehouse": filepath.Join(directory, "../../..")}, nil))
	for _, step := range []struct {
		Catalog
		hint string
	}{{reader, " 1"}, {c, " 2"}} {
		if got := must(step.Load(t.Context(), "db.t")); got.Location != second.Location || !strings.HasSuffix(namesIn(directory), step.hint) {
			t.Errorf("%s was loaded, and the files are %s; want the hint%s", got.Location, namesIn(directory), step.hint)
		}
	}
}

func TestDirectoriesThatMustNotBeWrittenTo(t *testing.T) {
	c, first, directory := newWarehouse(t)
	sibling := func(name string) string { return filepath.Join(directory, "../..", name, "metadata") }
	must(0, os.CopyFS(sibling("copy"), os.DirFS(directory)))
	for name, file := range map[string]string{"packed": "v1.gz.metadata.json", "hive": "00000-5f2c.metadata.json"} {
		must(0, errors.Join(os.MkdirAll(sibling(name), 0o755), os.WriteFile(filepath.Join(sibling(name), file), nil, 0o644)))
	}
	for name, want := range map[string]string{
		"db.copy": "moved or copied", "db.packed": "compressed metadata", "db.hive": "belongs to a catalog",
		"db..t": "empty parts", "../t": "empty parts", "db/t": "slashes", "db.t\n": "control characters",
	} {
		_, err := c.Load(t.Context(), name)
		if errors.Is(err, ErrNotFound) {
			_, err = c.Create(t.Context(), name, definition(nil))
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", name, err, want)
		}
	}
	otherSpelling := must(Open(map[string]string{"warehouse": "file://" + strings.TrimSuffix(first.Metadata.Location, "db/t")}, nil))
	if _, err := otherSpelling.Load(t.Context(), "db.t"); err != nil {
		t.Error(err)
	}
}

func TestOpenRefusesByName(t *testing.T) {
	for properties, want := range map[string]string{
		"":                                     "property warehouse",
		"type=glue":                            "type is glue",
		"type=rest":                            "uri must be a URL",
		"uri=thrift://localhost:9083":          "uri must be a URL",
		"catalog-impl=com.example.Catalog":     "catalog-impl is com.example.Catalog",
		"warehouse=gs://lake":                  "gs://lake is not supported",
		"warehouse=/lake token=t":              "token has no effect unless type is rest",
		"warehouse=/lake cache-enabled=true":   "cache-enabled is not supported",
		"warehouse=/lake io-impl=com.example":  "io-impl is com.example",
		"warehouse=/lake s3.endpoint=host":     "s3.endpoint must be a URL",
		"warehouse=/lake s3.access-key-id=a":   "s3.secret-access-key must be set together",
		"warehouse=/lake s3.sse.key=k":         "s3.sse.key has no effect",
		"warehouse=/lake s3.sse.type=dsse-kms": "s3.sse.type is dsse-kms",

		"uri=http://localhost rest.auth.type=basic":             "rest.auth.type is basic",
		"uri=http://localhost rest.auth.type=none token=t":      "token has no effect",
		"uri=http://localhost audience=a":                       "audience has no effect",
		"uri=http://localhost rest.signing-name=glue":           "rest.signing-name has no effect",
		"uri=http://localhost credential=c oauth2-server-uri=a": "oauth2-server-uri must be a URL",
	} {
		if _, err := Open(propertiesOf(properties), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", properties, err, want)
		}
	}
}

func propertiesOf(text string) map[string]string {
	all := map[string]string{}
	for property := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(property, "=")
		all[key] = value
	}
	return all
}
