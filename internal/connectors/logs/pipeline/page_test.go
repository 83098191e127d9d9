package pipeline

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

var update = flag.Bool("update", false, "write the tables of docs/connect/pipelines.md, instead of comparing them")

const tablesBegin = "<!-- The rest is made from the tables in internal/connectors/logs/pipeline: go test ./internal/connectors/logs/pipeline -run Page -update -->\n"

func writeOptions(page *strings.Builder, title, doc string, options []OptionDoc) {
	fmt.Fprintf(page, "\n### %s\n\n%s\n\n| option | type | default | meaning |\n|---|---|---|---|\n", title, doc)
	for _, o := range options {
		switch {
		case o.Support == connect.Meaningless:
			o.Doc = "No effect. " + o.Doc
		case o.Support == connect.Unsupported:
			o.Doc = "Refused. " + o.Doc
		case o.Default != "" && o.Default != required:
			o.Default = "`" + o.Default + "`"
		}
		fmt.Fprintf(page, "| `%s` | %s | %s | %s |\n", o.Name, o.Type, o.Default, o.Doc)
	}
}

func TestPageHasTheTables(t *testing.T) {
	const path = "../../../../docs/connect/pipelines.md"
	old, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	prose, _, _ := strings.Cut(string(old), tablesBegin)
	page := &strings.Builder{}
	page.WriteString(prose + tablesBegin + "\n## Settings of the transform\n\n| key | default | meaning |\n|---|---|---|\n")
	for _, setting := range Transform.Config {
		info, fallback := setting.Info(), ""
		if info.Required {
			fallback = required
		} else if *info.Default != "" {
			fallback = "`" + *info.Default + "`"
		}
		fmt.Fprintf(page, "| `%s` | %s | %s |\n", info.Name, fallback, strings.ReplaceAll(info.Doc, `\`, `\\`))
	}
	page.WriteString("\n## Filters\n")
	writeOptions(page, "Options of every filter", "The first four apply after the filter succeeded, in this order.", describe(commonOptions))
	for _, f := range Filters() {
		writeOptions(page, f.Name, f.Doc, f.Options)
	}
	page.WriteString("\n### Filters that are refused\n\n| filter | what to do |\n|---|---|\n")
	for _, f := range refusedFilters {
		fmt.Fprintf(page, "| %s | %s |\n", strings.ReplaceAll(f.names, " ", ", "), f.instead)
	}
	page.WriteString("\n## Options of outputs\n")
	writeOptions(page, "elasticsearch, opensearch", "The other options, such as `hosts`, are settings of the sink.", describe(indexOptions))
	writeOptions(page, "kafka", "For a transform in a source. The other options are settings of its producer.", describe(topicOptions))
	if *update {
		err = os.WriteFile(path, []byte(page.String()), 0o644)
	} else if page.String() != string(old) {
		t.Error("docs/connect/pipelines.md is out of date: run this test with -update")
	}
	if err != nil {
		t.Fatal(err)
	}
}
