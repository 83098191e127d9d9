package checklist

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the page, instead of comparing it")

// pageHead has ' for each backquote.
const pageHead = `# Production checklist

<!-- 'go generate ./internal/admin/checklist' writes this page. -->

The defaults suit a single development node, and have no authentication. Work through this list before a cluster holds data
that matters. Read the [limits](../start/limits.md) and the [known issues](../reference/known-issues.md) first.
The [production example](production-example.md) has files that apply its settings.

'millrace doctor --production' and the console check all items except the *manual* ones.
They need Describe and DescribeConfigs on the cluster and all topics, and cover only the services that
[report to the cluster](health.md#detecting-a-stopped-service).

The command exits with 1 if an item fails, and otherwise with 3 if an automatic check could not run. '--skip ITEM,…' leaves out items
whose risk you accept.
`

func TestPage(t *testing.T) {
	const file = "../../../docs/operate/production-checklist.md"
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(pageHead, "'", "`"))
	for _, s := range sections {
		fmt.Fprintf(&page, "\n## %s\n\n| item | requirement | fix |\n|---|---|---|\n", s.title)
		for _, it := range s.items {
			name := "`" + it.id + "`"
			if it.check == nil {
				name += ", *manual*"
			}
			fmt.Fprintf(&page, "| %s | %s | %s |\n", name, it.text, it.fix)
		}
	}
	if *update {
		if err := os.WriteFile(file, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != page.String() {
		t.Errorf("%s differs from the table (%v): run go generate ./internal/admin/checklist", file, err)
	}
}
