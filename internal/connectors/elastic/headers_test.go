package elastic

import (
	"net/http"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

// directed returns a record for the index web with the headers elastic.NAME, given as names and values.
func directed(key, document string, headers ...string) connect.SinkRecord {
	r := record("web", key, connect.String(document))
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, connect.Header{Key: "elastic." + headers[i], Value: connect.String(headers[i+1])})
	}
	return r
}

func TestHeadersSayHowADocumentIsWritten(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "write.headers", "true", "index.create", "cluster", "max.in.flight.requests", "1")
	s.Put(directed("", `{"n":0}`, "action", "create"),
		directed("key", `{"n":1}`, "id", "a", "routing", "r1", "pipeline", "geo"),
		directed("", `{"n":2}`, "id", "a", "routing", "r2"), // another document, which must not replace the one before
		directed("", `{"n":3}`, "id", "b", "action", "update"),
		directed("", `{"n":4}`, "id", "c", "action", "delete"),
		directed("", `{"n":5}`, "action", "delete"),
		directed("", `{"n":6}`, "action", "%{verb}"))
	s.Flush()
	sent := strings.Join(f.Requests, "")
	for _, want := range []string{
		`{"create":{"_index":"web","_id":"web+0+0"}}` + "\n" + `{"n":0}`,
		`{"index":{"_index":"web","_id":"a","pipeline":"geo","routing":"r1"}}` + "\n" + `{"n":1}`,
		`{"index":{"_index":"web","_id":"a","routing":"r2"}}`,
		`{"doc":{"n":3},"doc_as_upsert":false}`,
		`{"delete":{"_index":"web","_id":"c"}}`,
	} {
		if !strings.Contains(sent, want) {
			t.Errorf("the requests lack %s:\n%s", want, sent)
		}
	}
	reasons := map[int64]string{3: "document_missing", 5: "needs the id", 6: "must be index, create"}
	for _, r := range s.Rejected() {
		if want, ok := reasons[r.Mark.Offset()]; !ok || !strings.Contains(r.Err.Error(), want) {
			t.Errorf("record %s: %v", r.Mark, r.Err)
		}
	}
	if len(s.Rejected()) != len(reasons) || len(f.Created) > 0 {
		t.Errorf("rejected %v, and created the indices %v", s.Rejected(), f.Created)
	}
}

func TestHeadersDoNotActByDefault(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f)
	s.Put(directed("key", `{"n":1}`, "id", "a", "action", "delete"))
	s.Flush()
	same(t, f.Texts("web"), map[string]string{"key": `{"n":1}`})
}

func TestAPIKey(t *testing.T) {
	for _, key := range []string{"id:key", "aWQ6a2V5"} {
		f := elasticmock.New(t, 1)
		f.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization"); got != "ApiKey aWQ6a2V5" {
				t.Errorf("Authorization: %s", got)
			}
			f.Serve(w, r)
		})
		s := newSink(t, f, "connection.api.key", key)
		s.Put(directed("key", `{}`))
		s.Flush()
		same(t, f.Texts("web"), map[string]string{"key": `{}`})
	}
}
