package metrics

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

//go:generate go test . -run ^TestMetricsPage$ -update

var update = flag.Bool("update", false, "write the page of metrics, instead of comparing it")

const metricsHead = "# Metrics\n\n" +
	"A node serves these metrics for Prometheus at `/metrics` on its [HTTP port](../operate/operations.md#what-to-watch).\n" +
	"The supplied [alerts](findings.md#alerts) use them, and [a few of those](../runbooks/README.md#which-alerts-should-page-someone) " +
	"should page someone. Names that begin\n" +
	"with `kafka_` follow the usual exporters of Apache Kafka; [existing dashboards](../operate/dashboards.md) says which panels work.\n" +
	"The standard `go_*` and `process_*` metrics are there as well.\n" +
	"[Connect](../connect/connect.md), the [backup](backup-metrics.md) and the [mirror](../move/mirroring.md) serve their own.\n\n" +
	"- Metrics with the label `partition` need `metrics.partitions=true`, except `millrace_log_uncleanable` and the lag of groups up to 10,000 committed offsets.\n" +
	"  Without it, those of share partitions are sums by group and topic.\n" +
	"- A cluster of up to 2,000 partitions also has [those that dashboards use](../operate/dashboards.md#large-clusters) without that setting.\n" +
	"- The labels `consumergroup` and `group` have the same value. The dashboards of kafka_exporter use the first.\n" +
	"- \"Recently\" means since a scrape at least 30 s ago, or since the start.\n" +
	"- The node has no thread pools, so both `avgidle` metrics have the same value. Waiting for a disk counts as idle.\n" +
	"- Exporters spell Kafka's MBean `socket-server-metrics` in two ways, so the metrics of listeners have both names.\n\n" +
	"`go generate ./server/...` writes this page from the code.\n"

// metricSections assigns a metric to the first section whose pattern matches its name.
var metricSections = [][2]string{
	{"Tiered storage", `_remote`},
	{"Findings", `^millrace_findings`},
	{"Links", `^millrace_link_`},
	{"Users", `^millrace_user_`},
	{"Balancing", `^millrace_balance_`},
	{"Topics and partitions", `brokertopicmetrics|^kafka_log_log_|^kafka_cluster_partition|^kafka_topic_|^millrace_partition_|^millrace_contract_`},
	{"Transactions", `transaction`},
	{"Share groups", `_share`},
	{"Groups", `group`},
	{"Replicas", `replica`},
	{"Compaction", `cleaner|cleanable|compact`},
	{"Log directories", `^kafka_log_|^millrace_log_`},
	{"Controller and metadata", `^kafka_broker|controller|metadata|snapshot|raft|quorum`},
	{"Connections and requests", `socket|network|listener|session|request|http|quota`},
	{"Process", ``},
}

func TestMetricsPage(t *testing.T) {
	const file = "../../../../docs/reference/metrics.md"
	text := metricsPage(declaredMetrics(t))
	if *update {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if is, err := os.ReadFile(file); err != nil || string(is) != text {
		t.Errorf("%s is not what the code says now (%v): run go generate ./server/...", file, err)
	}
}

type declaredMetric struct {
	name, kind, help string
	labels           []string
}

func metricsPage(metrics []declaredMetric) string {
	rows := make(map[string]string)
	for _, m := range metrics {
		i := slices.IndexFunc(metricSections, func(section [2]string) bool { return regexp.MustCompile(section[1]).MatchString(m.name) })
		rows[metricSections[i][0]] += fmt.Sprintf("| `%s` | %s | %s | %s |\n", m.name, m.kind, strings.Join(m.labels, ", "), m.help)
	}
	page := metricsHead
	for _, title := range slices.Sorted(maps.Keys(rows)) {
		page += "\n## " + title + "\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n" + rows[title]
	}
	return page
}

// declaredMetrics reads the calls of desc from the source, because a running node serves only the metrics of what it has at the moment.
func declaredMetrics(t *testing.T) (metrics []declaredMetric) {
	names, _ := filepath.Glob("*.go")
	var variables []*ast.ValueSpec
	functions, kinds := make(map[string]*ast.FuncDecl), make(map[string]string)
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.ValueSpec:
				variables = append(variables, n)
			case *ast.FuncDecl:
				functions[n.Name.Name] = n
			case *ast.CallExpr:
				if f, ok := n.Fun.(*ast.SelectorExpr); ok && (f.Sel.Name == "MustNewConstHistogram" || f.Sel.Name == "MustNewConstSummary") {
					kinds[fmt.Sprint(n.Args[0])] = strings.ToLower(strings.TrimPrefix(f.Sel.Name, "MustNewConst"))
				}
			}
			return true
		})
	}
	// expand finds the calls of desc, also through functions such as socketDesc, whose parameters it binds.
	var expand func(variable string, n ast.Node, bound map[string]string)
	expand = func(variable string, n ast.Node, bound map[string]string) {
		ast.Inspect(n, func(n ast.Node) bool {
			if assign, ok := n.(*ast.AssignStmt); ok && bound != nil {
				bound[fmt.Sprint(assign.Lhs[0])] = constantText(t, assign.Rhs[0], bound)
			}
			call, ok := n.(*ast.CallExpr)
			if !ok || !strings.HasSuffix(strings.ToLower(fmt.Sprint(call.Fun)), "desc") {
				return true
			}
			var args []string
			for _, arg := range call.Args {
				args = append(args, constantText(t, arg, bound))
			}
			if f := functions[fmt.Sprint(call.Fun)]; f.Name.Name != "desc" {
				parameters := make(map[string]string)
				for _, field := range f.Type.Params.List {
					for _, name := range field.Names {
						parameters[name.Name] = args[len(parameters)]
					}
				}
				expand(variable, f.Body, parameters)
				return false
			}
			kind := cmp.Or(kinds[variable], "gauge")
			if strings.HasSuffix(args[0], "_total") {
				kind = "counter"
			}
			// The second declaration of a name adds the label of metrics.partitions.
			metrics = slices.DeleteFunc(metrics, func(m declaredMetric) bool { return m.name == args[0] })
			metrics = append(metrics, declaredMetric{args[0], kind, args[1], args[2:]})
			return false
		})
	}
	for _, v := range variables {
		expand(v.Names[0].Name, v, nil)
	}
	return metrics
}

// constantText evaluates a sum of string literals and bound parameters.
func constantText(t *testing.T, e ast.Expr, bound map[string]string) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.BinaryExpr:
		return constantText(t, e.X, bound) + constantText(t, e.Y, bound)
	}
	text, ok := bound[fmt.Sprint(e)]
	if !ok {
		t.Fatalf("the declaration of a metric uses %v; the page is generated only from string literals", e)
	}
	return text
}
