// Package catalogtest is a REST catalog for tests, which can refuse commits and lose their responses.
package catalogtest

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// Fault is what happens to a commit.
type Fault int

// The faults of a commit.
const (
	None         Fault = iota
	Refuse             // it has no effect, and the response is 409
	LoseRequest        // it has no effect, and the connection breaks
	LoseResponse       // it takes effect, and the connection breaks
	Repeat             // it arrives twice, as through a proxy that retries, and the second response is returned
	Delay              // the response is 504, and it arrives just before the next commit
)

// Server is a REST catalog whose tables are in a directory, where they can also be read without a catalog.
type Server struct {
	URL       string
	Warehouse string

	mu         sync.Mutex
	tables     catalog.Catalog
	namespaces map[string]bool
	fault      func() Fault
	delayed    []func()
}

// Start starts a catalog, which ends with the test. fault may be nil. It is called for each commit, and never concurrently.
func Start(t testing.TB, fault func() Fault) *Server {
	s := &Server{Warehouse: t.TempDir(), namespaces: map[string]bool{}, fault: fault}
	var err error
	if s.tables, err = catalog.Open(map[string]string{"warehouse": s.Warehouse}, nil); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// Open returns a client of the catalog, which ends with the test.
func (s *Server) Open(t testing.TB) catalog.Catalog {
	c, err := catalog.Open(map[string]string{"uri": s.URL}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// response is the status and the body of a response.
type response struct {
	status int
	body   any
}

func failure(status int, err error) response {
	return response{status, map[string]any{"error": map[string]any{"message": err.Error(), "type": "Exception", "code": status}}}
}

func tableResponse(v catalog.Version, err error) response {
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return failure(http.StatusNotFound, err)
	case errors.Is(err, catalog.ErrExists), errors.Is(err, catalog.ErrRefused):
		return failure(http.StatusConflict, err)
	case err != nil:
		return failure(http.StatusInternalServerError, err)
	}
	return response{http.StatusOK, map[string]any{"metadata-location": v.Location, "metadata": v.Metadata}}
}

// request has the members of all requests.
type request struct {
	Namespace    []string          `json:"namespace"`
	Name         string            `json:"name"`
	Schema       *schema.Schema    `json:"schema"`
	Spec         partition.Spec    `json:"partition-spec"`
	Properties   map[string]string `json:"properties"`
	Requirements []requirement     `json:"requirements"`
	Updates      []struct {
		Action      string             `json:"action"`
		Schema      *schema.Schema     `json:"schema"`
		Snapshot    *metadata.Snapshot `json:"snapshot"`
		RefName     string             `json:"ref-name"`
		Properties  map[string]string  `json:"updates"`
		SnapshotIDs []int64            `json:"snapshot-ids"`
	} `json:"updates"`
}

type requirement struct {
	Type         string `json:"type"`
	UUID         string `json:"uuid"`
	Ref          string `json:"ref"`
	SnapshotID   int64  `json:"snapshot-id"`
	SchemaID     int    `json:"current-schema-id"`
	LastColumnID int    `json:"last-assigned-field-id"`
}

func (r requirement) holds(m *metadata.Table) bool {
	return map[string]bool{
		"assert-table-uuid":             r.UUID == m.UUID,
		"assert-ref-snapshot-id":        r.SnapshotID == m.Refs[r.Ref].SnapshotID,
		"assert-current-schema-id":      r.SchemaID == m.CurrentSchemaID,
		"assert-last-assigned-field-id": r.LastColumnID == m.LastColumnID,
	}[r.Type]
}

// ServeHTTP serves the API, without authentication and without a prefix.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body request
	if r.Method == http.MethodPost {
		if err := json.UnmarshalRead(r.Body, &body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}
	result := s.serve(r, body)
	w.WriteHeader(result.status)
	json.MarshalWrite(w, result.body)
}

func (s *Server) serve(r *http.Request, body request) response {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := strings.Split(strings.TrimPrefix(r.URL.EscapedPath(), "/v1/"), "/") // namespaces/NAMESPACE/tables/TABLE
	for i := range path {
		path[i], _ = url.PathUnescape(strings.ReplaceAll(path[i], "%1F", "."))
	}
	switch {
	case path[0] == "config":
		return response{http.StatusOK, map[string]map[string]string{"defaults": {}, "overrides": {}}}
	case len(path) == 1:
		s.namespaces[strings.Join(body.Namespace, ".")] = true
		return response{http.StatusOK, map[string][]string{"namespace": body.Namespace}}
	case len(path) == 3 && s.namespaces[path[1]]:
		definition := metadata.Definition{Schema: body.Schema, Spec: body.Spec, Properties: body.Properties}
		return tableResponse(s.tables.Create(r.Context(), path[1]+"."+body.Name, definition))
	case len(path) != 4:
		return failure(http.StatusNotFound, errors.New("no such namespace"))
	case r.Method == http.MethodGet:
		return tableResponse(s.tables.Load(r.Context(), path[1]+"."+path[3]))
	}
	for _, commit := range s.delayed {
		commit()
	}
	s.delayed = nil
	fault := None
	if s.fault != nil {
		fault = s.fault()
	}
	return s.commitWith(fault, func() response { return s.commit(path[1]+"."+path[3], body) })
}

func (s *Server) commitWith(fault Fault, commit func() response) response {
	switch fault {
	case Refuse:
		return failure(http.StatusConflict, errors.New("the commit is refused"))
	case Delay:
		s.delayed = append(s.delayed, func() { commit() })
		return failure(http.StatusGatewayTimeout, errors.New("the commit is late"))
	case LoseRequest:
		panic(http.ErrAbortHandler)
	case LoseResponse:
		commit()
		panic(http.ErrAbortHandler)
	case Repeat:
		commit()
	}
	return commit()
}

func (s *Server) commit(name string, body request) response {
	ctx := context.Background() // a commit outlives its client
	base, err := s.tables.Load(ctx, name)
	if err != nil {
		return tableResponse(base, err)
	}
	for _, r := range body.Requirements {
		if !r.holds(base.Metadata) {
			return failure(http.StatusConflict, errors.New("the requirement "+r.Type+" has failed"))
		}
	}
	c := metadata.Change{Properties: map[string]string{}}
	for _, u := range body.Updates {
		c.Schema, c.Snapshot, c.Branch = cmp.Or(c.Schema, u.Schema), cmp.Or(c.Snapshot, u.Snapshot), cmp.Or(c.Branch, u.RefName)
		c.RemoveSnapshots = append(c.RemoveSnapshots, u.SnapshotIDs...)
		maps.Copy(c.Properties, u.Properties)
	}
	if c.Snapshot != nil && c.Snapshot.SequenceNumber <= base.Metadata.LastSequenceNumber {
		return failure(http.StatusBadRequest, errors.New("the sequence number is taken")) // as some catalogs report this conflict
	}
	return tableResponse(s.tables.Commit(ctx, name, base, c))
}
