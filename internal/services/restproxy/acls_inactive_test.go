package restproxy

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/access"
)

func TestOnlyAnInactiveACLIsMarked(t *testing.T) {
	links := resourceLinks{&Proxy{}, httptest.NewRequest("GET", "/", nil), "c"}
	text, err := json.Marshal(links.ofACLs([]access.Rule{{Principal: "User:b", Inactive: true}, {Principal: "User:a"}}))
	if err != nil || strings.Count(string(text), "inactive") != 1 || !strings.HasSuffix(string(text), `"inactive":true}]`) {
		t.Errorf("the ACLs are %s: %v", text, err)
	}
}
