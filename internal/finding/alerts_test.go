package finding

import (
	"cmp"
	"fmt"
	"maps"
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
		description: "A node that Prometheus has scraped within the last day is no target any more, as a pod that is pending or deleted, " +
			"and it has not left its cluster.",
	},
}

// release is what an alert keeps from before it had a code.
type release struct {
	severity string
	minutes  time.Duration // that the condition lasts before the alert fires
	// named replaces the gauge, which has no names, where users route the alert by its labels. A mute still acts.
	named, summary string
	also           string // fires too, for a process that cannot raise the finding
}

const (
	lastPoint = `millrace_backup_last_point_timestamp_seconds{kind="loose"}`
	// unwatchedBackup has an old point and no process that has written a usable one. A process that is gone has no finding, nor has one
	// that restarts within the delay. A mute is in the cluster's job, so no label ties it to the backup.
	unwatchedBackup = "time() - max by (job, namespace, instance) (max_over_time(" + lastPoint + "[1w])) > 300 unless on (job, instance) " +
		`(millrace_backup_points_total{kind!="partial"} > 0 or (` + lastPoint + ` and on () millrace_findings{code="backup.stalled",muted="true"} > 0))`
)

// released has the names that Kind.Alert gives to codes.
var released = map[string]release{
	"MillraceNoController":          {severity: "critical", minutes: 2},
	"MillraceBrokerFenced":          {severity: "warning", minutes: 10},
	"MillracePartitionsOffline":     {severity: "critical", minutes: 1},
	"MillraceUnderMinISR":           {severity: "critical", minutes: 2},
	"MillraceUnderReplicated":       {severity: "warning", minutes: 15},
	"MillraceUncleanElection":       {severity: "critical"},
	"MillraceReplicasOffline":       {severity: "critical", minutes: 5},
	"MillraceTieredRecordsMissing":  {severity: "critical", minutes: 5},
	"MillraceDiskFailed":            {severity: "critical"},
	"MillraceDiskFull":              {severity: "critical"},
	"MillraceDiskNearlyFull":        {severity: "warning", minutes: 5},
	"MillraceDiskSlow":              {severity: "warning", minutes: 10},
	"MillraceRecordsDamaged":        {severity: "critical"},
	"MillraceTransactionHangs":      {severity: "critical", minutes: 5},
	"MillraceMemoryUsedUp":          {severity: "warning", minutes: 5},
	"MillraceCaptureSlotGrows":      {severity: "warning", minutes: 10},
	"MillraceCaptureSlotNearlyLost": {severity: "critical", minutes: 2},
	"MillraceCompactionFails":       {severity: "warning", minutes: 15},
	"MillraceCompactionLate":        {severity: "warning", minutes: 15},
	"MillraceBackupNotExact":        {severity: "warning", minutes: 10},
	"MillraceBackupMissedRecords":   {severity: "warning"},
	"MillraceBackupWarns":           {severity: "warning", minutes: 15},
	"MillraceBackupOld":             {severity: "critical", minutes: 10, also: unwatchedBackup},
	"MillraceGroupBehind": {severity: "warning", minutes: 5, named: "kafka_consumergroup_lag_seconds_max > 600",
		summary: "Group {{ $labels.group }} is behind in {{ $labels.topic }}"},
	"MillraceShareLocksExpire": {severity: "warning", minutes: 10,
		named:   "rate(kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total[5m]) > 0",
		summary: "Locks of share group {{ $labels.group }} expire in {{ $labels.topic }}"},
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
		name: cmp.Or(k.Alert, alertName(k.Code)), expr: fmt.Sprintf("max by (%s) (%s) > 0", by, loud), code: k.Code,
		severity: "warning", wait: 5 * time.Minute,
		summary: fmt.Sprintf("%s %s", k.Code, where), description: k.Meaning + " `millrace doctor` names the subject and the remedy.",
	}
	if k.Severity == Error {
		a.severity, a.wait = "critical", 0
	}
	r, kept := released[k.Alert]
	if !kept {
		return a, true
	}
	a.severity = r.severity
	a.wait = max(0, r.minutes*time.Minute-k.Delay).Round(time.Minute)
	if r.also != "" {
		a.expr += " or " + r.also
	}
	if r.named != "" {
		a.expr = fmt.Sprintf(`%s unless on (job, instance) (millrace_findings{code=%q,muted="true"} > 0 unless on (job, instance) %s > 0)`,
			r.named, k.Code, loud)
		a.wait, a.summary = r.minutes*time.Minute, r.summary
	}
	return a, true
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

func TestEachReleasedAlertHasOneCode(t *testing.T) {
	rules := map[string]int{}
	for _, a := range allAlerts() {
		if rules[a.name]++; rules[a.name] == 2 {
			t.Errorf("two rules have the name %s", a.name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(released)) {
		if !slices.ContainsFunc(Catalogue(), func(k Kind) bool { return k.Alert == name }) || rules[name] == 0 {
			t.Errorf("no code with an alert has the released name %s", name)
		}
	}
	for _, k := range Catalogue() {
		if _, ok := released[k.Alert]; !ok && k.Alert != "" {
			t.Errorf("%s has the alert %s, which no release had; leave it empty", k.Code, k.Alert)
		}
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
	}
	return b.String()
}

func alertsFile() string {
	return `# Alerts for Prometheus: name this file under rule_files. docs/reference/findings.md explains them.
# A cluster is the nodes of one job and namespace. ` + "`go generate ./internal/finding`" + ` writes this file.
` + alertGroups()
}

// ruleFile has the same rules, since kustomize cannot include a file in a resource.
func ruleFile() string {
	text := `# The rules of deploy/monitoring/alerts.yml. ` + "`go generate ./internal/finding`" + ` writes this file.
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
