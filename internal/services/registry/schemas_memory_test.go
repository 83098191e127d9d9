package registry

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/registry/format"
)

func TestTheCacheWeighsPatterns(t *testing.T) {
	c := newSchemas()
	const count = 8
	for i := range count {
		text := fmt.Sprintf(`{"pattern":"%d%s"}`, i, strings.Repeat("a{1000}", 50))
		if _, err := c.parse(nil, "s", &format.Schema{Type: format.JSON, Text: text}, parseOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(c.parsed) == count {
		t.Error("all schemas are kept")
	}
}
