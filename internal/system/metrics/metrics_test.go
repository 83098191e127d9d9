package metrics

import (
	"strings"
	"testing"
)

func TestLabelsAreEscapedAsPrometheusReadsThem(t *testing.T) {
	var page strings.Builder
	Write(&page, Gauge("empty", "No samples."), Counter("a_total", "Things.").Add(2, "z", "x\u00a0\t\"\\\n\xff", "a", ""),
		Gauge("b", "").Add(0.5))
	const want = "# HELP a_total Things.\n# TYPE a_total counter\na_total{z=\"x\u00a0\t\\\"\\\\\\n\uFFFD\",a=\"\"} 2\n# TYPE b gauge\nb 0.5\n"
	if page.String() != want {
		t.Errorf("got\n%swant\n%s", &page, want)
	}
}
