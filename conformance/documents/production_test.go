package documents

import (
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

const productionPage = "../../docs/operate/production-example.md"

// The page runs with PostgreSQL and a mock of Elasticsearch, from the certificates to a passing checklist.
func TestTheProductionExample(t *testing.T) {
	if !inNamespaces(t) {
		return
	}
	makeHome(t)
	serve(t, "127.0.0.1:9200", http.HandlerFunc(elasticmock.New(t, 1).Serve))
	page, err := os.ReadFile(productionPage)
	if err == nil {
		err = follow(t, string(page), func(s *shell) { s.patience = 3 * time.Minute })
	}
	if err != nil {
		t.Error(err)
	}
}
