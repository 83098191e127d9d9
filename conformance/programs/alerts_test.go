package programs

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// groupAlertDelay is longer than any rule for groups needs to fire.
const groupAlertDelay = 16 * time.Minute

func TestAlertsSpareHealthyPrograms(t *testing.T) {
	s := startSoak(t)
	s.stayHealthy("quiet", groupAlertDelay, 0)
	s.stayHealthy("traffic again", 6*time.Minute, 3) // a rule fires when its condition has held for five minutes
}

func TestAlertsNameFrozenPrograms(t *testing.T) {
	s := startSoak(t)
	s.eachJob((*job).awaitCommit)
	s.freeze(groupAlertDelay + 4*time.Minute)
}

// startSoak returns when each program has processed its first records.
func startSoak(t *testing.T) *soak {
	testrun.NeedsLong(t)
	_, err := exec.LookPath("promtool")
	testrun.Needs(t, "promtool", err == nil) // its package has the server too
	var targets []string
	cluster := startCluster(t, 3, func(oracle.Member) []string {
		addr := process.FreeAddr(t)
		targets = append(targets, addr)
		return []string{"http.listeners=http://" + addr, "log.dirs=" + process.Scratch(t) + "/data"} // a busy disk rightly fires MillraceDiskSlow
	})
	s := &soak{t: t, brokers: cluster.Addr, prometheus: startPrometheus(t, targets), tick: time.Tick(10 * time.Second)}
	for _, p := range programs {
		j := newJob(t, p, cluster.Addr)
		j.env["FLINK_CHECKPOINT_MS"] = "180000"
		j.env["SPARK_TRIGGER_MS"] = "30000"
		s.jobs = append(s.jobs, j)
	}

	s.begin("start")
	s.feed(30)
	for _, j := range s.jobs {
		j.start()
	}
	s.eachJob((*job).awaitProcessed)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-s.tick {
		if _, err := s.prometheus.alerts(); err == nil { // it has scraped the nodes and evaluated the rules
			break
		}
	}
	return s
}

// soak is all programs on one monitored cluster. A run is long, so it continues after a failure, and reports each one once.
type soak struct {
	t          *testing.T
	brokers    string
	prometheus prometheus
	jobs       []*job
	tick       <-chan time.Time

	phase    string
	began    time.Time
	reported map[string]bool // in this phase
}

func (s *soak) begin(phase string) {
	s.phase = phase
	s.began = time.Now()
	s.reported = map[string]bool{}
	s.log("the phase begins at " + s.began.Format(time.TimeOnly))
}

// log prints a text once in each phase, and reports whether it was new.
func (s *soak) log(text string) bool {
	if s.reported[text] {
		return false
	}
	s.reported[text] = true
	s.t.Logf("%s, after %v: %s", s.phase, time.Since(s.began).Round(time.Second), text)
	return true
}

func (s *soak) fail(format string, args ...any) (isNew bool) {
	s.t.Fail()
	return s.log("WRONG: " + fmt.Sprintf(format, args...))
}

// explain logs what an operator would look at next. The doctor exits with an error whenever it has findings.
func (s *soak) explain(command ...string) {
	out, errOut, _ := node.Run(s.t, "", append(command, "-b", s.brokers)...)
	s.log(fmt.Sprintf("millrace %s:\n%s%s", strings.Join(command, " "), out, errOut))
}

// eachJob runs a step for all jobs at once, so that one that hangs does not delay the others.
func (s *soak) eachJob(step func(*job) error) {
	errs := make([]error, len(s.jobs))
	var wg sync.WaitGroup
	for i, j := range s.jobs {
		wg.Go(func() { errs[i] = step(j) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			s.fail("%s: %v", s.jobs[i].name, err)
		}
	}
}

func (s *soak) feed(records int) {
	s.eachJob(func(j *job) error { return j.feed(records) })
}

// observe returns the firing alerts, and fails the test for those that are not expected.
func (s *soak) observe(expected func(alert) bool) []alert {
	for _, j := range s.jobs {
		if j.process.Exited() {
			s.fail("%s has exited", j.name)
		}
	}
	active, err := s.prometheus.alerts()
	if err != nil {
		s.fail("Prometheus: %v", err)
	}
	for _, a := range active {
		if !a.firing() || expected(a) {
			s.log(fmt.Sprint(a.State, " ", a.Labels))
		} else if s.fail("firing %v", a.Labels) {
			s.explain("doctor")
		}
	}
	return slices.DeleteFunc(active, func(a alert) bool { return !a.firing() })
}

func (s *soak) stayHealthy(phase string, duration time.Duration, recordsPerTick int) {
	s.begin(phase)
	for time.Since(s.began) < duration {
		if recordsPerTick > 0 {
			s.feed(recordsPerTick)
		}
		<-s.tick
		s.observe(func(alert) bool { return false })
	}
}

// freeze stops all jobs with SIGSTOP, writes a backlog, and waits until a firing alert has named each group.
func (s *soak) freeze(limit time.Duration) {
	s.begin("frozen")
	s.eachJob(func(j *job) error { return j.process.Signal(syscall.SIGSTOP) })
	s.feed(60)
	unnamed := slices.DeleteFunc(slices.Clone(s.jobs), func(j *job) bool { return j.group == "" })
	aboutGroups := func(a alert) bool { return strings.HasPrefix(a.Labels["code"], "group.") }
	for len(unnamed) > 0 && time.Since(s.began) < limit {
		<-s.tick
		for _, a := range s.observe(aboutGroups) {
			unnamed = slices.DeleteFunc(unnamed, func(j *job) bool { return a.Labels["group"] == j.group })
		}
	}
	for _, j := range unnamed {
		s.fail("no firing alert has named the group %s", j.group)
		s.explain("group", "describe", j.group)
	}
	s.explain("doctor")
}
