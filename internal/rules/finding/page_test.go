package finding

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

//go:generate go test . -run ^TestGeneratedFiles$ -update

var update = flag.Bool("update", false, "write the files that are made from the catalogue, instead of comparing them")

func TestGeneratedFiles(t *testing.T) {
	for file, text := range map[string]string{
		"../../../docs/reference/findings.md":              page(),
		"../../../deploy/monitoring/alerts.yml":            alertsFile(),
		"../../../deploy/kubernetes/monitoring/rules.yaml": ruleFile(),
	} {
		if *update {
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if is, err := os.ReadFile(file); err != nil || string(is) != text {
			t.Errorf("%s is not what the catalogue says now (%v): run go generate ./internal/rules/finding", file, err)
		}
	}
}

// pageHead has ' for each backquote.
const pageHead = `# Findings

'millrace doctor', 'millrace cluster status', the overview of the console and the gauge 'millrace_findings{code,severity,muted}' show one
list of findings. This page has all their codes. A code is never renamed.

| severity | meaning |
|---|---|
| error | records are unavailable or at risk |
| warning | act soon, or an application is at fault |
| unknown | a check could not be run |
| note | expected, as during a rolling restart |

A condition becomes a finding when it has lasted for the delay of its code, and the finding clears %s after the condition ends. An event,
such as an unclean election, stays for %s, unless the process that reports it restarts. A printed remedy has the real names in place of
the words in capitals, where it knows them.

'go generate ./internal/rules/finding' writes this page from the code.

## Alerts

[alerts.yml](../../deploy/monitoring/alerts.yml) has a rule for each code that nodes or services export, with the code as the label
'code'. Notes and muted findings raise no alert. Alerts about groups have the label 'group'; 'millrace doctor' names other subjects.
An alert fires after its rule has matched for the pending time. If the rule reads only the finding, that adds to the delay of its code.
A service reports to its cluster, whose active controller exports the findings. If the cluster is Apache Kafka, scrape the service itself.

Each node exports its own findings. The main alerts about the cluster, backups and replication slots also fire on a metric, unless all
findings of their code are muted, so they work without an active controller. Their codes below say so. These rules differ:

| alert | fires |
|---|---|
`

func page() string {
	var b strings.Builder
	fmt.Fprintf(&b, strings.ReplaceAll(pageHead, "'", "`"), span(Linger), span(EventRetention))
	for _, a := range allAlerts() {
		switch a.code {
		case "":
			fmt.Fprintf(&b, "| `%s` | %s It is %s after %s, and cannot be muted. |\n", a.name, a.description, a.severity, span(a.wait))
		case BackupStalled:
			fmt.Fprintf(&b, "| `%s` | For `%s`, and for a backup that Prometheus has scraped within the last week, if it is gone or has written "+
				"no exact or loose restore point since its start. |\n", a.name, a.code)
		}
	}
	b.WriteString("\n## Codes\n")
	for _, k := range Catalogue() {
		fmt.Fprintf(&b, "\n### %s\n\n%s\n\n- Severity: %s", k.Code, k.Meaning, k.Severity)
		if k.Delay > 0 {
			fmt.Fprintf(&b, ", after %s", span(k.Delay))
		}
		fmt.Fprintf(&b, ".\n- Remedy: %s\n", k.RemedyFor(""))
		if page := runbookOf(k.Code); page != "" {
			fmt.Fprintf(&b, "- [The runbook](../runbooks/%s) has the steps.\n", page)
		}
		switch a, ok := alertOf(k); {
		case k.OnlyClients:
			b.WriteString("- No alert: no server exports this finding.\n")
		case ok && a.wait > 0:
			fmt.Fprintf(&b, "- Alert: `%s`, %s, pending for %s.\n", a.name, a.severity, span(a.wait))
		case ok:
			fmt.Fprintf(&b, "- Alert: `%s`, %s.\n", a.name, a.severity)
		}
		if k.Alert.Metric != "" {
			b.WriteString("- The alert also fires without an active controller.\n")
		}
	}
	return b.String()
}

// span writes a time in its largest whole unit.
func span(d time.Duration) string {
	switch {
	case d%time.Hour == 0:
		return fmt.Sprintf("%d h", d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%d min", d/time.Minute)
	}
	return fmt.Sprintf("%g s", d.Seconds())
}
