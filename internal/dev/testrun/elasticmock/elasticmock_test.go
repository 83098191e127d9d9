package elasticmock

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
)

func TestAnIncompleteRequestStoresNothing(t *testing.T) {
	cluster := New(t, 1)
	beginning := strings.NewReader(`{"index":{"_index":"items","_id":"1"}}` + "\n" + `{"name":`)
	body := io.MultiReader(beginning, iotest.ErrReader(io.ErrUnexpectedEOF))
	cluster.Serve(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/_bulk", body))
	if stored := cluster.Texts("items"); len(stored) > 0 {
		t.Errorf("the cluster has stored %v", stored)
	}
}
