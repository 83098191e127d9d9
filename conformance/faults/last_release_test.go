package faults_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// A fix can pass its own tests, and still leave the broker worse than it was. So each row below runs on the last release and on this
// tree. This tree must stay within the row's bounds, and must not be clearly worse. The last release has no bounds to keep.

// comparison is a failure that both releases go through. Its budget bounds the outage.
type comparison struct {
	grayFailure
	// hasBacklog puts the victim behind a thin line, with the cold logs of a topic that the cause writes to (backlog_test.go).
	hasBacklog bool
	// spareTransfers is 1 if the victim may give up a request while the backlog arrives, because it was sent during the failure and times
	// out, or because another partition has a new leader. The whole backlog fits into that one response.
	spareTransfers float64
}

// The timers of the rows that change the controller. The session is long enough for a broker to find a new controller late.
const (
	sweptSession = 8 * time.Second
	stallTimeout = 5 * time.Second      // log.sync.stall.timeout.ms
	silenceLimit = sweptSession * 3 / 2 // after which a follower leaves the ISR
	resignation  = silenceLimit + stallTimeout + time.Second
	// lateHeartbeat is how long one follower is kept from the new controller.
	lateHeartbeat = 4500 * time.Millisecond
)

var comparisons = slices.Concat(
	[]comparison{
		{grayFailure: grayFailure{name: "restart with a backlog", cause: restartWithBacklog, budget: failover}, hasBacklog: true},
		{grayFailure: grayFailure{name: "failover", cause: failOverWithBacklog, budget: 2 * failover}, hasBacklog: true},
		{grayFailure: grayFailure{name: "network partition", cause: partitionWithBacklog, budget: failover}, hasBacklog: true, spareTransfers: 1},
	},
	// The leader serves until it is fenced, and a new controller gives it a new session.
	sweep("the session timeout", sweptSession,
		grayFailure{cause: blockHeartbeatsOfAddedLeader, replicas: addedBrokersAndVictim, duration: 3 * sweptSession, budget: failover}),
	sweep("the stall timeout", stallTimeout,
		grayFailure{cause: freezeAddedLeader, replicas: addedBrokersAndVictim, freezesDisk: true, budget: stallTimeout + lateHeartbeat + failover}),
	sweep("the silence limit", silenceLimit,
		grayFailure{cause: blockAddedBrokers, replicas: victimAndAddedBrokers, budget: resignation + failover}),
	sweep("the resignation", resignation,
		grayFailure{cause: blockAddedBrokers, replicas: victimAndAddedBrokers, budget: resignation + lateHeartbeat + failover}),
)

// sweep returns the rows in which the active controller is killed just before and just after a timer that the failure starts.
func sweep(timer string, expiry time.Duration, f grayFailure) []comparison {
	row := func(when string, offset time.Duration) comparison {
		row := f
		row.name = fmt.Sprintf("new controller %s %s", when, timer)
		row.settings = []string{
			fmt.Sprint("broker.session.timeout.ms=", sweptSession.Milliseconds()),
			fmt.Sprint("log.sync.stall.timeout.ms=", stallTimeout.Milliseconds()),
		}
		row.cause = func(s *scenario) {
			f.cause(s)
			time.Sleep(expiry + offset)
			changeControllerUnevenly(s)
		}
		return comparison{grayFailure: row}
	}
	return []comparison{row("before", -2*time.Second), row("after", time.Second)}
}

// outcome is what a row has cost.
type outcome struct {
	Outage      time.Duration // the longest time in which the application could not write or read
	Transfers   float64       // the bytes that the victim has received, as a multiple of its backlog; 0 without one
	LostRecords int
}

func (o outcome) String() string {
	return fmt.Sprintf("an outage of %.1f s, %.2f times the backlog received, %d records lost", o.Outage.Seconds(), o.Transfers, o.LostRecords)
}

// maxTransfers leaves room for packet headers, metadata and the application's own records.
const maxTransfers = 1.5

func (c comparison) checkBounds(o outcome) error {
	if transfers := maxTransfers + c.spareTransfers; o.Outage > c.budget || o.Transfers > transfers || o.LostRecords > 0 {
		return fmt.Errorf("this tree has %v; the bounds are %v, %v times, and no record", o, c.budget, transfers)
	}
	return nil
}

// outageNoise covers two of franz-go's pauses between metadata requests.
const outageNoise = 10 * time.Second

// isClearlyWorse allows for the differences between two runs of one binary, in which timers and clients' retries fall differently.
func (c comparison) isClearlyWorse(o, than outcome) bool {
	return o.Outage > than.Outage*3/2+outageNoise || o.Transfers > than.Transfers*1.25+c.spareTransfers || o.LostRecords > than.LostRecords
}

// outcomesVariable names the directory in which the processes of apart.Run leave their outcomes.
const outcomesVariable = "CONFORMANCE_FAULTS_OUTCOMES"

func TestAgainstTheLastRelease(t *testing.T) {
	testrun.NeedsLong(t)
	previous, current := release(testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")), millrace(t)
	for _, c := range comparisons {
		t.Run(c.name, func(t *testing.T) {
			if !apart.Inside() {
				t.Setenv(outcomesVariable, t.TempDir())
			}
			before, ranBefore := c.runApart(t, "last release", previous)
			now, ranNow := c.runApart(t, "this tree", current)
			if !ranNow {
				return
			}
			t.Logf("this tree:        %v", now)
			if err := c.checkBounds(now); err != nil {
				t.Error(err)
			}
			if !ranBefore {
				return
			}
			t.Logf("the last release: %v", before)
			if c.isClearlyWorse(now, before) {
				t.Errorf("this tree has %v, which is clearly worse than the last release with %v", now, before)
			}
		})
	}
}

// runApart runs the row as a subtest in namespaces of its own. ran is false inside them, and if the subtest has not run to its end.
func (c comparison) runApart(t *testing.T, name string, p product) (o outcome, ran bool) {
	file := filepath.Join(os.Getenv(outcomesVariable), name)
	t.Run(name, func(t *testing.T) {
		if apart.Run(t) {
			encoded, err := json.Marshal(c.run(t, p))
			require(t, err)
			require(t, os.WriteFile(file, encoded, 0o644))
		}
	})
	encoded, err := os.ReadFile(file)
	if apart.Inside() || errors.Is(err, fs.ErrNotExist) {
		return o, false
	}
	require(t, err)
	require(t, json.Unmarshal(encoded, &o))
	return o, true
}

func (c comparison) run(t *testing.T, p product) (o outcome) {
	f := c.grayFailure
	f.duration = max(f.duration, time.Second) // each cause returns only when its last step is done
	if c.hasBacklog {
		f.settings = slices.Concat(f.settings, coldLogSettings)
	}
	s := newScenario(t, p, f, []library{{name: "franz-go"}})
	var received int64
	if c.hasBacklog {
		prepareBacklog(s)
		received = s.net.relayedBytes(t, s.victim)
	}
	o.Outage = s.observe(f, f.duration+f.budget+uninterrupted)
	s.repair()
	testrun.Await(t, setupTimeout, "all replicas are in sync", func() bool { return s.everyPartition(inSync) })
	if c.hasBacklog {
		o.Transfers = float64(s.net.relayedBytes(t, s.victim)-received) / backlogBytes
		s.net.Connect(s.net.hosts(s.victim), s.net.hosts(s.peers()...), apart.Link{}) // the checks need no thin line
		o.LostRecords = lostBacklogRecords(s)
	}
	o.LostRecords += s.applications[0].lostRecords(t, s.seeds()...)
	node.Verify(t, node.Binary(t), s.seeds()[0])
	return o
}

func TestWhichOutcomesFailAComparison(t *testing.T) {
	row := comparison{grayFailure: grayFailure{budget: 45 * time.Second}}
	before := outcome{Outage: 18 * time.Second, Transfers: 1.05}
	for name, c := range map[string]struct {
		now           outcome
		beyond, worse bool
	}{
		"the same":           {now: before},
		"a little worse":     {now: outcome{Outage: 24 * time.Second, Transfers: 1.2}},
		"twice the outage":   {now: outcome{Outage: 40 * time.Second, Transfers: 1.05}, worse: true},
		"a lasting outage":   {now: outcome{Outage: time.Minute, Transfers: 1.05}, beyond: true, worse: true},
		"a third more bytes": {now: outcome{Outage: time.Second, Transfers: 1.4}, worse: true},
		"twice the bytes":    {now: outcome{Outage: time.Second, Transfers: 2.1}, beyond: true, worse: true},
		"a lost record":      {now: outcome{Outage: time.Second, Transfers: 1.05, LostRecords: 1}, beyond: true, worse: true},
	} {
		if beyond, worse := row.checkBounds(c.now) != nil, row.isClearlyWorse(c.now, before); beyond != c.beyond || worse != c.worse {
			t.Errorf("%s: beyond the bounds is %v, and clearly worse is %v", name, beyond, worse)
		}
	}
}
