package clusterhealth

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// leading is an active controller with its settings and its clock.
type leading struct {
	t          *testing.T
	roster     *Roster
	settings   map[string]string
	since, now time.Time
	writes     int
}

func newLeading(t *testing.T) *leading {
	l := &leading{t: t, settings: map[string]string{"another note": "x"}, now: noon}
	l.failOver()
	l.pass(time.Hour)
	return l
}

func (l *leading) notes() Notes { return ReadNotes(l.settings) }

func (l *leading) failOver() {
	l.roster = new(Roster)
	l.since = l.now
	l.roster.Lead(l.since, l.notes().Services, l.now)
}

func (l *leading) pass(d time.Duration) {
	for range d / finding.Interval {
		l.now = l.now.Add(finding.Interval)
		l.roster.Lead(l.since, l.notes().Services, l.now)
	}
}

func (l *leading) write(changes Changes, err error) error {
	for key, value := range changes {
		l.writes++
		delete(l.settings, key)
		if value != nil {
			l.settings[key] = *value
		}
	}
	return err
}

func (l *leading) report(service, process string, phase finding.Phase, found ...finding.Finding) error {
	r := &finding.ServiceReport{Service: service, Process: process, Phase: phase, Findings: found}
	runs, err := l.roster.Take(r, l.now)
	if err != nil {
		return err
	}
	return l.write(l.notes().Enrol(r, runs, l.now))
}

// expect compares the states of the services and the findings.
func (l *leading) expect(when, want string) {
	l.t.Helper()
	found, services, _ := l.roster.Evaluate(l.notes().Services, l.now)
	var got []string
	for _, s := range services {
		got = append(got, string(s.State))
	}
	if got := strings.TrimSpace(strings.Join(append(got, brief(found)), " ")); got != want {
		l.t.Errorf("%s: %q, want %q", when, got, want)
	}
}

const (
	workers = "connect/c"
	silent  = " service.silent service/connect%2Fc"
)

var unchecked = finding.New(finding.CheckUnknown, "a", "")

func TestAServiceIsSilentWhenAllItsProcessesAre(t *testing.T) {
	l := newLeading(t)
	l.report(workers, "a", finding.Running, unchecked)
	l.report(workers, "b", finding.Running, unchecked)
	l.expect("with two processes", "reporting unknown check.unknown a")
	l.report(workers, "a", finding.Stopping)
	l.pass(40 * time.Second)
	l.report(workers, "c", finding.Running)
	l.pass(40 * time.Second)
	l.expect("with both replaced", "reporting")
	l.report(workers, "d", finding.OneOff)
	l.pass(5 * time.Second)
	l.expect("with a start that does not end", "silent error"+silent)
	if l.writes != 1 {
		t.Errorf("the reports have caused %d records", l.writes)
	}
	if err := l.write(l.notes().Forget("connect/d")); kafka.CodeOf(err) != kafka.ResourceNotFound || !strings.Contains(err.Error(), workers) {
		t.Errorf("another name is forgotten: %v", err)
	}
	l.write(l.notes().Forget(workers))
	l.expect("when it is forgotten", "")
}

func TestAOneOffRunIsNotMissed(t *testing.T) {
	l := newLeading(t)
	l.report(workers, "a", finding.OneOff, unchecked)
	l.expect("while it runs", "unknown check.unknown a")
	l.pass(finding.ReportSilence)
	l.expect("afterwards", "")
}

func TestACleanStopOfAServiceOutlivesTheController(t *testing.T) {
	l := newLeading(t)
	l.report(workers, "a", finding.Running, unchecked)
	l.report(workers, "a", finding.Stopping)
	l.failOver()
	l.pass(finding.Grace - finding.Interval)
	l.expect("within the grace", "stopped note"+silent)
	l.pass(finding.Interval)
	l.expect("after it", "silent error"+silent)

	l.report(workers, "b", finding.Running)
	l.report(workers, "b", finding.Stopping)
	l.report(workers, "c", finding.Running)
	l.pass(finding.ReportSilence)
	l.expect("after a failure that follows a restart", "silent error"+silent)
}

func TestANewControllerWaitsForTheServices(t *testing.T) {
	l := newLeading(t)
	l.report(workers, "a", finding.Running)
	l.failOver()
	l.expect("at once", "awaited note"+silent)
	l.pass(expectedWithin)
	l.expect("after two reports were due", "awaited unknown"+silent)
	l.pass(finding.ReportSilence - expectedWithin)
	l.expect("later", "silent error"+silent)
	if found, _, _ := l.roster.Evaluate(l.notes().Services, l.now); !strings.Contains(found[0].Text, "has stopped reporting, without a clean stop") {
		t.Errorf("a service that was killed before the failover: %s", found[0].Text)
	}

	l.report(workers, "a", finding.Running)
	l.now = l.now.Add(time.Hour)
	l.pass(finding.Interval)
	l.expect("after a pause of the controller", "awaited note"+silent)
	l.roster.Lead(time.Time{}, nil, l.now)
	l.expect("when it has resigned", "")
}

func TestEachKindOfServiceHasItsOwnRoom(t *testing.T) {
	fills := func(what string, limit int, report func(l *leading, i int) error) {
		t.Helper()
		l := newLeading(t)
		var err error
		for i := 0; i <= limit && err == nil; i++ {
			err = report(l, i)
		}
		if kafka.CodeOf(err) != kafka.PolicyViolation {
			t.Errorf("%d %s: %v", limit+1, what, err)
		}
		if err := l.report("backup/b", "p", finding.Running, unchecked); err != nil {
			t.Errorf("the backup beside too many %s: %v", what, err)
		}
	}
	fills("services", maxServices, func(l *leading, i int) error { return l.report(fmt.Sprint("connect/", i), "p", finding.Running) })
	many := slices.Repeat([]finding.Finding{unchecked}, 256)
	fills("processes", maxKindBytes/overhead/len(many), func(l *leading, i int) error {
		return l.report(workers, fmt.Sprint(i), finding.OneOff, many...)
	})
}

func TestMutesAreStoredUntilTheyExpire(t *testing.T) {
	l := newLeading(t)
	mute := func(node int) error {
		return l.write(l.notes().Mute(finding.NewMute(finding.NodeDown, fmt.Sprint("node/", node), time.Minute, nil), "User:ada", l.now))
	}
	mute(0)
	first := l.notes().InForce(l.now)[0]
	if first.By != "User:ada" || !first.Until.Equal(l.now.Add(time.Minute)) {
		t.Errorf("the mute is stored as %+v", first)
	}
	l.now = l.now.Add(time.Second)
	for node := range maxMutes {
		if err := mute(node); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := l.notes().Unmute(first, l.now); kafka.CodeOf(err) != kafka.ResourceNotFound {
		t.Errorf("the end of an earlier mute ends the one that has replaced it: %v", err)
	}
	if err := mute(maxMutes); kafka.CodeOf(err) != kafka.PolicyViolation {
		t.Errorf("one mute too many: %v", err)
	}
	l.now = l.now.Add(time.Minute)
	if err := mute(maxMutes); err != nil || len(l.notes().Mutes) != 1 {
		t.Errorf("after their end, %d mutes are stored: %v", len(l.notes().Mutes), err)
	}
	l.write(l.notes().Unmute(finding.Mute{Code: finding.NodeDown, Subject: fmt.Sprint("node/", maxMutes)}, l.now))
	if len(l.settings) != 1 {
		t.Errorf("the settings are %v", l.settings)
	}
}
