package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/pgwire"
)

const (
	// linger is how long a record waits for others to share its batch.
	linger = 10 * time.Millisecond
	// quietLimit is how long the server may send nothing before the task checks, on the other connection, whether the WAL sender is still active.
	quietLimit = 30 * time.Second
)

// walReader streams the WAL from the replication slot.
type walReader struct {
	*session
	stream     *stream
	periodic   capture.PeriodicTasks
	lagMonitor *capture.LagMonitor
	socket     net.Conn // of the log
	wire       *pgwire.Reader
	floor      lsn // where the slot was at the start; some servers would move it back

	steps         int64         // messages with data, and waits for the worker
	lastReceived  time.Time     // when the server last sent something
	unread        int           // of a large message, at that time
	behind        time.Duration // between the last commit and its sending, by the server's clock
	keepaliveSeen bool          // a keepalive has shown that the server has sent all before the position
	visible       uint32        // the last transaction that reread has waited for
	// invisible says that reread has timed out. Without it: 1. synchronous_standby_names matches this connector, 2. each commit waits
	// for the connector, which waits for that commit until the timeout.
	invisible bool

	// The background work, each with the finding about its last attempt, or "". While it runs, only it uses its connection and format.
	refreshing       capture.Background[tableRefresh]
	refreshFinding   string
	heartbeatQuery   capture.Background[error]
	heartbeatConn    auxConn
	heartbeatFinding string
	reading          capture.Background[chunkRead]
	reader           auxConn
	readerFormat     *format
	snapshotFinding  string
	nextChunk        time.Time // the earliest time to try a chunk again
}

// follow reads the log until a blocking snapshot is due.
func (s *session) follow() (err error) {
	f := &walReader{session: s, stream: newStream(s.format, &s.output, capture.SignalTable.Get(s.c)), socket: s.log.Conn(), wire: s.logWire,
		lastReceived: time.Now(), heartbeatConn: auxConn{c: s.c}, reader: auxConn{c: s.c}}
	s.streamed = f.stream.tables
	s.format.frame.SharesTopic, f.stream.isHidden, f.stream.checkPartition = f.sharesTopic, f.isHidden, f.checkPartition
	if f.readerFormat, err = quietFormat(s.c); err != nil {
		return err
	}
	f.readerFormat.frame.Inheritance = s.format.frame.Inheritance
	if reselect.Get(s.c) || !reselect.IsSet(s.c) {
		f.stream.reread = f.reread
		if _, err := s.db.Exec(s.ctx, "SET row_security = off"); err != nil { // a hidden row would count as deleted, so the query must fail
			return err
		}
	}
	f.wire.OnLarge = f.admitChange
	s.waiting = func(waited time.Duration) {
		f.steps++ // the worker says why it takes no batch
		f.lagMonitor.Update(f.streamProgress(waited))
	}
	f.periodic = capture.PeriodicTasks{
		{Interval: min(time.Second, statusInterval.Get(s.c)), Do: f.status},
		{Interval: statusInterval.Get(s.c), Do: func() error { s.Host.RequestCommit(); return nil }},
		{Interval: tableInterval.Get(s.c), Do: f.refresh, Next: time.Now().Add(tableInterval.Get(s.c))},
		{Interval: quietLimit, Do: f.checkSender},
		{Interval: time.Second, Do: f.planForCopies},
	}
	if interval := capture.HeartbeatInterval.Get(s.c); interval > 0 {
		f.periodic = append(f.periodic, capture.PeriodicTask{Interval: interval, Do: f.heartbeat})
	}
	if err := f.startReplication(); err != nil {
		return fmt.Errorf("starting to read the slot %s: %w", slotName.Get(s.c), err)
	}
	defer context.AfterFunc(s.ctx, func() { _ = f.socket.Close() })() // cheaper than a context for each message
	server := &logEndReader{auxConn: auxConn{c: s.c, bare: true}, sender: s.log.PID()}
	defer server.close()
	lagMonitor, stop := s.MonitorLag(s.ctx, server, f.streamProgress(0), statusInterval.Get(s.c))
	f.lagMonitor = lagMonitor
	defer stop()
	defer f.stopBackground()
	for len(s.at.Snapshot) == 0 || f.stream.inside {
		if err := f.turn(); err != nil {
			return err
		}
	}
	return s.sendBatch()
}

func (f *walReader) stopBackground() {
	f.closeWindow()
	f.refreshing.Take()
	_ = f.heartbeatQuery.Take()
	f.reader.close()
	f.heartbeatConn.close()
}

func (f *walReader) startReplication() error {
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
func (f *walReader) turn() error {
	wake, err := f.periodic.Do()
	if err != nil {
		return err
	}
	if err := f.collect(); err != nil {
		return err
	}
	if err := f.copyChunk(); err != nil {
		return err
	}
	if f.copying() && !f.reading.Busy() && time.Until(wake) > chunkPause {
		wake = time.Now().Add(chunkPause)
	}
	if len(f.records) > 0 || len(f.at.Snapshot) > 0 || time.Until(wake) < linger {
		wake = time.Now().Add(linger)
	}
	if err := f.receive(wake); err != nil || len(f.records) == 0 {
		f.bytes = 0
		f.Memory.Release()
		return err
	}
	return f.sendBatch()
}

// receive takes messages until a time, or until the batch is complete.
func (f *walReader) receive(until time.Time) error {
	_ = f.socket.SetReadDeadline(until) // a closed socket fails the read too
	for waiting := len(f.records) > 0; !f.full() && !f.hasResult(); {
		m, err := f.log.ReceiveMessage(context.Background())
		if pgconn.Timeout(err) && !f.log.IsClosed() {
			return nil
		} else if err != nil {
			return fmt.Errorf("reading the log: %w", err)
		}
		f.lastReceived = time.Now()
		inside := f.stream.inside
		if err := f.take(m); err != nil {
			return err
		}
		if f.chunkDue() || inside && !f.stream.inside && (len(f.at.Snapshot) > 0 || f.wantsChunk()) {
			return nil
		}
		if !waiting && len(f.records) > 0 {
			waiting = true
			_ = f.socket.SetReadDeadline(f.lastReceived.Add(linger))
		}
	}
	return nil
}

func (f *walReader) take(m pgproto3.BackendMessage) error {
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

func (f *walReader) keepalive(body []byte) error {
	k, err := pglogrepl.ParsePrimaryKeepaliveMessage(body)
	if err != nil {
		return err
	}
	if k.ServerWALEnd >= f.at.commit && !f.stream.inside {
		f.keepaliveSeen = true
	}
	f.stream.reached(k.ServerWALEnd)
	if k.ReplyRequested { // a server that shuts down waits until all is confirmed
		f.Host.RequestCommit()
	}
	return nil
}

func (f *walReader) data(body []byte) error {
	x, err := pglogrepl.ParseXLogData(body)
	if err != nil {
		return err
	}
	m, err := pglogrepl.Parse(x.WALData)
	if message, is := m.(*pglogrepl.LogicalDecodingMessage); is && len(body) > batchBytes/2 && f.format.frame.CapturesMessage(message.Prefix) {
		f.Host.Event("a message is large; if its topic refuses it, leave it out with message.prefix.exclude.list",
			"prefix", fmt.Sprintf("%.100q", message.Prefix))
	}
	if err == nil {
		err = f.Tolerate(f.stream.step(m, x.WALStart, f.lastReceived))
	}
	if err != nil {
		return fmt.Errorf("at %s of the log: %w", x.WALStart, err)
	}
	if f.stream.inside {
		f.behind = max(0, x.ServerTime.Sub(f.stream.from.time))
	}
	f.bytes, f.keepaliveSeen = f.bytes+len(body), false
	f.steps++
	return f.executeSignals()
}

// status hands over a position that has moved without records, and tells the server and the user where the task is.
func (f *walReader) status() error {
	if int64(f.at.commit) != f.Handed.Int("lsn_commit") {
		if err := f.sendBatch(); err != nil {
			return err
		}
	}
	if f.lagMonitor.Update(f.streamProgress(0)) && f.keepaliveSeen {
		f.behind = 0
	}
	if f.keepaliveSeen {
		f.Succeeded()
	}
	return f.confirm()
}

// confirm lets the server forget the log before the stored position, and asks for a keepalive.
func (f *walReader) confirm() error {
	update := pglogrepl.StandbyStatusUpdate{ReplyRequested: true}
	if advancesSlot(f.c) {
		update.WALWritePosition = max(f.floor, lsn(f.stored.Load()))
	}
	return pglogrepl.SendStandbyStatusUpdate(f.ctx, f.log, update)
}

// checkSender finds a connection that is dead without an error. Silence is no proof: the server may be decoding a large transaction.
func (f *walReader) checkSender() error {
	if time.Since(f.lastReceived) < quietLimit {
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
func (f *walReader) closeAfter(limit time.Duration) *time.Timer {
	socket := f.db.PgConn().Conn()
	return time.AfterFunc(limit, func() { _ = socket.Close() })
}

// sharesTopic implements envelope.Frame.SharesTopic. The WAL may have tables that are newer than the listing.
func (f *walReader) sharesTopic(schema, name string) bool {
	var others []string
	add := func(r relation) {
		if r.schema != schema || r.name != name {
			others = append(others, f.format.frame.TopicOf(r.schema, r.name))
		}
	}
	for _, t := range f.byOID {
		add(t.relation)
	}
	for oid, t := range f.stream.tables {
		if t != nil && f.byOID[oid] == nil {
			add(t.relation)
		}
	}
	return capture.SharesTopic(f.ctx, f.format.frame.TopicOf(schema, name), others)
}
