package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

// Check is a line of `millrace doctor --output json`.
type Check struct{ Level, About, Code, Subject string }

// DependsOnMachine reports whether the finding only says that the test's disk is slow or filling up.
func (c Check) DependsOnMachine() bool {
	return c.Code == "disk.slow" || c.Code == "disk.saturated" || c.Code == "disk.nearly_full"
}

// RequireNoFinding is [AwaitHealthy] for `millrace doctor` with the flags of a connection. It ignores what depends on the machine.
func RequireNoFinding(t testing.TB, connection ...string) {
	t.Helper()
	doctor := func() (string, string, error) {
		return Run(t, "", append([]string{"doctor", "--output", "json"}, connection...)...)
	}
	AwaitHealthy(t, doctor, Check.DependsOnMachine)
}

// AwaitHealthy runs doctor until all its findings are expected. An unexpected warning or error ends the test at once. Notes and skipped
// checks get time to clear, because findings arrive asynchronously: a restarted service counts as stopped until its first report.
func AwaitHealthy(t testing.TB, doctor func() (out, errOut string, err error), expected func(Check) bool) {
	t.Helper()
	tick := time.Tick(500 * time.Millisecond)
	Await(t, "doctor has no finding", func() (pending error) {
		t.Helper()
		out, errOut, err := doctor()
		if out == "" {
			t.Fatalf("doctor: %v\n%s", err, errOut)
		}
		for line := range strings.Lines(out) {
			var check Check
			switch err := json.Unmarshal([]byte(line), &check); {
			case err != nil:
				t.Fatalf("doctor prints %s", line)
			case check.Level == "ok" || expected(check):
			case check.Level == "note" || check.Level == "skipped":
				pending = fmt.Errorf("it reports %s", line)
			default:
				t.Fatalf("doctor reports %s", line)
			}
		}
		if pending != nil {
			<-tick
		}
		return pending
	})
}
