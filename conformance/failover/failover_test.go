package failover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// rehearsal is an application that has processed its first orders at home, while the replication ran.
type rehearsal struct {
	*application
	route
	home, away *region
}

func rehearse(t *testing.T, steps func(*rehearsal)) {
	testrun.NeedsWhole(t)
	for name, newRoute := range routes {
		t.Run(name, func(t *testing.T) {
			r := &rehearsal{home: startRegion(t, "eu"), away: startRegion(t, "us")}
			r.application, r.route = newApplication(t, r.home), newRoute(t, r.home, r.away)
			r.place(r.home, 20)
			r.work(r.home)
			r.connect()
			r.awaitCopy(r.home, r.away)
			r.place(r.home, 200) // the positions that were copied so far are then out of date
			r.work(r.home)
			steps(r)
		})
	}
}

// awaitCopy waits until a region has the records of another, and some position of each group.
func (r *rehearsal) awaitCopy(from, to *region) {
	for _, topic := range []string{ordersTopic, totalsTopic, counterGroup + "-counts-changelog"} {
		await(r.t, to.name+" has "+topic, func() error {
			theirs, err := from.committed(topic, "x")
			require(r.t, err)
			ours, err := to.committed(topic, "x")
			if err == nil && len(ours) != len(theirs) {
				err = fmt.Errorf("it has %d of %d records", len(ours), len(theirs))
			}
			return err
		})
	}
	for _, group := range []string{queueGroup, counterGroup, "connect-" + sinkName} {
		await(r.t, to.name+" has the offsets of "+group, func() error {
			partitions, _, err := to.positions(group)
			if err == nil && partitions < 2 {
				err = fmt.Errorf("it has offsets in %d partitions", partitions)
			}
			return err
		})
	}
	to.awaitOutput(func(out string) bool { return strings.Contains(out, failedTopic) }, "config describe group", queueGroup)
}

// moveExactly leaves orders waiting, moves the application as planned, and adds orders there. Each must be processed once.
func (r *rehearsal) moveExactly(from, to *region) {
	surplus, jobs, rows := from.total()-r.placed, repeats(r.finished()), repeats(r.rows())
	r.place(from, 60)
	r.move(from, to)
	r.place(to, 10)
	if total := r.work(to); total != r.placed+surplus {
		r.t.Errorf("in %s the count is %d, want %d", to.name, total, r.placed+surplus)
	}
	if n := repeats(r.finished()) - jobs; n > 0 {
		r.t.Errorf("in %s the queue has repeated %d finished jobs", to.name, n)
	}
	if n := repeats(r.rows()) - rows; n > 0 {
		r.t.Errorf("in %s the sink has repeated %d orders", to.name, n)
	}
}

func TestPlannedFailover(t *testing.T) {
	rehearse(t, func(r *rehearsal) {
		if total := r.home.total(); total != r.placed {
			r.t.Fatalf("before the failover the count is %d, want %d", total, r.placed)
		}
		r.moveExactly(r.home, r.away)
		r.moveExactly(r.away, r.home)
	})
}

func TestForcedFailover(t *testing.T) {
	rehearse(t, func(r *rehearsal) {
		r.place(r.home, 60)
		r.awaitCopy(r.home, r.away)
		r.home.Kill()
		r.force()
		r.place(r.away, 10)
		if total := r.work(r.away); total < r.placed { // work waits for each job and row
			r.t.Errorf("the count is %d, want at least %d", total, r.placed)
		}
		r.home.start()
		r.rejoin()
		r.awaitCopy(r.away, r.home)
		r.moveExactly(r.away, r.home)
	})
}
