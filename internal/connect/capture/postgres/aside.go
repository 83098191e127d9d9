package postgres

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/capture"
)

// aside is a connection beside those of the session. One goroutine at a time uses it, and opens it again after a failure.
type aside struct {
	c connect.Config
	// bare says that database.initial.statements do not run on it.
	bare bool
	k    *catalog
}

func (a *aside) open(ctx context.Context) (_ *catalog, err error) {
	switch {
	case a.k != nil && !a.k.db.IsClosed():
		a.k.ctx = ctx
	case a.bare:
		a.k, err = dial(ctx, a.c)
	default:
		a.k, err = dialTask(ctx, a.c)
	}
	return a.k, err
}

func (a *aside) close() {
	if a.k != nil {
		a.k.close()
		a.k = nil
	}
}

// wake ends the follower's wait for the log. Any goroutine may call it.
func (f *follower) wake() { _ = f.socket.SetReadDeadline(time.Now()) }

// hasNews reports whether an errand has a result.
func (f *follower) hasNews() bool { return f.looking.Ready() || f.beating.Ready() || f.reading.Ready() }

// collect takes the results of the errands.
func (f *follower) collect() error {
	if f.beating.Ready() {
		if err := capture.Judge(&f.beatTrouble, "heartbeat.action.query", f.beating.Take(), temporary); err != nil {
			return err
		}
	}
	if f.looking.Ready() {
		if err := f.takeLook(f.looking.Take()); err != nil {
			return err
		}
	}
	if f.reading.Ready() {
		return f.takeChunk(f.reading.Take())
	}
	return nil
}

// look is the result of an errand that looks for new tables.
type look struct {
	number      int // of the session's looks when it began
	publication *publication
	tables      listing
	err         error
}

// refresh looks for new tables, and publishes them.
func (f *follower) refresh() error {
	if f.looking.Busy() {
		return nil
	}
	t, number, former := f.task, f.looks, slices.Clone(f.at.Tables)
	f.looking.Start(f.ctx, f.Task, "looking for new tables", func(ctx context.Context) look {
		ctx, cancel := context.WithTimeout(ctx, 2*quietLimit) // TCP takes a quarter of an hour to notice a server that has vanished
		defer cancel()
		l := look{number: number}
		l.publication, l.tables, l.err = t.lookAside(ctx, former)
		return l
	}, f.wake)
	return nil
}

func (t *task) lookAside(ctx context.Context, former []uint32) (*publication, listing, error) {
	frame, err := quietFrame(t.Config)
	if err != nil {
		return nil, nil, err
	}
	k, err := dialTask(ctx, t.Config)
	if err != nil {
		return nil, nil, err
	}
	defer k.close()
	return (&publisher{t.Task, k, frame, former}).publish(true)
}

func (f *follower) takeLook(l look) error {
	if l.err != nil || l.number != f.looks { // a signal has made the session look meanwhile, so this listing is older
		return capture.Judge(&f.lookTrouble, "The look for new tables", l.err, temporary)
	}
	f.publication, f.lookTrouble = l.publication, ""
	shapes := f.at.shapes
	if err := f.adopt(l.tables); err != nil || f.at.shapes == shapes {
		return err
	}
	return f.hand()
}

func (f *follower) heartbeat() error {
	if query := capture.HeartbeatQuery.Get(f.c); query != "" && !f.beating.Busy() {
		f.beating.Start(f.ctx, f.Task, "running heartbeat.action.query", func(ctx context.Context) error {
			k, err := f.beater.open(ctx)
			if err == nil {
				_, err = k.db.Exec(ctx, query)
			}
			return err
		}, f.wake)
	}
	f.records = f.format.frame.Heartbeat(f.records, time.Now())
	return nil
}

// quietFormat is for a goroutine that builds queries beside the one that makes records.
func quietFormat(c connect.Config) (*format, error) {
	return newFormat(c, slog.New(slog.DiscardHandler))
}
