// Package catalog finds the current version of an Iceberg table, and replaces it on the condition that nobody else has.
package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
)

var (
	// ErrNotFound says that a table does not exist.
	ErrNotFound = errors.New("the table does not exist")
	// ErrExists says that a table cannot be created, because it exists.
	ErrExists = errors.New("the table exists")
	// ErrRefused says that a request had no effect. After any other error, a commit may have landed, or may still land.
	ErrRefused = errors.New("the catalog refused the request")
)

// Temporary reports whether what failed with an error of the table layer may succeed when it is repeated.
func Temporary(err error) bool { return storage.Temporary(err) }

// Catalog has tables with names such as "db.orders". Its methods may be called concurrently, and none of them repeats a commit.
type Catalog interface {
	// Load returns the current version of a table.
	Load(ctx context.Context, name string) (Version, error)
	// Create creates a table, and its namespace if necessary.
	Create(ctx context.Context, name string, d metadata.Definition) (Version, error)
	// Commit makes a change, unless what it depends on differs from base, and returns the result.
	Commit(ctx context.Context, name string, base Version, c metadata.Change) (Version, error)
	// Close closes the idle connections.
	Close()
}

// Version is a table at one moment.
type Version struct {
	Metadata *metadata.Table
	Location string // of the metadata file
	Store    storage.Store
}

// restKeys are the properties that only a REST catalog has, besides those that begin with headerPrefix.
var restKeys = []string{
	"uri", "prefix", "token", "credential", "scope", "oauth2-server-uri", "audience", "resource", "rest.auth.type", "rest.sigv4-enabled",
	"rest.signing-name", "rest.signing-region", "rest.access-key-id", "rest.secret-access-key", "rest.session-token",
}

const headerPrefix = "header."

// Keys are the supported properties of a catalog, besides "header.NAME". They have the names that Iceberg's library gives them.
var Keys = slices.Concat([]string{"type", "catalog-impl", "io-impl", "warehouse"}, restKeys, storage.Keys)

var (
	catalogClasses = map[string]string{"org.apache.iceberg.rest.RESTCatalog": "rest", "org.apache.iceberg.hadoop.HadoopCatalog": "hadoop"}
	// storageClasses are all served by the location's scheme.
	storageClasses = []string{"", "org.apache.iceberg.aws.s3.S3FileIO", "org.apache.iceberg.hadoop.HadoopFileIO", "org.apache.iceberg.io.ResolvingFileIO"}
)

// Open returns the catalog that properties describe: a REST catalog, or with type=hadoop the tables in a directory or a bucket. It refuses
// a property that would have no effect, and sends no request. Local files must be within the allowed directories.
func Open(properties map[string]string, allowed confine.Directories) (Catalog, error) {
	kind, err := kindOf(properties)
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		isHeader := strings.HasPrefix(key, headerPrefix)
		if !isHeader && !slices.Contains(Keys, key) {
			return nil, fmt.Errorf("the catalog property %s is not supported; remove it", key)
		}
		if kind != "rest" && (isHeader || slices.Contains(restKeys, key)) {
			return nil, fmt.Errorf("the catalog property %s has no effect unless type is rest", key)
		}
	}
	if class := properties["io-impl"]; !slices.Contains(storageClasses, class) {
		return nil, fmt.Errorf("the catalog property io-impl is %s; only S3 and local directories are supported", class)
	}
	if err := storage.Properties(properties).Check(); err != nil {
		return nil, fmt.Errorf("the catalog property %w", err)
	}
	if kind == "rest" {
		return openREST(maps.Clone(properties), allowed)
	}
	return openWarehouse(maps.Clone(properties), allowed)
}

// OpenReadOnly is Open for a program that only loads tables, and may lack the permission to write.
func OpenReadOnly(properties map[string]string, allowed confine.Directories) (Catalog, error) {
	c, err := Open(properties, allowed)
	if w, is := c.(*warehouse); is {
		w.readOnly = true
	}
	return c, err
}

func kindOf(properties map[string]string) (string, error) {
	class, kind := properties["catalog-impl"], strings.ToLower(properties["type"])
	switch {
	case class != "" && catalogClasses[class] == "":
		return "", fmt.Errorf("the catalog property catalog-impl is %s, which is not supported; use type=rest or type=hadoop", class)
	case class != "" && kind != "" && kind != catalogClasses[class]:
		return "", errors.New("the catalog properties type and catalog-impl name different catalogs; remove one")
	case kind != "" && kind != "rest" && kind != "hadoop":
		return "", fmt.Errorf("the catalog property type is %s, which is not supported; use rest, or hadoop for a table without a catalog", kind)
	case class == "" && kind == "" && properties["uri"] != "":
		return "rest", nil
	}
	return cmp.Or(kind, catalogClasses[class], "hadoop"), nil
}

// splitName returns the levels of a table's name. A record's field can choose the name, so no level may lead to another directory.
func splitName(name string) ([]string, error) {
	levels := strings.Split(name, ".")
	isForbidden := func(c rune) bool { return c == '/' || c == '\\' || unicode.IsControl(c) }
	if slices.Contains(levels, "") || !utf8.ValidString(name) || strings.ContainsFunc(name, isForbidden) {
		return nil, errors.New("the name of a table must be like db.orders, without empty parts, slashes or control characters")
	}
	return levels, nil
}
