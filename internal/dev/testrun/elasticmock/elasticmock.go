// Package elasticmock is an Elasticsearch for tests of its sink.
package elasticmock

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// Cluster is a cluster of one node, with the rules that the sink depends on: versions, ids, errors by item.
type Cluster struct {
	*httptest.Server
	t testing.TB

	sync.Mutex
	r           *rand.Rand
	FailureRate float64 // how often an item or a request is refused for a while, or its answer lost
	Blocked     bool    // all indices have a write block
	Documents   map[Target]Stored
	Mappings    map[string]json.RawMessage
	Created     []string
	History     []string // each document that was stored, in order
	Requests    []string // the body of each bulk request
	Rows        int      // items that were stored or refused
	Largest     int      // documents of a request
}

// Target names a document.
type Target struct{ Index, ID string }

// Stored is a document.
type Stored struct {
	Version int64
	Text    string // "" once deleted
}

// New starts a server that ends with the test.
func New(t testing.TB, seed uint64) *Cluster {
	f := &Cluster{t: t, r: rand.New(rand.NewPCG(seed, 1)), Documents: map[Target]Stored{}, Mappings: map[string]json.RawMessage{}}
	f.Server = httptest.NewServer(http.HandlerFunc(f.Serve))
	t.Cleanup(f.Close)
	return f
}

// Serve answers a request.
func (f *Cluster) Serve(w http.ResponseWriter, r *http.Request) {
	f.Lock()
	defer f.Unlock()
	index, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch {
	case index == "_bulk":
		f.bulk(w, r)
	case strings.HasPrefix(rest, "_simulate_index/logs-"): // Elasticsearch has this template built in
		fmt.Fprint(w, `{"template":{"mappings":{"properties":{"@timestamp":{"type":"date"}}}}}`)
	case strings.HasPrefix(rest, "_simulate_index/"):
		fmt.Fprint(w, "{}")
	case f.Mappings[index] == nil && (r.Method == http.MethodHead || r.Method == http.MethodGet):
		w.WriteHeader(404)
	case r.Method == http.MethodHead:
	case r.Method == http.MethodGet:
		fmt.Fprintf(w, `{%q:{"mappings":%s}}`, index, f.Mappings[index])
	case rest == "_mapping":
		var text json.RawMessage
		if err := json.NewDecoder(r.Body).Decode(&text); err != nil {
			f.t.Error(err)
		}
		f.Mappings[index] = text
	case strings.Contains(index, "*"):
		w.WriteHeader(400)
		fmt.Fprint(w, `{"error":{"type":"invalid_index_name_exception","reason":"must not contain *"},"status":400}`)
	case f.Mappings[index] != nil:
		w.WriteHeader(400)
		fmt.Fprint(w, `{"error":{"type":"resource_already_exists_exception","reason":"there"},"status":400}`)
	default:
		f.Mappings[index] = json.RawMessage("{}")
		f.Created = append(f.Created, index)
	}
}

func (f *Cluster) bulk(w http.ResponseWriter, r *http.Request) {
	if f.r.Float64() < f.FailureRate {
		w.WriteHeader([]int{429, 503, 500}[f.r.IntN(3)])
		return
	}
	var items []string
	failed := false
	body, err := io.ReadAll(r.Body)
	if err != nil { // the sink was killed while it sent the request
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	f.Requests = append(f.Requests, string(body))
	if bytes.Contains(body, []byte("unparsable")) { // the cluster parses updates before it applies any item
		w.WriteHeader(400)
		fmt.Fprint(w, `{"error":{"type":"x_content_parse_exception","reason":"failed to parse field [doc]"},"status":400}`)
		return
	}
	lines := bufio.NewScanner(bytes.NewReader(body))
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var head map[string]struct {
			Index   string `json:"_index"`
			ID      string `json:"_id"`
			Version *int64 `json:"version"`
			Type    string `json:"version_type"`
		}
		if err := json.Unmarshal(lines.Bytes(), &head); err != nil || len(head) != 1 {
			f.t.Errorf("the line %q: %v", lines.Text(), err)
		}
		for act, h := range head {
			text := ""
			if act != "delete" {
				lines.Scan()
				text = lines.Text()
			}
			status, problem := 200, ""
			was, known := f.Documents[Target{h.Index, h.ID}]
			switch {
			case f.r.Float64() < f.FailureRate:
				status, problem = 429, `{"type":"es_rejected_execution_exception","reason":"busy"}`
			case strings.Contains(text, "poison"):
				status, problem = 400, `{"type":"mapper_parsing_exception","reason":"failed to parse","caused_by":{"type":"x","reason":"poison"}}`
			case strings.Contains(text, "quoted"):
				status, problem = 400, fmt.Sprintf(`{"type":"document_parsing_exception","reason":%q}`, "bad value: '"+text+"'")
			case strings.Contains(text, "unrouted"):
				status, problem = 400, `{"type":"routing_missing_exception","reason":"routing is required"}`
			case !known && strings.Contains(text, `"doc_as_upsert":false`):
				status, problem = 404, `{"type":"document_missing_exception","reason":"document missing"}`
			case h.Index == "blocked", f.Blocked:
				status, problem = 403, `{"type":"cluster_block_exception","reason":"index write"}`
			case h.Index == "metrics" && h.ID != "":
				status, problem = 400, `{"type":"document_parsing_exception","reason":"no _id: [metrics] is in time_series mode"}`
			case h.Index == "metrics" && act == "create" && f.Documents[Target{h.Index, text}].Version > 0:
				status, problem = 409, `{"type":"version_conflict_engine_exception","reason":"same dimensions and time"}`
			case h.Index == "metrics":
				f.Documents[Target{h.Index, text}] = Stored{1, text}
			case strings.Contains(text, "diverted"): // into the failure store
			case h.Index == "closed":
				status, problem = 400, `{"type":"index_closed_exception","reason":"closed"}`
			case h.Version != nil && known && (was.Version > *h.Version || was.Version == *h.Version && h.Type == "external"),
				act == "create" && known:
				status, problem = 409, `{"type":"version_conflict_engine_exception","reason":"version conflict"}`
			default:
				now := Stored{was.Version + 1, text}
				if h.Version != nil {
					now.Version = *h.Version
				}
				f.Documents[Target{h.Index, h.ID}] = now
				f.History = append(f.History, text)
			}
			f.Rows++
			item := fmt.Sprintf(`{"status":%d}`, status)
			if strings.Contains(text, "diverted") && strings.Contains(r.URL.RawQuery, "items.*.failure_store") {
				item = `{"status":201,"failure_store":"used"}`
			}
			if problem != "" {
				item, failed = fmt.Sprintf(`{"status":%d,"error":%s}`, status, problem), true
			}
			items = append(items, fmt.Sprintf(`{%q:%s}`, act, item))
		}
	}
	f.Largest = max(f.Largest, len(items))
	if f.r.Float64() < f.FailureRate/2 { // stored, and the answer is lost
		panic(http.ErrAbortHandler)
	}
	fmt.Fprintf(w, `{"errors":%t,"items":[%s]}`, failed, strings.Join(items, ","))
}

// Texts returns the documents of an index by their ids.
func (f *Cluster) Texts(index string) map[string]string {
	f.Lock()
	defer f.Unlock()
	out := map[string]string{}
	for at, d := range f.Documents {
		if at.Index == index && d.Text != "" {
			out[at.ID] = d.Text
		}
	}
	return out
}
