package monitoring

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// An incident is what makes one alert fire. Its series have a sample a minute: healthy up to minute 29, and not from minute 30 on.
type incident struct {
	series  []string // NAME{LABELS} VALUES, in promtool's notation
	labels  string   // of the alert, without its severity
	summary string
}

const (
	nodeA    = `job="m",instance="a"`
	nodeB    = `job="m",instance="b"`
	becomes1 = "} 0x29 1x30"

	controller = "kafka_controller_kafkacontroller_"
	lastPoint  = "millrace_backup_last_point_timestamp_seconds{"
	points     = "millrace_backup_points_total{"
)

// incidents are of metrics other than millrace_findings. The table of findings fires the declared alerts with those of real nodes.
var incidents = map[string]incident{
	"MillraceNodeDown": {[]string{
		"up{" + nodeA + "} 1x29 0x30", "millrace_build_info{" + nodeA + `,version="v1"} 1x29 stale`,
		`up{job="m",instance="another program"} 0x60`,
	}, nodeA, "Node a is down"},
	"MillraceNodeMissing": {[]string{ // all pods of one cluster go; another one is scaled down
		"up{" + nodeA + "} 1x29 stale", "millrace_build_info{" + nodeA + `,version="v1"} 1x29 stale`,
		controller + "fencedbrokercount{" + nodeA + "} 0x29 stale",
		`up{job="n",instance="c"} 1x9 stale`, `millrace_build_info{job="n",instance="c"} 1x9 stale`,
		controller + `fencedbrokercount{job="n",instance="d"} 0x60`,
	}, nodeA, "Node a is missing"},
	"MillraceGroupBehind": {[]string{
		groupFinding("group.behind", "billing", false) + "} _x30 1x30", findings("group.behind", "warning", false, nodeA) + becomes1,
		"kafka_consumergroup_lag_seconds_max{" + nodeA + `,group="replay",topic="orders"} 9999x60`, // it keeps up with old timestamps
	}, `job="m",group="billing"`, "group.behind for billing in m"},
	"MillraceGroupStuck": {[]string{
		groupFinding("group.stuck", "billing", false) + "} _x30 1x30", findings("group.stuck", "warning", false, nodeA) + becomes1,
		groupFinding("group.stuck", "audit", true) + "} 1x60",
	}, `job="m",group="billing"`, "group.stuck for billing in m"},
	// These four have no finding, as in a cluster without an active controller.
	"MillraceNoController":      {[]string{controller + "activecontrollercount{" + nodeA + "} 1x29 0x30"}, `job="m"`, "quorum.no_leader in m"},
	"MillraceBrokerFenced":      {[]string{controller + "fencedbrokercount{" + nodeA + becomes1}, `job="m"`, "node.down in m"},
	"MillracePartitionsOffline": {[]string{controller + "offlinepartitionscount{" + nodeA + becomes1}, `job="m"`, "partition.no_leader in m"},
	"MillraceUnderMinISR": {[]string{"kafka_server_replicamanager_underminisrpartitioncount{" + nodeA + becomes1},
		nodeA, "partition.below_min_isr in m"},
	"MillraceUnderReplicated": {[]string{ // a node is down in two clusters, and one has muted that
		"kafka_server_replicamanager_underreplicatedpartitions{" + nodeA + becomes1,
		findings("node.down", "warning", false, nodeA) + becomes1,
		`kafka_server_replicamanager_underreplicatedpartitions{job="n",instance="c"} 1x60`,
		findings("node.down", "warning", true, `job="n",instance="d"`) + "} 1x60",
	}, `job="m"`, "partition.under_replicated in m"},
	"MillraceCaptureSlotGrows": {[]string{ // the cluster exports the finding too
		`kafka_connect_capture_slot_retained_bytes{connector="shop",` + nodeA + "} 0x29 6000000000x30",
		findings("capture.slot_grows", "warning", false, `job="c",instance="c"`) + becomes1,
	}, nodeA + `,connector="shop"`, "capture.slot_grows in m"},
	"MillraceCaptureSlotNearlyLost": {[]string{
		`kafka_connect_capture_slot_retained_bytes{connector="shop",` + nodeA + "} 4x29 6x30",
		`kafka_connect_capture_slot_headroom_bytes{connector="shop",` + nodeA + "} 6x29 4x30",
	}, nodeA + `,connector="shop"`, "capture.slot_at_risk in m"},
	"MillraceBackupOld": {[]string{ // one backup dies; the pod of another is replaced
		lastPoint + nodeA + `,kind="loose"} 0+60x24 stale`,
		lastPoint + nodeB + `,kind="loose",pod="1"} 0+60x9 stale`, lastPoint + nodeB + `,kind="loose",pod="2"} _x10 0 660+60x50`,
	}, nodeA, "backup.stalled in m"},
}

// TestABackupThatKeepsRestartingIsOld has processes that end before the delay of their finding has passed.
func TestABackupThatKeepsRestartingIsOld(t *testing.T) {
	const cluster = `job="c",instance="c"`
	all := alerts(t)
	old := all[slices.IndexFunc(all, func(a alert) bool { return a.Alert == "MillraceBackupOld" })]
	series := []string{
		lastPoint + nodeA + `,kind="loose"} 0+60x24 1440x35`,
		points + nodeA + `,kind="exact"} 1+1x24 0x35`, points + nodeA + `,kind="partial"} 0x24 1x35`,
		lastPoint + nodeB + `,kind="loose"} 1x60`, points + nodeB + `,kind="exact"} 1x60`, // it writes a point every hour
	}
	loud := &unitTest{Name: "restarts", Interval: "1m"}
	loud.add(t, old, incident{series, nodeA, "backup.stalled in m"})
	muted := &unitTest{Name: "muted", Interval: "1m", Checks: []object{{"eval_time": "50m", "alertname": old.Alert}}}
	muted.feed(append(series, findings("backup.stalled", "error", true, cluster)+"} 1x60"))
	testRules(t, loud, muted)
}

// findings returns a series of the gauge, without its closing brace.
func findings(code, severity string, muted bool, target string) string {
	return fmt.Sprintf(`millrace_findings{code=%q,severity=%q,muted="%t",%s`, code, severity, muted, target)
}

// groupFinding is findings for the gauge that names groups, on node a.
func groupFinding(code, group string, muted bool) string {
	return fmt.Sprintf(`millrace_group_findings{code=%q,group=%q,muted="%t",%s`, code, group, muted, nodeA)
}

// incidentOf returns a finding of an alert's code. A note and a muted finding are there from the start.
func incidentOf(a alert) incident {
	code := a.Labels.Code
	severity := finding.Code(code).Kind().Severity.String()
	silent := []string{findings(code, "note", false, nodeA) + "} 1x60", findings(code, severity, true, nodeA) + "} 1x60"}
	if strings.Contains(a.Annotations["summary"], "instance") {
		return incident{append(silent, findings(code, severity, false, nodeA)+becomes1), nodeA, code + " on a"}
	}
	return incident{append(silent, // another node takes the finding over
		findings(code, severity, false, nodeA)+"} 0x29 1 0x29", findings(code, severity, false, nodeB)+"} 0x30 1x29",
	), `job="m"`, code + " in m"}
}

type object = map[string]any

// TestEachAlertFires checks that an alert is silent in each minute before its incident has lasted long enough, and then fires once.
func TestEachAlertFires(t *testing.T) {
	untested := maps.Clone(incidents)
	var tests []*unitTest
	ofGauge := &unitTest{Name: "findings", Interval: "1m"} // one for all, since each test evaluates every rule
	for _, a := range alerts(t) {
		i, known := incidents[a.Alert]
		if known {
			own := &unitTest{Name: a.Alert, Interval: "1m"}
			own.add(t, a, i)
			tests = append(tests, own)
			delete(untested, a.Alert)
		}
		if strings.Contains(a.Expr, "(millrace_findings{code=\""+a.Labels.Code+`",muted="false"`) {
			ofGauge.add(t, a, incidentOf(a))
		} else if !known {
			t.Fatalf("%s has no incident", a.Alert)
		}
	}
	for name := range untested {
		t.Errorf("there is no alert %s", name)
	}
	testRules(t, append(tests, ofGauge)...)
}

func testRules(t *testing.T, tests ...*unitTest) {
	t.Helper()
	rules, err := filepath.Abs(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	promtool(t, object{"rule_files": []string{rules}, "evaluation_interval": "1m", "tests": tests}, "test", "rules")
}

// unitTest is a test for promtool.
type unitTest struct {
	Name     string   `json:"name"`
	Interval string   `json:"interval"`
	Input    []object `json:"input_series"`
	Checks   []object `json:"alert_rule_test"`
}

func (u *unitTest) feed(lines []string) {
	for _, line := range lines {
		series, values, _ := strings.Cut(line, "} ")
		u.Input = append(u.Input, object{"series": series + "}", "values": values})
	}
}

func (u *unitTest) add(t *testing.T, a alert, i incident) {
	wait, err := time.ParseDuration(cmp.Or(a.For, "0m"))
	if err != nil {
		t.Fatal(err)
	}
	u.feed(i.series)
	due := 30 + int(wait.Minutes())
	for minute := range due {
		u.Checks = append(u.Checks, object{"eval_time": fmt.Sprint(minute, "m"), "alertname": a.Alert})
	}
	labels := object{"severity": a.Labels.Severity}
	if a.Labels.Code != "" {
		labels["code"] = a.Labels.Code
	}
	for pair := range strings.SplitSeq(i.labels, ",") {
		label, value, _ := strings.Cut(pair, "=")
		labels[label] = strings.Trim(value, `"`)
	}
	annotations := maps.Clone(a.Annotations)
	annotations["summary"] = i.summary
	fired := object{"exp_labels": labels, "exp_annotations": annotations}
	u.Checks = append(u.Checks, object{"eval_time": fmt.Sprint(due, "m"), "alertname": a.Alert, "exp_alerts": []object{fired}})
}

func TestTheDashboardIsPromQL(t *testing.T) {
	var rules []object
	for i, q := range readDashboard(t).queries() {
		rules = append(rules, object{"record": fmt.Sprint("query:", i), "expr": strings.ReplaceAll(q.expr, "$__rate_interval", "1m")})
	}
	promtool(t, object{"groups": []object{{"name": "dashboard", "rules": rules}}}, "check", "rules")
}

// promtool runs a command of promtool on a file with the given content.
func promtool(t *testing.T, content object, command ...string) {
	t.Helper()
	_, missing := exec.LookPath("promtool")
	testrun.Needs(t, "promtool", missing == nil)
	text, err := yaml.Marshal(content)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "input.yml")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("promtool", append(command, file)...).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
