package backup

import (
	"context"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// committer is a source that always commits, except during a hold. Asking for a hold takes a millisecond, and so does the release.
type committer struct {
	steady
	clock    *time.Time
	refusals int // before the next hold
}

func (c *committer) hold(_ context.Context, _ *view, ask backupproto.Action) backupproto.Outcome {
	*c.clock, c.lists = c.clock.Add(time.Millisecond), errCommitting
	switch {
	case ask == backupproto.Release:
	case c.refusals > 0:
		c.refusals--
		return backupproto.Limited
	default:
		c.lists = nil
	}
	return backupproto.Held
}

func TestARefusedHoldIsAskedForAgainAndIsNotMeasured(t *testing.T) {
	m := newMemory()
	c := &committer{steady{partitions: 1, lists: errCommitting}, &m.now, attemptsMax}
	w, point := c.start(t, m)
	w.source = c
	same(t, point().Kind, format.Loose)
	same(t, w.Metrics.hold.Load(), 0)

	c.refusals = backupproto.MaxHolds - 1
	same(t, point().Kind, format.Exact)
	same(t, time.Duration(w.Metrics.hold.Load()), time.Millisecond)
}

// rationing is a source that always commits, unless both its brokers hold. Each broker limits the holds by itself.
type rationing struct {
	steady
	clock   *time.Time
	granted [2][backupproto.MaxHolds]time.Time
}

func (r *rationing) hold(_ context.Context, _ *view, ask backupproto.Action) backupproto.Outcome {
	r.lists = errCommitting
	outcome := backupproto.Held
	if ask == backupproto.Release {
		return outcome
	}
	for i := range r.granted {
		if g := r.granted[i][:]; r.clock.Sub(g[0]) < backupproto.HoldsWindow {
			outcome = backupproto.Limited
		} else {
			g[copy(g, g[1:])] = *r.clock
		}
	}
	if outcome == backupproto.Held {
		r.lists = nil
	}
	return outcome
}

func TestBrokersHoldTogetherAfterOneHasRestarted(t *testing.T) {
	m := newMemory()
	r := &rationing{steady: steady{partitions: 1, lists: errCommitting}, clock: &m.now}
	w, _ := r.start(t, m)
	w.source = r
	began := m.now
	for n := range 32 {
		m.now = began.Add(time.Duration(n) * 2010 * time.Millisecond)
		if n == 3 {
			clear(r.granted[1][:])
		}
		succeeds(t, w.point(t.Context()))
	}
	same(t, w.Metrics.points[format.Exact].Load(), 14)
}

func TestAPointWaitsAMomentForItsHold(t *testing.T) {
	m := newMemory()
	r := &rationing{steady: steady{partitions: 1, lists: errCommitting}, clock: &m.now}
	w, _ := r.start(t, m)
	w.source = r
	for _, pause := range []time.Duration{0, 0, backupproto.HoldsWindow - 50*time.Millisecond} {
		m.now = m.now.Add(pause)
		succeeds(t, w.point(t.Context()))
		same(t, w.last.Kind, format.Exact)
	}
}

// unhelped is a source that always commits. Its brokers give the same answers to each hold and each release.
type unhelped struct {
	steady
	answers  map[backupproto.Action]backupproto.Outcome
	released int
}

func (u *unhelped) hold(_ context.Context, _ *view, ask backupproto.Action) backupproto.Outcome {
	if ask == backupproto.Release {
		u.released++
	}
	return u.answers[ask]
}

func TestAHoldThatDoesNotHelpIsExplainedAndReleased(t *testing.T) {
	for _, c := range []struct {
		hold, release backupproto.Outcome
		warning       string
	}{
		{backupproto.Expired, backupproto.Unsupported, "raise the brokers' backup.hold.max.ms"},
		{backupproto.Held, backupproto.Expired, "raise the brokers' backup.hold.max.ms"},
		{backupproto.Limited, backupproto.Expired, "other backups"},
		{backupproto.Denied, backupproto.Unsupported, "backup.principals"},
		{backupproto.Unsupported, backupproto.Held, ""}, // one broker has an older version
	} {
		u := &unhelped{steady: steady{partitions: 1, lists: errCommitting},
			answers: map[backupproto.Action]backupproto.Outcome{backupproto.Hold: c.hold, backupproto.Release: c.release}}
		w, point := u.start(t, newMemory())
		w.source = u
		same(t, point().Kind, format.Loose)
		says(t, w.last.Warnings, c.warning)
		same(t, len(w.last.Warnings) > 0, c.warning != "")
		same(t, u.released, backupproto.MaxHolds)

		u.lists = errNoResponse // a hold would not help
		point()
		same(t, w.last.Warnings, nil)
	}
}
