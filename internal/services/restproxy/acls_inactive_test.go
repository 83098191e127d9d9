package restproxy

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/access"
)

func TestOnlyAnInactiveACLIsMarked(t *testing.T) {
	text, err := json.Marshal(resourceLinks{}.ofACLs([]access.Rule{{Principal: "User:b", Inactive: true}, {Principal: "User:a"}}))
	if err != nil || strings.Count(string(text), "inactive") != 1 || !strings.HasSuffix(string(text), `"inactive":true}]`) {
		t.Errorf("the ACLs are %s: %v", text, err)
	}
}
