package monitoring

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/backup"
	exposition "github.com/millrace-io/millrace/internal/system/metrics"
)

// TestNamesAreInMetrics checks that a node with a producer, a group and a share group serves each metric that an alert or a panel names,
// with the labels that it selects, groups by and shows.
func TestNamesAreInMetrics(t *testing.T) {
	queries := readDashboard(t).queries()
	for _, a := range alerts(t) {
		queries = append(queries, query{a.Alert, a.Expr, a.Annotations["summary"]})
	}
	address := process.FreeAddr(t)
	n := node.Start(t, map[string]string{"http.listeners": "http://" + address, "offsets.topic.num.partitions": "1",
		"share.coordinator.state.topic.num.partitions": "1", "remote.log.storage.system.enable": "true",
		"rsm.config.storage.root": t.TempDir()})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	use(ctx, t, n.Addr)
	for {
		served := scrape(t, address)
		var missing []string
		for _, q := range queries {
			missing = append(missing, served.lacks(q)...)
		}
		if len(missing) == 0 {
			break
		}
		select {
		case <-ctx.Done():
			testrun.TimedOut(t, "/metrics lacks:\n%s", strings.Join(missing, "\n"))
		case <-time.After(100 * time.Millisecond): // metrics have no event
		}
	}
	served := scrape(t, address)
	for _, wrong := range []query{
		{expr: "rate(millrace_memory_wait_total[5m])"},
		{expr: "sum by (topic) (millrace_memory_waits_total)"},
		{expr: `kafka_network_requestmetrics_requests_total{request="produce"}`},
		{expr: "millrace_log_directory_full", legend: "{{ $labels.directory }}"},
	} {
		if len(served.lacks(wrong)) != 1 {
			t.Errorf("the mistake in %+v is not found", wrong)
		}
	}
}

// use does what makes the metrics of tiered topics, groups and share groups appear.
func use(ctx context.Context, t *testing.T, address string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"), kgo.ShareGroup("workers"),
		kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "t"); err != nil {
		t.Fatal(err)
	}
	// A share group begins at the end of the topic.
	for received := false; !received; {
		if err := client.ProduceSync(ctx, &kgo.Record{Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		received = client.PollFetches(brief).NumRecords() > 0
		cancel()
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 0, -1)
	if err := admin.CommitAllOffsets(ctx, "billing", offsets); err != nil {
		t.Fatal(err)
	}
}

// metrics has the labels of all series of each name, as text: `,a="1",b="2"`.
type metrics map[string]string

var series = regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? `)

func scrape(t *testing.T, address string) metrics {
	t.Helper()
	answer, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var text strings.Builder
	exposition.Write(&text, new(backup.Metrics).Families()...) // a backup serves these
	if _, err := io.Copy(&text, answer.Body); err != nil {
		t.Fatal(err)
	}
	served := metrics{"up": ""}                             // Prometheus adds it
	for _, name := range []string{"retained", "headroom"} { // a worker serves these: see conformance/capture
		served["kafka_connect_capture_slot_"+name+"_bytes"] = ""
	}
	for _, k := range finding.Catalogue() { // only an unhealthy group has these: see TestAllViewsAgreeOnAGroup
		served["millrace_group_findings"] += fmt.Sprintf(`,code=%q,group="billing"`, k.Code)
	}
	for _, match := range series.FindAllStringSubmatch(text.String(), -1) {
		served[match[1]] += "," + match[2]
	}
	return served
}

var (
	grouping = regexp.MustCompile(`\b(?:by|on|ignoring) \(([^)]*)\)`)
	matcher  = regexp.MustCompile(`(\w+)=~?"([^"]*)"`)
	shown    = regexp.MustCompile(`\{\{ ?(?:\$labels\.)?(\w+) ?\}\}`)
	noMetric = regexp.MustCompile(grouping.String() + `|\{[^}]*\}|\[[^\]]*\]|\w+\(|\b(?:sum|max|count|and|or|unless|offset)\b`)
	name     = regexp.MustCompile(`\b[a-z]\w*`)
)

// ofTarget are the labels that Prometheus adds.
var ofTarget = []string{"job", "namespace", "instance"}

// lacks returns the metrics and labels of a query that are not served.
func (m metrics) lacks(q query) (missing []string) {
	labels := ""
	for _, metric := range name.FindAllString(noMetric.ReplaceAllString(q.expr, " "), -1) {
		if _, served := m[metric]; !served {
			missing = append(missing, fmt.Sprintf("the metric %s of %s", metric, q.owner))
		}
		labels += m[metric]
	}
	want := func(label, text string) {
		if !slices.Contains(ofTarget, label) && !strings.Contains(labels, ","+text) {
			missing = append(missing, fmt.Sprintf("the label %s of %s", text, q.owner))
		}
	}
	for _, match := range matcher.FindAllStringSubmatch(q.expr, -1) {
		for value := range strings.SplitSeq(match[2], "|") {
			want(match[1], match[1]+`="`+value+`"`)
		}
	}
	legend := strings.NewReplacer("{{ else }}", "", "{{ end }}", "").Replace(q.legend)
	for _, match := range slices.Concat(grouping.FindAllStringSubmatch(q.expr, -1), shown.FindAllStringSubmatch(legend, -1)) {
		for label := range strings.FieldsSeq(strings.ReplaceAll(match[1], ",", " ")) {
			want(label, label+"=")
		}
	}
	return missing
}
