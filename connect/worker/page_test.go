package worker_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/mirror"
)

//go:generate go test . -run ^TestSettingsPage$ -update

var update = flag.Bool("update", false, "write the page of settings instead of comparing it")

func TestSettingsPage(t *testing.T) {
	const file = "../../docs/reference/connector-settings.md"
	text := settingsPage(allPlugins(t))
	if *update {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if is, err := os.ReadFile(file); err != nil || string(is) != text {
		t.Errorf("%s does not match the tables of the plugins (%v): run go generate ./connect/worker", file, err)
	}
}

// A key that a table lists twice would be shown twice and act once.
func TestTablesListEachKeyOnce(t *testing.T) {
	for _, c := range classesOf(allPlugins(t)) {
		seen := map[string]bool{}
		for _, s := range c.keys {
			for _, name := range s.Info().Names() {
				if seen[name] || s.Info().Doc == "" {
					t.Errorf("%s lists %s twice, or without a description", c.name, name)
				}
				seen[name] = true
			}
		}
	}
}

// allPlugins returns the classes of `millrace connect worker`.
func allPlugins(t *testing.T) *plugin.Set {
	set, err := plugin.NewSet(slices.Concat(worker.Builtin(nil), mirror.Classes(nil))...)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

const settingsHead = `# Settings of workers, connectors, converters and transforms

Each class has up to three tables. Together they list its settings, and those of the Java plugin with that name.

| table | a new or updated configuration | a configuration that is already stored |
|---|---|---|
| the first | the setting takes effect | the setting takes effect |
| **refused** | is refused, unless the value is empty or is one of the accepted values | runs, with a warning |
| **no effect** | is accepted | runs |

Any other key gives a warning that names the nearest known key. [Connectors](../connect/connectors.md) has examples, and says where warnings appear.
Durations are in milliseconds unless the name has another unit.

` + "`go generate ./connect/worker`" + ` writes this page from the code.
`

// class is what the page shows of a plugin.
type class struct {
	kind, name, doc string
	keys            connect.ConfigDef
}

// classesOf returns the classes in the order of the page. NAME$Key is left out, since it is NAME$Value for the key.
func classesOf(set *plugin.Set) (all []class) {
	add := func(kind, name, doc string, keys connect.ConfigDef) { all = append(all, class{kind, name, doc, keys}) }
	for _, c := range set.Connectors() {
		if c.Source != nil {
			add("Connectors", c.Class(), c.Source.Doc, c.Config())
		} else {
			add("Connectors", c.Class(), c.Sink.Doc, c.Config())
		}
	}
	for _, c := range set.Converters {
		add("Converters", c.Class, c.Doc, c.Config)
	}
	for _, c := range set.Transforms {
		if !strings.HasSuffix(c.Class, "$Key") {
			add("Transforms", c.Class, c.Doc, c.Config)
		}
	}
	for _, c := range set.Predicates {
		add("Predicates", c.Class, c.Doc, c.Config)
	}
	slices.SortFunc(all, func(a, b class) int { return strings.Compare(a.title(), b.title()) })
	return all
}

func (c class) title() string {
	if c.name == "io.debezium.connector.jdbc.JdbcSinkConnector" { // its last part is the name of Confluent's
		return "DebeziumJdbcSinkConnector"
	}
	return strings.TrimSuffix(c.name[strings.LastIndexByte(c.name, '.')+1:], "$Value")
}

// family is a set of classes whose common keys are listed once, before the first member.
type family struct {
	name    string
	members []string
}

// families lists a family before any smaller one that it contains.
var families = []family{
	{"both JDBC connectors", []string{"JdbcSinkConnector", "JdbcSourceConnector"}},
	{"all CDC connectors", []string{"MariaDbConnector", "MySqlConnector", "PostgresConnector"}},
	{"both binary log connectors", []string{"MariaDbConnector", "MySqlConnector"}},
	{"all log sources", []string{"BeatsSourceConnector", "ListenSourceConnector", "LogFileSourceConnector"}},
	{"both network log sources", []string{"BeatsSourceConnector", "ListenSourceConnector"}},
	{"all mirror connectors", []string{"MirrorCheckpointConnector", "MirrorHeartbeatConnector", "MirrorSourceConnector"}},
	{"all converters for a registry", []string{"AvroConverter", "JsonSchemaConverter", "ProtobufConverter"}},
}

// split separates the keys that all members have from the others.
func (f family) split(keys connect.ConfigDef, all []class) (shared, others connect.ConfigDef) {
	for _, s := range keys {
		k := s.Info()
		same := func(o connect.Setting) bool {
			return o.Info().Name == k.Name && o.Info().Support == k.Support && rowOf(o.Info()) == rowOf(k)
		}
		if slices.ContainsFunc(all, func(c class) bool { return slices.Contains(f.members, c.title()) && !slices.ContainsFunc(c.keys, same) }) {
			others = append(others, s)
		} else {
			shared = append(shared, s)
		}
	}
	return shared, others
}

func writeClass(b *strings.Builder, c class, all []class) {
	own := c.keys
	var links []string
	for _, f := range families {
		if !slices.Contains(f.members, c.title()) {
			continue
		}
		var shared connect.ConfigDef
		shared, own = f.split(own, all)
		links = append(links, link("keys of "+f.name))
		if f.members[0] == c.title() {
			fmt.Fprintf(b, "\n### Keys of %s\n", f.name)
			if len(links) > 1 {
				fmt.Fprintf(b, "\nSee also %s.\n", links[0])
			}
			writeTables(b, shared)
		}
	}
	fmt.Fprintf(b, "\n### %s\n\n`%s`. %s\n", c.title(), c.name, plain(c.doc))
	if len(links) > 0 {
		fmt.Fprintf(b, "See also %s.\n", strings.Join(links, " and "))
	}
	writeTables(b, own)
}

func settingsPage(set *plugin.Set) string {
	var b strings.Builder
	b.WriteString(settingsHead)
	classes := classesOf(set)
	kinds := []struct{ name, intro string }{
		{"Connectors", "The last part of a class name is enough for `connector.class`, with or without `Connector`."},
		{"Converters", "The keys follow `key.converter.`, `value.converter.` or `header.converter.`. " +
			"They take effect only if the same file names the converter."},
		{"Transforms", "The keys follow `transforms.NAME.`, as do `type`, `predicate` and `negate`. A class that ends with `$Value` also exists with `$Key`."},
		{"Predicates", "The keys follow `predicates.NAME.`, as does `type`."},
	}
	fmt.Fprintf(&b, "\n- %s\n", link("Workers"))
	for _, kind := range kinds {
		var links []string
		for _, c := range classes {
			if c.kind == kind.name {
				links = append(links, link(c.title()))
			}
		}
		fmt.Fprintf(&b, "- %s: %s\n", link(kind.name), strings.Join(links, ", "))
	}
	b.WriteString("\n## Workers\n\nA worker's properties file also takes the settings of " +
		"[its Kafka clients, HTTPS and authentication](../connect/connect.md#running-a-worker-with-any-kafka-cluster).\n")
	writeTables(&b, worker.Settings)
	for _, kind := range kinds {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", kind.name, kind.intro)
		if kind.name == "Connectors" {
			all, sources, sinks := plugin.Tables()
			for i, keys := range []connect.ConfigDef{all, sources, sinks} {
				fmt.Fprintf(&b, "\n### Keys of all %s\n", []string{"connectors", "sources", "sinks"}[i])
				writeTables(&b, keys)
			}
		}
		for _, c := range classes {
			if c.kind == kind.name {
				writeClass(&b, c, classes)
			}
		}
	}
	return b.String()
}

func link(heading string) string {
	return fmt.Sprintf("[%s](#%s)", heading, strings.ToLower(strings.ReplaceAll(heading, " ", "-")))
}

func writeTables(b *strings.Builder, keys connect.ConfigDef) {
	for support, head := range []string{
		connect.Built:       "| setting | default | |\n|---|---|---|",
		connect.Unsupported: "| refused | accepted values | instead |\n|---|---|---|",
		connect.Meaningless: "| no effect | why |\n|---|---|",
	} {
		var rows []string
		for _, s := range keys {
			if k := s.Info(); k.Support == connect.Support(support) {
				rows = append(rows, rowOf(k))
			}
		}
		if len(rows) > 0 {
			fmt.Fprintf(b, "\n%s\n%s\n", head, strings.Join(rows, "\n"))
		}
	}
}

func rowOf(k *connect.KeyInfo) string {
	cells := []string{code(k.Names()...), defaultOf(k), plain(k.Doc)}
	switch k.Support {
	case connect.Unsupported:
		cells[1] = code(k.Harmless...)
	case connect.Meaningless:
		cells = slices.Delete(cells, 1, 2)
	}
	return "| " + strings.Join(cells, " | ") + " |"
}

func defaultOf(k *connect.KeyInfo) string {
	switch {
	case k.Required:
		return "required"
	case k.Default == nil || *k.Default == "" || k.Type == "PASSWORD":
		return ""
	}
	return code(*k.Default)
}

// code and plain escape text for a cell of Markdown.
func code(texts ...string) string {
	var all []string
	for _, text := range texts {
		all = append(all, "`"+strings.NewReplacer("|", `\|`, "\n", `\n`).Replace(text)+"`")
	}
	return strings.Join(all, ", ")
}

func plain(text string) string {
	return strings.NewReplacer("|", `\|`, "*", `\*`, "<", `\<`, "__", `\_\_`, "$", `\$`, "`", "\\`", "~", `\~`, "\n", " ").Replace(text)
}
