package transform

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestATransformRemembersFewLargeSchemas(t *testing.T) {
	large := connect.StringSchema.WithDoc(strings.Repeat("a", memoBytes/16))
	for range 8 {
		large = connect.ArrayOf(large)
	}
	var m memo[int]
	for i := range 3 {
		if _, err := m.get(large.WithVersion(i), func() (int, error) { return i, nil }); err != nil || len(m.made) != 1 {
			t.Errorf("%d schemas: %v", len(m.made), err)
		}
	}
}
