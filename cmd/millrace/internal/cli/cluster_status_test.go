package cli_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// until runs a command until its output matches a pattern.
func (s *shell) until(pattern string, args ...string) (code int, stdout string) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		code, stdout, stderr := s.try("", args...)
		if regexp.MustCompile(pattern).MatchString(stdout) {
			return code, stdout
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(s.t, "%v printed\n%s%s\nwant %s", args, stdout, stderr, pattern)
		}
	}
}

func TestDoctorAndStatusWithNodesDown(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"))
	s.cluster.CreateTopic("t", 3)
	s.cluster.StopNode(3)
	code, out := s.until(`note +brokers +broker 3 at \S+ is down[^$]*ok +settings`, "doctor")
	if code != 0 || regexp.MustCompile(`replication.factor`).MatchString(out) {
		t.Errorf("with one node down: code %d\n%s", code, out)
	}
	s.run("", "topic", "create", "default") // as the doctor says

	s.cluster.KillNode(2)
	_, out = s.until(`Controller  none\s+1 of 3 controllers answers: no majority; leaders and replicas are the state of`, "cluster", "status")
	for _, want := range []string{`1 +broker,controller +up `, `2 +broker,controller +unreachable `, `3 +broker,controller +fenced `, `Without a leader  0, and \d whose leader does not answer`} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("with two nodes down, %s is not in\n%s", want, out)
		}
	}
	if code, out := s.until(`Start broker 2 if it is down[^$]*error +controllers .*quorum.no_leader`, "doctor"); code != 1 {
		t.Errorf("with two nodes down: code %d\n%s", code, out)
	}
}
