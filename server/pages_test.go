package server

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

//go:generate go test . -run ^TestPages$ -update

var update = flag.Bool("update", false, "write the pages of docs that are made from the code, instead of comparing them")

// The pages of docs that list what the code declares say what it does today.
func TestPages(t *testing.T) {
	for file, text := range map[string]string{
		"../docs/reference/configuration.md": configurationPage(),
		"../docs/reference/compatibility.md": compatibilityPage(t),

		"offline/extensions.txt":                           extensionList(),
		"../conformance/kafka/differential/extensions.txt": extensionList(),
	} {
		if *update {
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if is, err := os.ReadFile(file); err != nil || string(is) != text {
			t.Errorf("%s is not what the code says now (%v): run go generate ./server", file, err)
		}
	}
}

// extensionList names the settings of topics, brokers and groups that Apache Kafka lacks, for the packages that cannot see their tables.
func extensionList() string {
	var names []string
	for _, table := range []*config.Table{topicTable(), brokerTable(), config.NewTable(controller.GroupKeys()...)} {
		for k := range table.All() {
			if k.Extension {
				names = append(names, k.Name)
			}
		}
	}
	slices.Sort(names)
	return "# The settings that Apache Kafka lacks. `go generate ./server` writes this file from config.Key.Extension.\n" +
		strings.Join(slices.Compact(names), "\n") + "\n"
}

const configurationHead = `# Configuration

A node reads Kafka's own properties file: ` + "`millrace server FILE.properties [--override KEY=VALUE]`" + `. Every key of an Apache Kafka 4.4
broker is known. Those listed here take effect. The others are validated and accepted with one warning, so that a copied
file works; the last section counts them. An unknown key is an error if it looks like a misspelling of a known one, and
otherwise a warning: it may belong to a plug-in.

Values may refer to files and the environment (` + "`config.providers`" + `). What can be changed while the node runs is changed with
` + "`millrace config set`" + ` or ` + "`kafka-configs`" + `; *read-only* keys take a restart.

` + "`go generate ./server`" + ` writes this page from the code.
`

func configurationPage() string {
	var b strings.Builder
	b.WriteString(configurationHead)
	keyTable(&b, "Topics", "Set for a topic, or for all of them by the broker's key of the same meaning, the last column.", topicTable(), true)
	keyTable(&b, "Brokers", "", brokerTable(), false)
	keyTable(&b, "Groups", "Set for a group; brokers have a default for most.", config.NewTable(controller.GroupKeys()...), true)
	keyTable(&b, "Links", "Set for a [link](../move/linking.md) to another cluster.", linkTable(), true)

	b.WriteString("\n## Accepted, without an effect\n\n| keys | why |\n|---:|---|\n")
	counts := make(map[string]int)
	for k := range brokerTable().All() {
		if k.Owner != "" && !k.Internal {
			counts[k.Owner]++
		}
	}
	for _, owner := range slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], strings.Compare(a, b)) }) {
		what := reason(owner)
		if owner == refused {
			what += "; setting it is an error"
		}
		fmt.Fprintf(&b, "| %d | %s |\n", counts[owner], what)
	}
	b.WriteString("\n`millrace config describe broker 1 --all` lists them all, with the reason of each.\n")
	return b.String()
}

// keyTable lists the keys that act, and of topics those that will.
func keyTable(b *strings.Builder, head, what string, table *config.Table, ofResource bool) {
	fmt.Fprintf(b, "\n## %s\n\n", head)
	if what != "" {
		fmt.Fprintf(b, "%s\n\n", what)
	}
	last := "update"
	if ofResource {
		last = "broker's key"
	}
	fmt.Fprintf(b, "| key | type | default | what it does | %s |\n|---|---|---|---|---|\n", last)
	for k := range table.All() {
		if k.Internal || k.Owner != "" && !ofResource {
			continue
		}
		value, doc, more := "–", k.Doc, k.Update.String()
		if k.Default != nil {
			value = "`" + *k.Default + "`"
			if *k.Default == "" {
				value = "empty"
			}
		}
		if k.Owner != "" {
			doc += " *Kept and described; it " + reason(k.Owner) + ".*"
		}
		if ofResource {
			more = "–"
			if len(k.Synonyms) > 0 {
				more = "`" + k.Synonyms[0].Name + "`"
			}
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s |\n", k.Name, k.Type, value, strings.ReplaceAll(doc, "|", "\\|"), more)
	}
}

const compatibilityHead = `# Compatibility with Apache Kafka

Every API below answers as an Apache Kafka 4.4.0 broker does, version by version, and leaves the same files; the two are compared
request by request in ` + "`conformance/kafka/differential`" + `. Kafka's data directories move in and out: ` + "`millrace storage import`" + ` and ` + "`export`" + `.
While both clusters run, [a link](../move/linking.md) copies topics with the same offsets.

` + "`go generate ./server`" + ` writes this page from the code.

## APIs

| key | API | versions |
|---:|---|---|
`

func compatibilityPage(t *testing.T) string {
	var b strings.Builder
	b.WriteString(compatibilityHead)
	response, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), clientOf(t, started(t, on(t, vfs.NewMem()))))
	if err != nil {
		t.Fatal(err)
	}
	served := make(map[wire.APIKey]bool)
	for _, api := range response.ApiKeys {
		key := wire.APIKey(api.ApiKey)
		served[key] = true
		fmt.Fprintf(&b, "| %d | %s | %d to %d |\n", key, key, api.MinVersion, api.MaxVersion)
	}
	var missing []string
	for _, api := range wire.APIs() {
		if !served[api.Key] {
			missing = append(missing, api.Name)
		}
	}
	fmt.Fprintf(&b, "\nNot served by brokers: %s.\n", strings.Join(missing, ", "))

	b.WriteString("\n## Where the answers differ\n\nOn purpose, each for the reason given; the comparison finds no other difference.\n")
	known, err := os.ReadFile("../conformance/kafka/differential/known.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, paragraph := range strings.Split(string(known), "\n\n")[1:] {
		if strings.HasPrefix(paragraph, "# What is not served") {
			continue // it is listed above
		}
		told := make(map[string]bool)
		for line := range strings.Lines(paragraph) {
			if head, ok := strings.CutPrefix(line, "# "); ok {
				fmt.Fprintf(&b, "\n**%s**\n\n", strings.TrimSuffix(strings.TrimSpace(head), "."))
				continue
			}
			cells := strings.Split(strings.TrimSpace(line), " | ")
			reason := cells[len(cells)-1]
			if len(cells) < 7 || reason == "as above" || strings.HasPrefix(reason, "as above") || told[reason] {
				continue
			}
			told[reason] = true
			fmt.Fprintf(&b, "- %s: %s\n", cells[0], reason)
		}
	}
	return b.String()
}
