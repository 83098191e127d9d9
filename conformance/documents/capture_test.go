package documents

import (
	"archive/tar"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"testing"
	"testing/fstest"
	"time"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/files"
	"github.com/millrace-io/millrace/conformance/search"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

const capturePage = "../../docs/connect/capture-start.md"

// The page runs with PostgreSQL, MariaDB, OpenSearch and a mock of S3. After random writes and kills of Millrace, all three copies
// must equal the table: see testdata/capture.sh.
func TestTheCapturePage(t *testing.T) {
	if !apart.Inside() {
		search.Jars(t)
		t.Setenv("DUCKDB_PYTHON", files.Python(t))
	}
	if !inNamespaces(t) {
		return
	}
	if t.Setenv("KILLS", "2"); testrun.Long() {
		t.Setenv("KILLS", "3")
	}
	makeHome(t)
	address, _ := search.Start(t, nil)
	node, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	serve(t, "127.0.0.1:9200", httputil.NewSingleHostReverseProxy(node))
	serve(t, "127.0.0.1:9000", withArchive(s3mock.New(t)))
	page, err := os.ReadFile(capturePage)
	if err == nil {
		// One command waits up to 150 s after each kill, and must get the time to print the differences.
		err = follow(t, string(page), func(s *shell) { s.timeout = 10 * time.Minute })
	}
	if err != nil {
		t.Error(err)
	}
}

func serve(t *testing.T, addr string, h http.Handler) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: h}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
}

// withArchive also serves the files of a bucket as /all.tar. DuckDB would have to download an extension to read from S3.
func withArchive(bucket *s3mock.Bucket) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", bucket)
	mux.HandleFunc("/all.tar", func(w http.ResponseWriter, _ *http.Request) {
		bucket.Lock()
		defer bucket.Unlock()
		all := fstest.MapFS{}
		for name, content := range bucket.Files {
			all[name] = &fstest.MapFile{Data: []byte(content), Mode: 0o644}
		}
		if archive := tar.NewWriter(w); archive.AddFS(all) == nil {
			archive.Close()
		}
	})
	return mux
}
