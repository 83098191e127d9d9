package production

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/testrun"
)

const shortCalendarSteps = 2

func TestUpgradeAndCalendar(t *testing.T) {
	r := deploy(t, testrun.NeedsVariable(t, "MILLRACE_PREVIOUS"))
	r.lasting = append(r.lasting, "backup.missed_records") // the backup of 0.6.0 reports the records that a join purges
	calendar := slices.Clone(steps)
	r.random.Shuffle(len(calendar), func(i, j int) { calendar[i], calendar[j] = calendar[j], calendar[i] })
	if !testrun.Long() {
		calendar = slices.DeleteFunc(calendar, func(s step) bool { return s.length != quick })[:shortCalendarSteps]
	}
	r.follow(append([]step{upgradeStep}, calendar...))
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
	deploy(t, node.Binary(t)).follow(calendar)
}

// rehearsal is a site, its load, and the model of what it must contain.
type rehearsal struct {
	*site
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
func deploy(t *testing.T, binary string) *rehearsal {
	node.Binary(t) // the build must not compete with the nodes
	start := time.Now()
	r := &rehearsal{
		site:    newSite(t, binary, newSecrets(t)),
		random:  rand.New(rand.NewPCG(testrun.Seed(t), 0)),
		topics:  map[string]*topicModel{ordersTopic: {}, cardsTopic: {}},
		schemas: map[string]string{},
		payUser: "pay-1",
	}
	r.startNodes()
	r.run("admin", "apply -f resources")
	r.addUsers("registry", "connect", "rest-proxy", "console", "backup", "canary", shopUser, connectorUser, r.payUser)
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
	for _, s := range calendar {
		r.t.Logf("day %d: %s (%s)", r.day, s.name, s.manual)
		start := time.Now()
		s.run(r)
		r.t.Logf("the step took %v", time.Since(start).Round(time.Second))
		r.workAndCheck()
	}
	r.canary.finish()
	r.checkReplicas()
	r.checkAuditLog()
	r.pipeline.stopJoin()
}

func pick[T any](r *rehearsal, items []T) T { return items[r.random.IntN(len(items))] }
