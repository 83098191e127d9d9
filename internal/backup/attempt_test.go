package backup

import (
	"context"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backupproto"
)

// committer is a source that always commits, except during a hold. Asking for a hold takes a millisecond, and so does the release.
type committer struct {
	steady
	clock    *time.Time
	refusals int // before the next hold
}

func (c *committer) hold(_ context.Context, _ *view, ask backupproto.Ask) backupproto.Outcome {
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

	c.refusals = backupproto.HoldsMost
	same(t, point().Kind, format.Exact)
	same(t, time.Duration(w.Metrics.hold.Load()), time.Millisecond)
}
