package capture

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	tasks "github.com/millrace-io/millrace/connect/internal/task"
	"github.com/millrace-io/millrace/internal/amount"
)

// lookoutTicks is how many seconds a stream stands still between two questions to the server.
const lookoutTicks = 15

// lookout finds a stream that delivers nothing although the server's log is ahead. A keepalive cannot show that: it has the place up
// to which the sender has read. The lookout has a goroutine and connections of its own, so it also finds a follower that hangs.
type lookout struct {
	*task
	sender uint32 // the server's process that sends the log

	read    atomic.Uint64 // the position of the follower
	steps   atomic.Int64  // of the follower; they go on within a transaction
	stalled atomic.Int64  // the ticks since the last progress, once the stream counts as stalled; otherwise 0

	// Only the goroutine of watch uses these.
	last  int64 // position and steps at the last tick
	ticks int   // since they have changed
	ahead int   // answers in a row that had the server's log ahead
}

// passed takes the progress of the follower.
func (l *lookout) passed(at lsn, steps int64) {
	l.read.Store(uint64(at))
	l.steps.Store(steps)
}

func (l *lookout) stalledFor() time.Duration { return time.Duration(l.stalled.Load()) * time.Second }

// watch looks until stop is called.
func (l *lookout) watch(ctx context.Context) (stop func()) {
	end := every(ctx, time.Second, l.tick)
	return func() {
		end()
		l.moved()
	}
}

func (l *lookout) moved() {
	l.ticks, l.ahead = 0, 0
	if l.stalled.Swap(0) != 0 {
		l.host.Retrying(nil)
	}
}

func (l *lookout) tick(ctx context.Context) {
	read := lsn(l.read.Load())
	if now := int64(read) + l.steps.Load(); now != l.last {
		l.last = now
		l.moved()
		return
	}
	l.ticks++
	if l.stalled.Load() != 0 {
		l.stalled.Store(int64(l.ticks))
	}
	if l.ticks%lookoutTicks != 0 {
		return
	}
	end, event, err := l.ask(ctx)
	switch {
	case err != nil: // inspect reports a server that does not answer
	case end <= read:
		l.moved()
	default:
		if l.ahead++; l.ahead > 1 { // the first answer may have a change of the last moment
			l.stalled.Store(int64(l.ticks))
			l.host.Retrying(waitFor(int64(end-read), event))
		}
	}
}

// ask returns the end of the log that the server has flushed, and the wait event of the sender.
func (l *lookout) ask(ctx context.Context) (end lsn, event string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookoutTicks*time.Second)
	defer cancel()
	db, err := dial(ctx, l.config)
	if err != nil {
		return 0, "", err
	}
	defer hangUp(db.PgConn())
	err = db.QueryRow(ctx, `SELECT `+logEnd("flush")+`::text, coalesce((SELECT wait_event FROM pg_stat_activity WHERE pid = $1), '')`,
		l.sender).Scan(&end, &event)
	return end, event, err
}

func waitFor(bytes int64, event string) tasks.Wait {
	text := fmt.Sprintf("the database, whose log is %s ahead", amount.Bytes(bytes))
	switch event {
	case "":
	case "WaitForStandbyConfirmation":
		text += ": it holds the changes back until the standbys of synchronized_standby_slots have them"
	default:
		text += ": its sender has the wait event " + event
	}
	return tasks.Wait(text)
}
