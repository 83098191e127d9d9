package catalog

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
)

// rest is a client of Iceberg's REST catalog API.
type rest struct {
	client     *client
	properties map[string]string
	allowed    confine.Directories
	configured atomic.Pointer[configuration] // nil until the catalog has responded

	mu     sync.Mutex
	stores map[string]*storage.Files // by table, because each has its own credentials
}

// configuration is the user's properties, merged with the defaults and overrides of the catalog.
type configuration map[string]string

func openREST(properties map[string]string, allowed confine.Directories) (Catalog, error) {
	if _, err := httpURL("uri", properties["uri"]); err != nil {
		return nil, fmt.Errorf("the catalog property %w", err)
	}
	c, err := newClient(properties)
	if err != nil {
		return nil, fmt.Errorf("the catalog property %w", err)
	}
	return &rest{client: c, properties: properties, allowed: allowed, stores: map[string]*storage.Files{}}, nil
}

func (r *rest) Close() {
	r.client.http.CloseIdleConnections()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, store := range r.stores {
		store.Close()
	}
}

func (r *rest) configuration(ctx context.Context) (configuration, error) {
	if c := r.configured.Load(); c != nil {
		return *c, nil
	}
	at := storage.Join(r.properties["uri"], "v1/config")
	if warehouse := r.properties["warehouse"]; warehouse != "" {
		at += "?warehouse=" + escape(warehouse)
	}
	response, err := call[struct {
		Defaults  map[string]string `json:"defaults"`
		Overrides map[string]string `json:"overrides"`
	}](ctx, r.client, at, nil)
	if err != nil {
		return nil, err
	}
	c := configuration(overlay(response.Defaults, r.properties, response.Overrides))
	r.configured.Store(&c)
	return c, nil
}

// overlay merges properties, of which the later ones apply. The parts of S3's credentials all come from the same layer.
func overlay(layers ...map[string]string) storage.Properties {
	all := storage.Properties{}
	for _, layer := range layers {
		if layer["s3.access-key-id"] != "" {
			delete(all, "s3.session-token")
			delete(all, "s3.session-token-expires-at-ms")
		}
		if layer["client.region"] != "" {
			delete(all, "s3.region")
		}
		maps.Copy(all, layer)
	}
	return all
}

// escape encodes a part of a URL so that both a path's and a form's decoding restore it. Catalogs differ in which they use.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

// address has the URLs that belong to a table.
type address struct {
	namespace                 []string
	name                      string
	namespaces, tables, table string
}

func (r *rest) address(ctx context.Context, name string) (address, error) {
	levels, err := splitName(name)
	if err == nil && len(levels) == 1 {
		err = errors.New("the name of a table in a REST catalog needs a namespace, as in db.orders")
	}
	if err != nil {
		return address{}, err
	}
	c, err := r.configuration(ctx)
	if err != nil {
		return address{}, err
	}
	a := address{namespace: levels[:len(levels)-1], name: levels[len(levels)-1]}
	var escaped []string
	for _, level := range a.namespace {
		escaped = append(escaped, escape(level))
	}
	a.namespaces = storage.Join(storage.Join(c["uri"], "v1", strings.Trim(c["prefix"], "/")), "namespaces") // the prefix is escaped already
	a.tables = storage.Join(a.namespaces, strings.Join(escaped, cmp.Or(c["namespace-separator"], "%1F")), "tables")
	a.table = storage.Join(a.tables, escape(a.name))
	return a, nil
}

// tableResponse is the response to loading, creating or committing. That to a commit has no credentials.
type tableResponse struct {
	Location    string            `json:"metadata-location"`
	Metadata    jsontext.Value    `json:"metadata"`
	Config      map[string]string `json:"config"`
	Credentials []struct {
		Prefix string            `json:"prefix"`
		Config map[string]string `json:"config"`
	} `json:"storage-credentials"`
}

func (r *rest) Load(ctx context.Context, name string) (Version, error) {
	a, err := r.address(ctx, name)
	if err != nil {
		return Version{}, err
	}
	response, err := call[tableResponse](ctx, r.client, a.table, nil)
	if statusOf(err) == http.StatusNotFound {
		return Version{}, fmt.Errorf("%w: %w", ErrNotFound, err)
	} else if err != nil {
		return Version{}, err
	}
	return r.version(name, response)
}

// version gives the table's store the credentials of a response.
func (r *rest) version(name string, response tableResponse) (Version, error) {
	m, err := metadata.Parse(response.Metadata)
	if err != nil {
		return Version{}, err
	}
	access := storage.Access{"": overlay(*r.configured.Load(), response.Config)}
	for _, c := range response.Credentials {
		access[c.Prefix] = overlay(access[""], c.Config)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stores[name] == nil {
		r.stores[name] = storage.New(r.allowed, access, func(ctx context.Context) error {
			_, err := r.Load(ctx, name)
			return err
		})
	}
	r.stores[name].SetAccess(access)
	return Version{m, response.Location, r.stores[name]}, nil
}

func (r *rest) Create(ctx context.Context, name string, d metadata.Definition) (Version, error) {
	a, err := r.address(ctx, name)
	if err != nil {
		return Version{}, err
	}
	request := struct {
		Name       string            `json:"name"`
		Schema     *schema.Schema    `json:"schema"`
		Spec       partition.Spec    `json:"partition-spec"`
		Staged     bool              `json:"stage-create"`
		Properties map[string]string `json:"properties"`
	}{a.name, d.Schema, d.Spec, false, d.Properties}
	// The namespace is created only if it is missing, because a user who may create tables need not be allowed to create namespaces.
	response, err := call[tableResponse](ctx, r.client, a.tables, request)
	if statusOf(err) == http.StatusNotFound {
		if err = r.createNamespace(ctx, a.namespaces, a.namespace); err != nil {
			return Version{}, err
		}
		response, err = call[tableResponse](ctx, r.client, a.tables, request)
	}
	if statusOf(err) == http.StatusConflict {
		return Version{}, fmt.Errorf("%w: %w", ErrExists, err)
	} else if err != nil {
		return Version{}, err
	}
	return r.version(name, response)
}

// createNamespace also creates the parents, for the catalogs that require them.
func (r *rest) createNamespace(ctx context.Context, at string, levels []string) error {
	request := struct {
		Namespace  []string          `json:"namespace"`
		Properties map[string]string `json:"properties"`
	}{Namespace: levels}
	_, err := call[struct{}](ctx, r.client, at, request)
	if status := statusOf(err); len(levels) > 1 && (status == http.StatusNotFound || status == http.StatusBadRequest) {
		if err = r.createNamespace(ctx, at, levels[:len(levels)-1]); err == nil {
			_, err = call[struct{}](ctx, r.client, at, request)
		}
	}
	if statusOf(err) == http.StatusConflict {
		return nil
	}
	return err
}

func (r *rest) Commit(ctx context.Context, name string, base Version, c metadata.Change) (Version, error) {
	a, err := r.address(ctx, name)
	if err != nil {
		return Version{}, err
	}
	response, err := call[tableResponse](ctx, r.client, a.table, commitRequestOf(a, base.Metadata, c))
	if err != nil {
		return Version{}, err
	}
	m, err := metadata.Parse(response.Metadata)
	return Version{m, response.Location, base.Store}, err
}
