package capture

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace-io/millrace/connect"
)

const (
	// linger is how long a record waits for others to share its batch.
	linger = 10 * time.Millisecond
	// quietLimit is how long the server may say nothing before the task asks, on the other connection, whether it is still sending.
	quietLimit = 30 * time.Second
)

// follower reads the log.
type follower struct {
	*session
	stream  *stream
	duties  []duty
	lookout *lookout
	floor   lsn // where the slot was at the start; some servers would move it back

	steps     int64         // messages with data, and waits for the worker
	heard     time.Time     // when the server last sent something
	behind    time.Duration // between the last commit and its sending, by the server's clock
	caughtUp  int           // keepalives in a row, with nothing left to send
	nextChunk time.Time     // the earliest time to try a chunk again
	waitsFor  []string      // see settled
	obstacle  string        // a finding about the last try of a chunk, or ""
}

// duty is something that is done at intervals, between two messages.
type duty struct {
	interval time.Duration
	do       func() error
	next     time.Time
}

// follow reads the log until a blocking snapshot is due.
func (s *session) follow() error {
	f := &follower{session: s, stream: newStream(s.format, &s.output, signalTable.Get(s.c)), heard: time.Now()}
	f.lookout = &lookout{task: s.task, sender: s.log.PID()}
	s.waiting = func(waited time.Duration) {
		f.steps++ // the worker says why it takes no batch
		f.lookout.passed(f.at.commit, f.steps)
		f.reportStream(f.behind + waited)
	}
	f.duties = []duty{
		{interval: min(time.Second, statusInterval.Get(s.c)), do: f.status},
		{interval: statusInterval.Get(s.c), do: func() error { s.host.RequestCommit(); return nil }},
		{interval: tableInterval.Get(s.c), do: f.refresh, next: time.Now().Add(tableInterval.Get(s.c))},
		{interval: quietLimit, do: f.checkSender},
	}
	if interval := heartbeatInterval.Get(s.c); interval > 0 {
		f.duties = append(f.duties, duty{interval: interval, do: f.heartbeat})
	}
	if err := f.startReplication(); err != nil {
		return fmt.Errorf("starting to read the slot %s: %w", slotName.Get(s.c), err)
	}
	socket := s.log.Conn()
	defer context.AfterFunc(s.ctx, func() { _ = socket.Close() })() // cheaper than a context for each message
	defer f.lookout.watch(s.ctx)()
	for len(s.at.Snapshot) == 0 || f.stream.inside {
		f.lookout.passed(f.at.commit, f.steps)
		if err := f.turn(); err != nil {
			return err
		}
	}
	return s.hand()
}

func (f *follower) startReplication() error {
	var options []string
	for _, option := range pluginOptions(f.c, majorVersion(f.log)) {
		options = append(options, option[0]+" "+literal(option[1]))
	}
	err := pglogrepl.StartReplication(f.ctx, f.log, quote(slotName.Get(f.c)), f.at.commit, pglogrepl.StartReplicationOptions{PluginArgs: options})
	if err != nil {
		return err
	}
	// The server starts at the slot's position if that is later. Only now can no other client move it.
	found, err := f.slot()
	if err != nil {
		return err
	}
	if found == nil || found.confirmed > f.at.commit {
		return connect.Retry(errors.New("the slot has moved"))
	}
	f.floor = found.confirmed
	return nil
}

// turn does what is due, reads a batch, and hands it over.
func (f *follower) turn() error {
	wake := time.Now().Add(time.Second)
	for i := range f.duties {
		d := &f.duties[i]
		if !time.Now().Before(d.next) {
			if err := d.do(); err != nil {
				return err
			}
			d.next = time.Now().Add(d.interval)
		}
		if d.next.Before(wake) {
			wake = d.next
		}
	}
	if err := f.copyChunk(); err != nil {
		return err
	}
	if len(f.records) > 0 || f.copying() || time.Until(wake) < linger {
		wake = time.Now().Add(linger)
	}
	if err := f.receive(wake); err != nil || len(f.records) == 0 {
		f.bytes = 0
		return err
	}
	return f.hand()
}

// receive takes messages until a time, or until the batch is complete.
func (f *follower) receive(until time.Time) error {
	socket := f.log.Conn()
	_ = socket.SetReadDeadline(until) // a closed socket fails the read too
	for waiting := len(f.records) > 0; !f.full(); {
		m, err := f.log.ReceiveMessage(context.Background())
		if pgconn.Timeout(err) && !f.log.IsClosed() {
			return nil
		} else if err != nil {
			return fmt.Errorf("reading the log: %w", err)
		}
		f.heard = time.Now()
		inside := f.stream.inside
		if err := f.take(m); err != nil {
			return err
		}
		if f.chunkDue() || inside && !f.stream.inside && (len(f.at.Snapshot) > 0 || f.wantsChunk()) {
			return nil
		}
		if !waiting && len(f.records) > 0 {
			waiting = true
			_ = socket.SetReadDeadline(f.heard.Add(linger))
		}
	}
	return nil
}

func (f *follower) take(m pgproto3.BackendMessage) error {
	switch m := m.(type) {
	case *pgproto3.CopyData:
		if len(m.Data) > 0 && m.Data[0] == pglogrepl.PrimaryKeepaliveMessageByteID {
			return f.keepalive(m.Data[1:])
		}
		if len(m.Data) > 0 && m.Data[0] == pglogrepl.XLogDataByteID {
			return f.data(m.Data[1:])
		}
		return errors.New("the server sent a message of replication that is neither data nor a keepalive")
	case *pgproto3.ErrorResponse:
		if m.Code == noObject {
			return fmt.Errorf("%s: %w", m.Message, f.lostPublication())
		}
		return fmt.Errorf("reading the log: %w", pgconn.ErrorResponseToPgError(m))
	case *pgproto3.NoticeResponse:
		if m.Routine == "LoadPublications" { // PostgreSQL 18 only warns, and leaves out the changes
			return f.lostPublication()
		}
	case *pgproto3.CopyDone, *pgproto3.CommandComplete:
		return connect.Retry(errors.New("the server has stopped sending its log"))
	}
	return nil
}

func (f *follower) keepalive(body []byte) error {
	k, err := pglogrepl.ParsePrimaryKeepaliveMessage(body)
	if err != nil {
		return err
	}
	if k.ServerWALEnd >= f.at.commit && !f.stream.inside {
		f.caughtUp++
	}
	f.stream.reached(k.ServerWALEnd)
	if k.ReplyRequested { // a server that shuts down waits until all is confirmed
		f.host.RequestCommit()
	}
	return nil
}

func (f *follower) data(body []byte) error {
	x, err := pglogrepl.ParseXLogData(body)
	if err != nil {
		return err
	}
	m, err := pglogrepl.Parse(x.WALData)
	if err == nil {
		err = f.tolerate(f.stream.step(m, x.WALStart, f.heard))
	}
	if err != nil {
		return fmt.Errorf("at %s of the log: %w", x.WALStart, err)
	}
	if f.stream.inside {
		f.behind = max(0, x.ServerTime.Sub(f.stream.from.time))
	}
	f.bytes, f.caughtUp = f.bytes+len(body), 0
	f.steps++
	return f.obey()
}

// status hands over a position that has moved without records, and tells the server and the user where the task is.
func (f *follower) status() error {
	if int64(f.at.commit) != f.handed.Int("lsn_commit") {
		if err := f.hand(); err != nil {
			return err
		}
	}
	if f.caughtUp > 1 {
		f.behind = 0
		f.succeeded()
	}
	f.reportStream(max(f.behind, f.lookout.stalledFor()))
	return f.confirm()
}

// confirm lets the server forget the log before the stored position, and asks for a keepalive.
func (f *follower) confirm() error {
	update := pglogrepl.StandbyStatusUpdate{ReplyRequested: true}
	if advancesSlot(f.c) {
		update.WALWritePosition = max(f.floor, lsn(f.stored.Load()))
	}
	return pglogrepl.SendStandbyStatusUpdate(f.ctx, f.log, update)
}

// checkSender finds a connection that is dead without an error. Silence is no proof: the server may be decoding a large transaction.
func (f *follower) checkSender() error {
	if time.Since(f.heard) < quietLimit {
		return nil
	}
	defer f.closeAfter(quietLimit).Stop()
	found, err := f.slot()
	if err == nil && (found == nil || found.reader != f.log.PID()) {
		return connect.Retry(errors.New("the server has given up the connection for its log"))
	}
	return err
}

// closeAfter bounds the wait for a server that has vanished: TCP takes a quarter of an hour to notice.
func (f *follower) closeAfter(limit time.Duration) *time.Timer {
	socket := f.db.PgConn().Conn()
	return time.AfterFunc(limit, func() { _ = socket.Close() })
}

// refresh looks for new tables.
func (f *follower) refresh() error {
	defer f.closeAfter(2*quietLimit + lockTimeout.Get(f.c)).Stop()
	if err := f.publish(true); err != nil {
		return err
	}
	return f.look()
}

func (f *follower) heartbeat() error {
	if query := heartbeatQuery.Get(f.c); query != "" {
		if _, err := f.db.Exec(f.ctx, query); err != nil {
			return fmt.Errorf("heartbeat.action.query: %w", err)
		}
	}
	f.records = f.format.frame.Heartbeat(f.records, time.Now())
	return nil
}
