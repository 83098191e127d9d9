package values

import (
	"bytes"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// stores keeps what the sinks send to S3, Elasticsearch and an HTTP server.
type stores struct {
	mu    sync.Mutex
	items map[string]map[string][]byte // by the table, then by the name of a file, "mapping", or the number of a document
}

func (s *stores) put(table, name string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.items[table] == nil {
		s.items[table] = map[string][]byte{}
	}
	if name == "" {
		name = fmt.Sprintf("%06d.json", len(s.items[table]))
	}
	s.items[table][name] = data
}

// get returns the items of a table whose names have a suffix, in order.
func (s *stores) get(table, suffix string) (all [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.items[table])) {
		if strings.HasSuffix(name, suffix) {
			all = append(all, s.items[table][name])
		}
	}
	return all
}

// whole passes only complete requests on, since a sink that stops may abandon one.
func whole(serve func(w http.ResponseWriter, r *http.Request, body []byte)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		} else {
			serve(w, r, body)
		}
	}
}

// serveS3 takes files at /BUCKET/ROUTE/TOPIC/PARTITION/FILE.
func (s *stores) serveS3(w http.ResponseWriter, r *http.Request, body []byte) {
	path := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	switch {
	case r.Method == http.MethodPut && len(path) == 5:
		s.put(tableName(path[1], path[2]), path[4], body)
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
	case r.URL.Query().Has("list-type"): // each data set is new
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	case len(path) > 1:
		w.WriteHeader(http.StatusNotFound)
	}
}

// serveHTTP takes records at /ROUTE/TOPIC.
func (s *stores) serveHTTP(_ http.ResponseWriter, r *http.Request, body []byte) {
	route, topic, _ := strings.Cut(strings.Trim(r.URL.Path, "/"), "/")
	s.put(tableName(route, topic), "", body)
}

func (s *stores) serveElasticsearch(w http.ResponseWriter, r *http.Request, body []byte) {
	index, operation, _ := strings.Cut(strings.Trim(r.URL.Path, "/"), "/")
	switch table := tableName("elasticsearch", index); {
	case strings.HasSuffix(r.URL.Path, "_bulk"):
		var results []string
		for pair := range slices.Chunk(bytes.Split(bytes.TrimSpace(body), []byte("\n")), 2) {
			var action map[string]struct {
				Index string `json:"_index"`
			}
			if err := json.Unmarshal(pair[0], &action); err != nil || len(pair) < 2 {
				http.Error(w, "an action has no document", http.StatusBadRequest)
				return
			}
			for verb, target := range action {
				s.put(tableName("elasticsearch", target.Index), "", pair[1])
				results = append(results, fmt.Sprintf(`{%q:{"status":201}}`, verb))
			}
		}
		fmt.Fprintf(w, `{"errors":false,"items":[%s]}`, strings.Join(results, ","))
	case operation == "_mapping" && r.Method == http.MethodGet:
		fmt.Fprintf(w, `{%q:{"mappings":%s}}`, index, append(s.get(table, "mapping"), []byte("{}"))[0])
	default:
		if operation == "_mapping" {
			s.put(table, "mapping", body)
		}
		fmt.Fprint(w, `{"acknowledged":true,"version":{"number":"8.17.0"}}`)
	}
}
