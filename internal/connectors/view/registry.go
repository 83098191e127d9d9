package view

import (
	"context"
	"maps"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

// dialRegistry gives a query the view's schema registry, if it has one.
func dialRegistry(c connect.Config, cfg *query.Config) (*serde.Registry, error) {
	if keyRegistry.Get(c) == "" {
		return nil, nil
	}
	props := maps.Clone(c.Map())
	maps.DeleteFunc(props, func(key, _ string) bool { return !strings.HasPrefix(key, "schema.registry.") })
	registry, err := serde.Dial(props)
	if err != nil {
		return nil, err
	}
	cfg.Schemas, cfg.SchemaByGUID = registry.ParseID, registry.ParseGUID
	cfg.SchemaHistory = decode.HistoryOf(registry)
	cfg.SchemaByName = func(ctx context.Context, subject string) (format.Parsed, error) {
		schema, _, err := registry.Version(ctx, subject)
		if err != nil {
			return nil, err
		}
		return registry.Parse(ctx, schema)
	}
	return registry, nil
}
