package production

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/testrun"
)

const (
	shortCalendarSteps = 2

	stepInterval = 16 * oneDay // with this jump after each step, the long calendar takes a year
	retention    = 30 * oneDay // the most that the teams' policies allow
)

var buildFlags = strings.Fields(os.Getenv("BUILD_FLAGS"))

func TestUpgradeAndCalendar(t *testing.T) {
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	r := deployBuilds(t, previous, instrumentedBinary(t, buildFlags...))
	r.lasting = append(r.lasting, "backup.missed_records") // the backup of 0.6.0 reports the records that a join purges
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
	for name := range strings.SplitSeq(testrun.NeedsVariable(t, "STEPS"), ",") {
		i := slices.IndexFunc(steps, func(s step) bool { return s.name == name })
		if i < 0 {
			t.Fatalf("STEPS has %q, which is not in the table of steps", name)
		}
		calendar = append(calendar, steps[i])
	}
	binary := instrumentedBinary(t, buildFlags...)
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

	day     int                    // counts the rounds of work
	topics  map[string]*topicModel // the teams' topics
	billed  int                    // how many records of ordersTopic billingGroup has read
	schemas map[string]string      // by id
	payUser string
	revoked []string // users that were removed
	lasting []string // the codes of expected findings, which stay for an hour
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
	r.canary = r.startCanary(clientArgs("")...)
	r.createTopics()
	for _, d := range r.services {
		d.await(d.probe)
	}
	r.pipeline = startPipeline(r.site)
	t.Logf("deployed in %v", time.Since(start).Round(time.Second))
	return r
}

func (r *rehearsal) follow(calendar []step) {
	r.workAndCheck()
	r.checkAuditLog()
	// The checks repeat the commands above, each of which takes many times the CPU with the race detector.
	installed, forChecks := r.binary, r.binary
	if slices.Contains(buildFlags, "-race") {
		forChecks = instrumentedBinary(r.t)
	}
	for _, s := range calendar {
		r.take(s)
		r.binary = forChecks
		r.awaitRecovery()
		r.clock.jump(r.interval)
		r.workAndCheck()
		r.binary = installed
	}
	r.canary.finish()
	r.checkReplicas()
	r.pipeline.stopJoin()
}

func (r *rehearsal) take(s step) {
	start := time.Now()
	r.t.Logf("%s, day %d: %s (%s)", start.Format(time.TimeOnly), r.clock.wall/oneDay, s.name, s.manual)
	s.run(r)
	r.t.Logf("the step took %v", time.Since(start).Round(time.Second))
}

// awaitRecovery must precede a jump of the clock. Otherwise an outage would last for days, and outlive the tombstones and
// the producers' state.
func (r *rehearsal) awaitRecovery() {
	r.awaitInSync()
	r.canary.check()
	r.pipeline.check()
	r.checkDoctor()
}

func pick[T any](r *rehearsal, items []T) T { return items[r.random.IntN(len(items))] }
