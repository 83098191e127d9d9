package elastic

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPrepareStreams(t *testing.T) {
	for _, c := range []struct {
		cluster, simulated, refuses string // refuses is a part of the path or of the body of what it answers with status
		status                      int
		keep                        Retention
		stored, want                string
	}{
		{"Elasticsearch 8", `{"template": {"mappings": {}}}`, "nothing", 0, 0, "", ""},
		{"OpenSearch", `{}`, "nothing", 0, 30, "/_index_template/x /_plugins/_ism/policies/x", "after 30 days"},
		{"OpenSearch without a retention", `{}`, "nothing", 0, 0, "", "error: " + ErrNoRetention.Error()},
		{"OpenSearch for ever", `{}`, "nothing", 0, Forever, "/_index_template/x", "no policy that deletes"},
		{"with the policy", `{}`, `"min_index_age": "31d"`, 409, 30, "/_index_template/x", "exists, and stays"},
		{"with a template", `{"template": {"mappings": {}}}`, "nothing", 0, 30, "", "was not applied"},
		{"without policies", `{}`, "_ism", 400, 30, "/_index_template/x", "took no policy"},
		{"without data streams", `{}`, "data_stream", 400, 30, "/_index_template/x", "has no data streams"},
		{"a user that may only write", `{}`, "_index_template", 403, 0, "", "does not say whether it has one"},
		{"a user that may not put templates", `{}`, "index_patterns", 403, 30, "", "so the cluster guesses"},
		{"OpenSearch with the data stream", `{}`, "_simulate_index", 500, 0, "", ""},
		{"a wrong password", `{}`, "/", 401, 0, "", "error: the cluster answered 401"},
	} {
		var stored []string
		cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			switch {
			case strings.Contains(r.URL.Path+string(body), c.refuses):
				if w.WriteHeader(c.status); c.status == 500 {
					io.WriteString(w, `{"error": {"type": "illegal_state_exception", "reason": "the name is that of a data stream"}}`)
				}
			case r.URL.Path == "/_index_template/_simulate_index/logs-x-default":
				io.WriteString(w, c.simulated)
			case json.Valid(body) && strings.Contains(string(body), `"index_patterns": ["logs-x-*"]`):
				stored = append(stored, r.URL.Path)
			}
		}))
		sentences, err := PrepareStreams(t.Context(), map[string]string{"connection.url": cluster.URL}, "x", "logs-x-default",
			[]string{"logs-x-*"}, c.keep)
		cluster.Close()
		got := strings.Join(sentences, " ")
		if err != nil {
			got = "error: " + err.Error()
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" || strings.Join(stored, " ") != c.stored {
			t.Errorf("%s: %q, and it stored %q", c.cluster, got, stored)
		}
	}
}
