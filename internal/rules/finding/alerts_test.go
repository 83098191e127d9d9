package finding

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// alert is a rule for Prometheus.
type alert struct {
	name, expr           string
	wait                 time.Duration
	severity             string
	summary, description string
	code                 Code // empty for a rule about scrapes
}

// scrapeAlerts fire for nodes that cannot report anything.
var scrapeAlerts = []alert{
	{
		name: "MillraceNodeDown", expr: "up == 0 and on (job, instance) max_over_time(millrace_build_info[1d])",
		wait: 5 * time.Minute, severity: "critical", summary: "Node {{ $labels.instance }} is down",
		description: "A node that Prometheus has scraped within the last day does not answer.",
	},
	{
		name: "MillraceNodeMissing",
		expr: "max by (job, namespace, instance) (max_over_time(millrace_build_info[1d])) unless on (job, instance) up unless on (job, namespace) " +
			"max by (job, namespace) (kafka_controller_kafkacontroller_fencedbrokercount) == 0",
		wait: 5 * time.Minute, severity: "critical", summary: "Node {{ $labels.instance }} is missing",
		description: "A node that Prometheus has scraped within the last day is no longer a target, such as a pod that is pending or deleted, " +
			"and it has not left its cluster.",
	},
}

// standsFor has the codes that are reported in place of another one. Their mutes act on its alert too.
var standsFor = map[Code][]Code{
	PartitionUnderReplicated: {NodeDown, PartitionBelowMinISR},
}

// ofOneNode reports whether the node that exports a code is the one that has the fault. Other findings move with a leader, and their
// alerts must not start anew then.
func ofOneNode(code Code) bool {
	family, _, _ := strings.Cut(string(code), ".")
	return (family == "disk" || family == "node" || family == "replica") && code != NodeDown
}

// alertOf returns the rule of a row. A note has none, nor has a code that is in no gauge.
func alertOf(k Kind) (a alert, ok bool) {
	if k.Severity == Note || k.OnlyClients {
		return alert{}, false
	}
	by, where := "job, namespace", "in {{ $labels.job }}"
	if ofOneNode(k.Code) {
		by, where = "job, namespace, instance", "on {{ $labels.instance }}"
	}
	loud := fmt.Sprintf(`millrace_findings{code=%q,muted="false",severity!="note"}`, k.Code)
	a = alert{
		name: cmp.Or(k.Alert.Name, alertName(k.Code)), expr: fmt.Sprintf("max by (%s) (%s) > 0", by, loud), code: k.Code,
		severity: "warning", wait: 5 * time.Minute,
		summary: fmt.Sprintf("%s %s", k.Code, where), description: k.Meaning + " `millrace doctor` names the subject and the remedy.",
	}
	if k.Severity == Error {
		a.severity, a.wait = "critical", 0
	}
	if k.Alert.Name != "" {
		a.wait = k.Alert.Pending
	}
	if strings.HasPrefix(string(k.Code), "group.") {
		return groupAlert(a), true
	}
	if k.Alert.Metric == "" {
		return a, true
	}
	if k.Code == BackupStalled {
		a.expr += " or " + k.Alert.Metric
		return a, true
	}
	// The finding of the same place must not raise a second alert.
	if family, _, _ := strings.Cut(string(k.Code), "."); family == "backup" || family == "capture" { // the service has a job of its own
		by = "namespace"
	}
	a.expr = fmt.Sprintf("%s unless on (%s) %s or on (%[2]s) %[4]s", k.Alert.Metric, by, allMuted(k.Code, by), a.expr)
	return a, true
}

// groupAlert makes a rule fire once for each group. It still fires without a name if the scrape has none.
func groupAlert(a alert) alert {
	a.expr = fmt.Sprintf(`max by (job, namespace, group) (millrace_group_findings{code=%q,muted="false"}) > 0 or on (job, namespace) %s`, a.code, a.expr)
	a.summary = string(a.code) + "{{ if $labels.group }} for {{ $labels.group }}{{ end }} in {{ $labels.job }}"
	return a
}

// allMuted selects the places that have findings of a code, and have muted them all.
func allMuted(code Code, place string) string {
	codes := fmt.Sprintf("code=%q", code)
	if others := standsFor[code]; others != nil {
		pattern := string(code)
		for _, other := range others {
			pattern += "|" + string(other)
		}
		codes = fmt.Sprintf("code=~%q", pattern)
	}
	const text = `(millrace_findings{%s,muted="true"} > 0 unless on (%s) millrace_findings{%[1]s,muted="false",severity!="note"} > 0)`
	return fmt.Sprintf(text, codes, place)
}

// alertName turns "disk.work_stalled" into "MillraceDiskWorkStalled".
func alertName(code Code) string {
	name := "Millrace"
	for word := range strings.FieldsFuncSeq(string(code), func(r rune) bool { return r == '.' || r == '_' }) {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name
}

func allAlerts() []alert {
	all := slices.Clone(scrapeAlerts)
	for _, k := range Catalogue() {
		if a, ok := alertOf(k); ok {
			all = append(all, a)
		}
	}
	return all
}

func TestEachAlertHasItsOwnName(t *testing.T) {
	taken := map[string]bool{}
	for _, a := range allAlerts() {
		if taken[a.name] {
			t.Errorf("two rules have the name %s", a.name)
		}
		taken[a.name] = true
	}
}

// alertGroups returns the rules in YAML.
func alertGroups() string {
	var b strings.Builder
	b.WriteString("groups:\n  - name: millrace\n    rules:\n")
	for _, a := range allAlerts() {
		fmt.Fprintf(&b, "      - alert: %s\n        expr: %s\n", a.name, a.expr)
		if a.wait > 0 {
			fmt.Fprintf(&b, "        for: %dm\n", a.wait/time.Minute)
		}
		labels := "severity: " + a.severity
		if a.code != "" {
			labels += ", code: " + string(a.code)
		}
		fmt.Fprintf(&b, "        labels: {%s}\n        annotations:\n          summary: %s\n          description: >-\n            %s\n",
			labels, a.summary, a.description)
		if page := runbookOf(a.code); page != "" {
			fmt.Fprintf(&b, "          runbook_url: %s%s\n", runbookURL, page)
		}
	}
	return b.String()
}

func alertsFile() string {
	return `# Alerts for Prometheus: name this file under rule_files. docs/reference/findings.md explains them.
# A cluster is the nodes of one job and namespace. ` + "`go generate ./internal/rules/finding`" + ` writes this file.
` + alertGroups()
}

// ruleFile has the same rules, since kustomize cannot include a file in a resource.
func ruleFile() string {
	text := `# The rules of deploy/monitoring/alerts.yml. ` + "`go generate ./internal/rules/finding`" + ` writes this file.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: millrace
  labels:
    app.kubernetes.io/name: millrace
spec:
`
	for line := range strings.Lines(alertGroups()) {
		text += "  " + line
	}
	return text
}
