package findingtest_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// Each row keeps the metrics of its nodes from before its cause, and from when its finding is seen. Prometheus then evaluates the alerts
// on them. An alert that a row names must be true, and so must the metric that it declares.

var presentAlerts = expressionsIn("deploy/monitoring/alerts.yml")

// declaredAlerts has the alerts that the catalogue declares, by name.
var declaredAlerts = func() map[string]finding.Alert {
	all := map[string]finding.Alert{}
	for _, k := range finding.Catalogue() {
		if k.Alert.Name != "" {
			all[k.Alert.Name] = k.Alert
		}
	}
	return all
}()

// expressionsIn returns the expression of each alert in a file.
func expressionsIn(file string) map[string]string {
	text, err := os.ReadFile(repository + file)
	if err != nil {
		panic(err)
	}
	all := map[string]string{}
	for _, match := range regexp.MustCompile(`- alert: (\w+)\n +expr: (.*)`).FindAllStringSubmatch(string(text), -1) {
		all[match[1]] = match[2]
	}
	return all
}

// alertsElsewhere are the declared alerts whose conditions need PostgreSQL, with their keys in elsewhere.
var alertsElsewhere = map[string]string{
	"MillraceCaptureSlotGrows":      "capture.slot_grows",
	"MillraceCaptureSlotNearlyLost": "capture.slot_at_risk",
}

func TestEachDeclaredAlertHasARow(t *testing.T) {
	untied := maps.Clone(declaredAlerts)
	for _, rows := range table {
		for _, r := range rows {
			for _, name := range r.alerts {
				if presentAlerts[name] == "" {
					t.Errorf("%s names the alert %s, which does not exist", r.title(), name)
				}
				delete(untied, name)
			}
		}
	}
	for name := range untied {
		checkElsewhere(t, cmp.Or(alertsElsewhere[name], name))
	}
}

// samples are the values of one scrape, by series.
type samples map[string]string

var (
	sampleLine = regexp.MustCompile(`^(\w+)(?:\{(.*)\})? (\S+)\n`)
	// alerted has all words of the alerts' expressions, and so the names of their metrics.
	alerted = func() map[string]bool {
		words := map[string]bool{}
		for _, word := range regexp.MustCompile(`\w+`).FindAllString(fmt.Sprint(presentAlerts), -1) {
			words[word] = true
		}
		return words
	}()
)

// target has the labels that tell the row from all others.
func (r scenario) target() string { return fmt.Sprintf("job=%q,namespace=%[1]q", r.title()) }

// scrapeAll scrapes the nodes as Prometheus would.
func (s *scene) scrapeAll() samples {
	all := samples{}
	for _, id := range s.nodes() {
		target := fmt.Sprintf(`%s,instance="%d"`, s.row.target(), id)
		page, _ := s.scrape(id) // a node that does not answer is down
		if page != "" {
			all["up{"+target+"}"] = "1"
		} else if !s.row.undiscovered {
			all["up{"+target+"}"] = "0"
		}
		for line := range strings.Lines(page) {
			name := line[:max(0, strings.IndexAny(line, "{ "))]
			if !alerted[name] || name == "millrace_findings" && strings.HasSuffix(line, " 0\n") {
				continue
			}
			sample := sampleLine.FindStringSubmatch(line)
			all[fmt.Sprintf("%s{%s,%s}", sample[1], target, sample[2])] = sample[3]
		}
	}
	return all
}

// scrapeIncident adds two scrapes to that of the row's start.
func (s *scene) scrapeIncident() {
	if s.scrapes == nil { // no row of the table
		return
	}
	first := s.scrapeAll()
	s.scrapes = append(s.scrapes[:1], first, first)
}

// incidents are the scrapes and the expectations of all rows, as a unit test for promtool. The scrapes are a minute apart there.
type incidents struct {
	mu     sync.Mutex
	series []inputSeries
	checks []exprCheck
}

type inputSeries struct {
	Series string `json:"series"`
	Values string `json:"values"`
}

// exprCheck expects that an expression has no result.
type exprCheck struct {
	Expr string `json:"expr"`
	At   string `json:"eval_time"`
}

func (all *incidents) add(s *scene) {
	all.mu.Lock()
	defer all.mu.Unlock()
	series := samples{}
	for _, scrape := range s.scrapes {
		maps.Copy(series, scrape)
	}
	for name := range series {
		var values []string
		for _, scrape := range s.scrapes {
			values = append(values, cmp.Or(scrape[name], "stale"))
		}
		all.series = append(all.series, inputSeries{name, strings.Join(values, " ")})
	}
	row := "row{" + s.row.target() + "}"
	all.series = append(all.series, inputSeries{row, "1x2"})
	for _, name := range s.row.alerts {
		all.checks = append(all.checks, exprCheck{fmt.Sprintf("%s unless on (job) (%s)", row, presentAlerts[name]), "2m"})
		// A backup in a bubble serves no metrics; its cluster exports the finding.
		if metric := declaredAlerts[name].Metric; metric != "" && !strings.HasPrefix(name, "MillraceBackup") {
			all.checks = append(all.checks, exprCheck{fmt.Sprintf("%s unless on (job) (%s)", row, metric), "2m"})
		}
	}
}

func (all *incidents) check(t *testing.T) {
	_, missing := exec.LookPath("promtool")
	testrun.Needs(t, "promtool", missing == nil)
	type test struct {
		Interval string        `json:"interval"`
		Series   []inputSeries `json:"input_series"`
		Checks   []exprCheck   `json:"promql_expr_test"`
	}
	text, err := json.Marshal(map[string][]test{"tests": {{"1m", all.series, all.checks}}})
	file := filepath.Join(t.TempDir(), "test.yml")
	if err := errors.Join(err, os.WriteFile(file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("an alert is silent for the rows that are listed as the job: %v\n%s", err, out)
	}
}
