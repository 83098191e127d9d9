package monitoring

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
)

// An incident is what makes one alert fire. Its series have a sample a minute: healthy up to minute 29, and not from minute 30 on.
type incident struct {
	series  []string // NAME{LABELS} VALUES, in promtool's notation
	labels  string   // of the alert, without its severity
	summary string
}

const (
	nodeA     = `job="m",instance="a"`
	nodeB     = `job="m",instance="b"`
	directory = nodeA + `,log_directory="/data"`
	ofGroup   = nodeA + `,group="billing",topic="orders"`
	becomes1  = "} 0x29 1x30"

	controller = "kafka_controller_kafkacontroller_"
	replicas   = "kafka_server_replicamanager_"
	disk       = "millrace_log_directory_"

	ofConnector = nodeA + `,connector="shop"`
	retained    = "kafka_connect_capture_slot_retained_bytes{" + ofConnector
	lastPoint   = "millrace_backup_last_point_timestamp_seconds{"
)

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
	"MillraceNoController": {[]string{
		controller + "activecontrollercount{" + nodeA + "} 1x29 0x30", controller + "activecontrollercount{" + nodeB + "} 0x60",
		controller + `activecontrollercount{job="another cluster",instance="c"} 1x60`,
	}, `job="m"`, "Cluster m has no active controller"},
	"MillraceBrokerFenced": {[]string{
		controller + "fencedbrokercount{" + nodeA + becomes1, controller + "fencedbrokercount{" + nodeB + becomes1,
	}, `job="m"`, "Cluster m has fenced brokers"},
	"MillracePartitionsOffline": {[]string{
		controller + "offlinepartitionscount{" + nodeA + becomes1, controller + "offlinepartitionscount{" + nodeB + becomes1,
	}, `job="m"`, "Cluster m has partitions without a leader"},
	"MillraceUnderMinISR": {[]string{replicas + "underminisrpartitioncount{" + nodeA + becomes1},
		nodeA, "Node a leads partitions below min.insync.replicas"},
	"MillraceUnderReplicated": {[]string{ // a restart in minute 5 is no incident, and a change of leader does not end one
		replicas + "underreplicatedpartitions{" + nodeA + "} 0x4 9x2 0x21 1x4 0x25",
		replicas + "underreplicatedpartitions{" + nodeB + "} 0x34 1x25",
	}, `job="m"`, "Cluster m has under-replicated partitions"},
	"MillraceUncleanElection": {[]string{"kafka_controller_controllerstats_uncleanleaderelections_total{" + nodeA + "} 2x29 3x30"},
		nodeA, "Cluster m had an unclean leader election"},
	"MillraceReplicasOffline": {[]string{replicas + "offlinereplicacount{" + nodeA + becomes1}, nodeA, "Node a has offline replicas"},
	"MillraceTieredRecordsMissing": {[]string{`millrace_tier_missing_offsets{topic="t",` + nodeA + becomes1},
		`topic="t",` + nodeA, "Topic t lacks records in object storage"},
	"MillraceDiskFailed": {[]string{"kafka_log_logmanager_offlinelogdirectorycount{" + nodeA + becomes1},
		nodeA, "Node a has an offline log directory"},
	"MillraceDiskFull": {[]string{disk + "full{" + directory + becomes1}, directory, "Directory /data on a is full"},
	"MillraceDiskNearlyFull": {[]string{disk + "free_bytes{" + directory + "} 11x29 9x30", disk + "total_bytes{" + directory + "} 100x60"},
		directory, "Directory /data on a is nearly full"},
	"MillraceDiskSlow": {[]string{
		disk + "sync_seconds_bucket{" + directory + `,le="0.1"} 0+100x29 2900x30`,
		disk + "sync_seconds_bucket{" + directory + `,le="1"} 0+100x60`,
		disk + "sync_seconds_bucket{" + directory + `,le="+Inf"} 0+100x60`,
	}, directory, "Directory /data on a syncs slowly"},
	"MillraceRecordsDamaged": {[]string{disk + "damage_total{" + directory + becomes1}, directory, "Directory /data on a has damaged records"},
	"MillraceGroupBehind": {[]string{"kafka_consumergroup_lag_seconds_max{" + ofGroup + "} 600x29 601x30"},
		ofGroup, "Group billing is behind in orders"},
	"MillraceTransactionHangs": {[]string{replicas + "partitionswithlatetransactionscount{" + nodeA + becomes1},
		nodeA, "Node a has a hanging transaction"},
	"MillraceShareLocksExpire": {[]string{"kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total{" + ofGroup + "} 0x4 1x24 2+1x30"},
		ofGroup, "Locks of share group billing expire in orders"},
	"MillraceMemoryUsedUp": {[]string{"millrace_memory_used_bytes{" + nodeA + "} 89x29 91x30", "millrace_memory_budget_bytes{" + nodeA + "} 100x60"},
		nodeA, "Node a has used up its memory budget"},
	"MillraceCaptureSlotGrows": {[]string{retained + "} 5000000000x29 5000000001x30"},
		ofConnector, "The slot of connector shop keeps much of the write-ahead log"},
	"MillraceCaptureSlotNearlyLost": {[]string{
		retained + "} 40x29 60x30", "kafka_connect_capture_slot_headroom_bytes{" + ofConnector + "} 60x29 40x30",
	},
		ofConnector, "The slot of connector shop is nearly lost"},
	"MillraceCompactionFails": {[]string{"kafka_log_logcleanermanager_uncleanable_partitions_count{" + directory + becomes1},
		directory, "Directory /data on a has logs that cannot be compacted"},
	"MillraceCompactionLate": {[]string{"kafka_log_logcleaner_max_compaction_delay_secs{" + nodeA + "} 3600x29 3601x30"},
		nodeA, "Node a compacts late"},
	"MillraceBackupOld": {[]string{ // one backup dies; the pod of another is replaced
		lastPoint + nodeA + `,kind="loose"} 0+60x24 stale`,
		lastPoint + nodeB + `,kind="loose",pod="1"} 0+60x9 stale`, lastPoint + nodeB + `,kind="loose",pod="2"} _x10 0 660+60x50`,
	}, nodeA, "Backup a is old"},
	"MillraceBackupNotExact": {[]string{lastPoint + nodeA + `,kind="loose"} 0+60x60`, lastPoint + nodeA + `,kind="exact"} 0+60x24 1440x35`},
		nodeA, "Backup a writes no exact points"},
	"MillraceBackupMissedRecords": {[]string{"millrace_backup_missed_offsets_total{" + nodeA + "} 7x19 0 7x8 9x30"}, // with a restart
		nodeA, "Backup a has missed records"},
	"MillraceBackupWarns": {[]string{"millrace_backup_warnings{" + nodeA + becomes1}, nodeA, "Backup a has warnings"},
}

type object = map[string]any

// TestEachAlertFires checks that an alert is silent in each minute before its incident has lasted long enough, and then fires once.
func TestEachAlertFires(t *testing.T) {
	all := alerts(t)
	if len(all) != len(incidents) {
		t.Errorf("there are %d alerts and %d incidents", len(all), len(incidents))
	}
	var tests []object
	for _, a := range all {
		i, known := incidents[a.Alert]
		if !known {
			t.Fatalf("%s has no incident", a.Alert)
		}
		tests = append(tests, i.test(t, a))
	}
	rules, err := filepath.Abs(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	promtool(t, object{"rule_files": []string{rules}, "evaluation_interval": "1m", "tests": tests}, "test", "rules")
}

// test returns a unit test for promtool.
func (i incident) test(t *testing.T, a alert) object {
	wait, err := time.ParseDuration(cmp.Or(a.For, "0m"))
	if err != nil {
		t.Fatal(err)
	}
	var input, checks []object
	for _, line := range i.series {
		series, values, _ := strings.Cut(line, "} ")
		input = append(input, object{"series": series + "}", "values": values})
	}
	due := 30 + int(wait.Minutes())
	for minute := range due {
		checks = append(checks, object{"eval_time": fmt.Sprint(minute, "m"), "alertname": a.Alert})
	}
	labels := object{"severity": a.Labels.Severity}
	for pair := range strings.SplitSeq(i.labels, ",") {
		label, value, _ := strings.Cut(pair, "=")
		labels[label] = strings.Trim(value, `"`)
	}
	fired := object{"exp_labels": labels, "exp_annotations": object{"summary": i.summary, "description": a.Annotations.Description}}
	checks = append(checks, object{"eval_time": fmt.Sprint(due, "m"), "alertname": a.Alert, "exp_alerts": []object{fired}})
	return object{"name": a.Alert, "interval": "1m", "input_series": input, "alert_rule_test": checks}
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
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed; Debian's package prometheus has it")
	}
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
