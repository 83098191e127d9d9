// Package table commits to an Iceberg table so that it has each offset of a topic exactly once.
//
// The table itself says how far it is. Each append stores the next offset of each partition, both in a table property and in its
// snapshot's summary, on the condition that the branch has not moved since those offsets were read. After any error the table is loaded
// again, and what it says decides what happens next; the class of the error never does. README.md has the stored formats.
package table

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// createdKey is the property of a table that [Create] has created.
	createdKey = "millrace.created"
	// retryTime is how long a commit is repeated after conflicts and temporary errors.
	retryTime = time.Minute
)

// ErrReplaced says that the name now belongs to another table than the one that was loaded.
var ErrReplaced = errors.New("the table was dropped and created again")

// Table is an open table. Its methods may be called concurrently.
type Table struct {
	catalog catalog.Catalog
	name    string
	uuid    string
	latest  atomic.Pointer[catalog.Version] // the last one that was read; commits and offsets never rely on it
}

// Definition describes a new table.
type Definition struct {
	Fields      []schema.Field // their ids are ignored
	PartitionBy []string       // see [partition.Parse]
	Properties  map[string]string
}

// Load opens a table. The error for one that does not exist is [catalog.ErrNotFound].
func Load(ctx context.Context, c catalog.Catalog, name string) (*Table, error) {
	v, err := c.Load(ctx, name)
	if err != nil {
		return nil, err
	}
	return open(c, name, v)
}

// Create creates a table, or opens the one that another writer has created first.
func Create(ctx context.Context, c catalog.Catalog, name string, d Definition) (*Table, error) {
	columns, err := schema.New(d.Fields)
	if err != nil {
		return nil, err
	}
	spec, err := partition.Parse(d.PartitionBy, columns)
	if err != nil {
		return nil, err
	}
	// Each metadata file repeats all snapshots, so keeping them all would take far more space than the rows.
	properties := map[string]string{createdKey: "true", metadata.DeleteVersionsKey: "true"}
	maps.Copy(properties, d.Properties)
	v, err := c.Create(ctx, name, metadata.Definition{Schema: columns, Spec: spec, Properties: properties})
	switch {
	case errors.Is(err, catalog.ErrExists):
		return Load(ctx, c, name)
	case err != nil:
		return nil, err
	case v.Metadata.Properties[createdKey] == "":
		return nil, errDropsProperties(createdKey)
	}
	return open(c, name, v)
}

func errDropsProperties(key string) error {
	return fmt.Errorf("the catalog has dropped the table property %s, so the table could not say which records it has; use another catalog", key)
}

func open(c catalog.Catalog, name string, v catalog.Version) (*Table, error) {
	if v.Metadata.Properties["encryption.key-id"] != "" {
		return nil, errors.New("the table has the property encryption.key-id, and encrypted tables are not supported")
	}
	t := &Table{catalog: c, name: name, uuid: v.Metadata.UUID}
	t.latest.Store(&v)
	return t, nil
}

// Name returns the table's name in its catalog.
func (t *Table) Name() string { return t.name }

// Metadata returns the version that was last read.
func (t *Table) Metadata() *metadata.Table { return t.latest.Load().Metadata }

// MetadataLocation returns the file of the version that was last read.
func (t *Table) MetadataLocation() string { return t.latest.Load().Location }

// Store returns the store of the table's files.
func (t *Table) Store() storage.Store { return t.latest.Load().Store }

// CreatedByUs reports whether [Create] has created the table.
func (t *Table) CreatedByUs() bool { return t.Metadata().Enabled(createdKey, false) }

// Refresh loads the current version.
func (t *Table) Refresh(ctx context.Context) (*metadata.Table, error) {
	v, err := t.load(ctx)
	return v.Metadata, err
}

func (t *Table) load(ctx context.Context) (catalog.Version, error) {
	v, err := t.catalog.Load(ctx, t.name)
	if err != nil {
		return catalog.Version{}, err
	}
	if v.Metadata.UUID != t.uuid {
		return catalog.Version{}, ErrReplaced
	}
	t.latest.Store(&v)
	return v, nil
}

// Evolve changes the schema as [schema.Schema.Union] does, and returns the current one. It sends no request if nothing changes.
func (t *Table) Evolve(ctx context.Context, want []schema.Field, foldCase bool) (*schema.Schema, error) {
	var current *schema.Schema
	plan := func(m *metadata.Table) (*metadata.Change, error) {
		current = m.Schema()
		next, _, err := current.Union(want, m.LastColumnID, foldCase)
		if err != nil || next == current {
			return nil, err
		}
		next.ID = m.NextSchemaID()
		return &metadata.Change{Schema: next}, nil
	}
	if change, err := plan(t.Metadata()); change == nil {
		return current, err
	}
	m, err := t.Update(ctx, plan)
	if err != nil {
		return nil, err
	}
	return m.Schema(), nil
}

// Update loads the table and commits the change that plan returns for it, until a commit succeeds or plan returns nil. It returns the
// version of that moment. plan must notice by itself that an earlier try has landed.
func (t *Table) Update(ctx context.Context, plan func(*metadata.Table) (*metadata.Change, error)) (*metadata.Table, error) {
	return t.update(ctx, plan, func(error) {})
}

// update is Update, and tells sent the outcome of each commit.
func (t *Table) update(ctx context.Context, plan func(*metadata.Table) (*metadata.Change, error), sent func(error)) (*metadata.Table, error) {
	deadline, backoff := time.Now().Add(retryTime), retry.Between(20*time.Millisecond, 2*time.Second)
	var failure error // of the last commit, unless it is temporary
	var failedOn catalog.Version
	for {
		var change *metadata.Change
		base, err := t.load(ctx)
		if err == nil && failure != nil && base.Location == failedOn.Location && base.Metadata.LastUpdatedMs == failedOn.Metadata.LastUpdatedMs {
			return nil, failure // it has not landed, and was no conflict, which some catalogs report as an invalid request
		}
		if err == nil {
			if change, err = plan(base.Metadata); err == nil && change == nil {
				return base.Metadata, nil
			}
		}
		if err != nil && !catalog.Temporary(err) {
			return nil, err
		}
		if err == nil {
			var next catalog.Version
			next, err = t.catalog.Commit(ctx, t.name, base, *change)
			sent(err)
			if err == nil {
				t.latest.Store(&next)
				return next.Metadata, nil
			}
			if failure = nil; !catalog.Temporary(err) {
				failure, failedOn = err, base
			}
		}
		if time.Now().After(deadline) || backoff.Wait(ctx) != nil {
			return nil, err
		}
	}
}
