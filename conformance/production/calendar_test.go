package production

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	shortCalendarSteps = 2

	stepInterval = 16 * oneDay // with this jump after each step, the long calendar takes a year
	retention    = 30 * oneDay // the most that the teams' policies allow
)

var buildFlags = strings.Fields(os.Getenv("BUILD_FLAGS"))

// calendarBinary builds all that a calendar needs of this commit, and returns the binary of its processes.
func calendarBinary(t *testing.T) string {
	checksBinary(t)
	return instrumentedBinary(t, buildFlags...)
}

// checksBinary runs the commands that the checks repeat, each of which would take many times the CPU with the race detector.
func checksBinary(t *testing.T) string {
	if slices.Contains(buildFlags, "-race") {
		return instrumentedBinary(t)
	}
	return instrumentedBinary(t, buildFlags...)
}

func TestUpgradeAndCalendar(t *testing.T) {
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	current := calendarBinary(t)
	if !inNetwork(t) {
		return
	}
	r := deployBuilds(t, previous, current)
	calendar := slices.Clone(steps)
	r.random.Shuffle(len(calendar), func(i, j int) { calendar[i], calendar[j] = calendar[j], calendar[i] })
	r.workAndCheck()
	r.take(upgradeStep)
	if testrun.Long() {
		// The last release has the real time, so the rollback comes before the first jump.
		for _, s := range []step{rollbackStep, upgradeStep} {
			r.workAndCheck()
			r.take(s)
		}
	} else {
		calendar = slices.DeleteFunc(calendar, func(s step) bool { return s.length != quick })[:shortCalendarSteps]
	}
	r.interval = stepInterval
	r.follow(calendar)
	if testrun.Long() && r.clock.wall < year {
		t.Errorf("the calendar has only %d days", r.clock.wall/oneDay)
	}
}

func TestChosenSteps(t *testing.T) {
	var calendar []step
	known := slices.Concat(steps, plantedSteps)
	for name := range strings.SplitSeq(testrun.NeedsVariable(t, "STEPS"), ",") {
		i := slices.IndexFunc(known, func(s step) bool { return s.name == name })
		if i < 0 {
			t.Fatalf("STEPS has %q, which is not in the table of steps", name)
		}
		calendar = append(calendar, known[i])
	}
	binary := calendarBinary(t)
	if !inNetwork(t) {
		return
	}
	r := deployBuilds(t, binary, binary)
	r.interval = stepInterval
	r.follow(calendar)
}

// rehearsal is a site, its load, and the model of what it must contain.
type rehearsal struct {
	*site
	first    string        // the binary to roll back to
	interval time.Duration // the jump of the clock after each step; 0 unless all processes are instrumented
	random   *rand.Rand
	canary   *canary
	pipeline *pipeline
	tables   sync.Mutex // keeps keepPipelineBusy from changing rows during a comparison

	day     int                    // counts the rounds of work
	topics  map[string]*topicModel // the teams' topics
	billed  int                    // how many records of ordersTopic billingGroup has read
	schemas map[string]string      // by id
	payUser string
	revoked []string // users that were removed

	expected []expectation
}

// deploy follows docs/operate/production-example.md.
func deploy(t *testing.T, binary string) *rehearsal { return deployBuilds(t, binary, node.Binary(t)) }

// deployBuilds starts with one binary, and has another for the canary and the upgrade.
func deployBuilds(t *testing.T, binary, current string, nodeSettings ...string) *rehearsal {
	start := time.Now()
	r := &rehearsal{
		site:    newSite(t, binary, newSecrets(t)),
		random:  rand.New(rand.NewPCG(testrun.Seed(t), 0)),
		topics:  map[string]*topicModel{ordersTopic: {}, cardsTopic: {}},
		schemas: map[string]string{},
		payUser: "pay-1",
	}
	r.first, r.current = binary, current
	for _, m := range r.nodes {
		m.override(nodeSettings...)
	}
	r.startNodes()
	r.run("admin", "apply -f resources")
	r.addCheapUsers("registry", "connect", "rest-proxy", "backup", "canary", shopUser, connectorUser, r.payUser, "console")
	for _, d := range r.services {
		d.start()
	}
	r.canary = r.startCanary(clientArgs(chosenLoad().canaryFlags)...)
	r.createTopics()
	for _, d := range r.services {
		d.await(d.probe)
	}
	r.pipeline = startPipeline(r.site)
	t.Logf("deployed in %v", time.Since(start).Round(time.Second))
	return r
}

func (r *rehearsal) follow(calendar []step) {
	r.allowOutage(routine)
	r.workAndCheck()
	r.checkAuditLog()
	installed, forChecks := r.binary, checksBinary(r.t)
	for _, s := range calendar {
		r.take(s)
		r.binary = forChecks
		r.awaitRecovery()
		r.expireFindings()
		r.allowOutage(routine)
		r.clock.jump(r.interval)
		r.workAndCheck()
		r.binary = installed
	}
	r.checkAuditLog()
	r.canary.finish()
	r.checkReplicas()
	r.pipeline.stopJoin()
}

func (r *rehearsal) take(s step) {
	start := time.Now()
	r.t.Logf("%s, day %d: %s (%s)", start.Format(time.TimeOnly), r.clock.wall/oneDay, s.name, s.manual)
	r.allowOutage(s.budget)
	defer r.keepPipelineBusy()()
	s.run(r)
	r.t.Logf("the step took %v", time.Since(start).Round(time.Second))
}

// awaitRecovery must precede a jump of the clock. Otherwise an outage would last for days, and outlive the tombstones and
// the producers' state.
func (r *rehearsal) awaitRecovery() {
	r.awaitInSync()
	r.canary.check()
	r.awaitServices()
	r.checkDoctor()
}

func pick[T any](r *rehearsal, items []T) T { return items[r.random.IntN(len(items))] }
