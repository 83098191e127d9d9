//go:build unix

package roundtriptest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"sync"

	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

// captureWorker stands in for a worker with the CDC connector shop and the JDBC sink copy, because no database runs on the fake clock.
// The tables t0, t1, ... are empty, and the connector has always finished its work.
type captureWorker struct {
	tables int

	mu     sync.Mutex
	source map[string]string // the configuration of shop; nil before its creation
}

func (c *captureWorker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const (
		sink       = `{"connector.class":"io.debezium.connector.jdbc.JdbcSinkConnector"}`
		lastSignal = 1 << 50
	)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch request := r.Method + " " + path.Base(r.URL.Path); {
	case r.URL.Path == "/connectors/copy/config":
		fmt.Fprint(w, sink)
	case request == "PUT config":
		json.NewDecoder(r.Body).Decode(&c.source)
		json.NewEncoder(w).Encode(c.source)
	case request == "GET config" && c.source == nil:
		http.NotFound(w, r)
	case request == "GET config":
		json.NewEncoder(w).Encode(c.source)
	case request == "GET connectors":
		source, _ := json.Marshal(c.source)
		fmt.Fprintf(w, `{"shop":{"info":{"config":%s}},"copy":{"info":{"config":%s}}}`, source, sink)
	case request == "GET status":
		fmt.Fprint(w, `{"connector":{"state":"RUNNING"},"tasks":[{"state":"RUNNING"}]}`)
	case request == "GET explain":
		var signals []struct{ ID int64 }
		json.Unmarshal([]byte(c.source["signal.list"]), &signals)
		var taken int64
		for _, signal := range signals {
			taken = max(taken, signal.ID)
		}
		fmt.Fprintf(w, `{"figures":{"capture_streaming":1,"capture_slot_retained_bytes":0,"capture_last_signal":%d}}`, taken)
	case request == "GET offsets":
		fmt.Fprintf(w, `{"offsets":[{"offset":{"millrace":"{\"signal\":%d}"}}]}`, int64(lastSignal))
	case request == "POST verify":
		var step rowdiff.Request
		json.NewDecoder(r.Body).Decode(&step)
		json.NewEncoder(w).Encode(c.compare(step))
	default:
		fmt.Fprint(w, `{"kafka_cluster_id":"one"}`)
	}
}

func (c *captureWorker) compare(step rowdiff.Request) (response rowdiff.Response) {
	if step.Step != rowdiff.Plan {
		return response
	}
	pattern := regexp.MustCompile("^(?:" + step.Table + ")$")
	for i := range c.tables {
		if name := fmt.Sprint("public.t", i); pattern.MatchString(name) {
			response.Tables = append(response.Tables, rowdiff.Table{Name: name, Target: name})
		}
	}
	return response
}
