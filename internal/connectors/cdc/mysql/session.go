package mysql

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// batchBytes is the size at which a batch is complete, however few records it has.
const batchBytes = 2 << 20

// session is the state of the task while it is connected to one server. It implements streamEnv.
type session struct {
	*task
	ctx          context.Context
	link         *link // for the catalog
	stream       *stream
	maxBatchSize int // max.batch.size

	floor     binlog.Position    // see currentWindow
	estimates map[relation]int64 // of rows
	copy      snapshotState
	lister    lister

	// These are set while the log is read.
	log          *binlog.Reader
	lagMonitor   *capture.LagMonitor
	logEndReader *logEndReader
	steps        int64     // events, and waits for the worker
	reported     time.Time // when the lag monitor last got the progress

	heartbeatQuery   capture.Background[error]
	heartbeatFinding string // the finding about the last heartbeat.action.query, or ""
}

// Session implements capture.Sessions.
func (t *task) Session(ctx context.Context) (pause time.Duration, err error) {
	s := &session{task: t, ctx: ctx, maxBatchSize: capture.BatchRecords.Get(t.Config)}
	s.stream = newStream(t.Config, t.format, s, position{})
	t.format.frame.SharesTopic = s.sharesTopic
	var from *position // nil: the task begins at the present
	if t.Handed != nil {
		if s.stream.position, err = parsePosition(t.Handed); err != nil {
			return 0, err
		}
		if s.stream.mode.Streams {
			from = &s.stream.position
		}
	}
	if t.Handed["millrace"] == nil {
		s.stream.restore(t.backup.Stored)
	} else {
		s.stream.catchUp(t.backup.Stored)
	}
	t.breaks.Attach(&s.stream.Snapshots, s.describeTable)
	chosen, err := t.choose(ctx, from)
	if err != nil && s.stream.Log.Interrupted { // nothing will show that once the server logs again
		err = s.settle(err)
	}
	if err != nil {
		return 0, err
	}
	s.link, s.stream.server = chosen.link, chosen.link.server
	t.format.frame.LogsCascades = s.stream.server.logsCascades()
	defer s.link.close()
	if err := s.identify(); err != nil {
		return 0, err
	}
	if err := s.start(chosen); err != nil {
		return 0, err
	}
	defer s.endCopies()
	if s.stream.mode.Streams {
		return 0, s.settle(s.follow())
	}
	return math.MaxInt64, s.settle(s.copyOnly())
}

// start finds the position at which the session begins, and has it stored. After a crash before that, the next task would begin at a
// later position, and miss the deletion of a row that this one has written.
func (s *session) start(chosen *candidate) error {
	if chosen.missing == "" {
		s.stream.noteReplication(chosen.history)
	}
	if err := s.locate(chosen); err != nil {
		return err
	}
	if err := s.stream.ifItFits(s.plan); err != nil {
		return err
	}
	if err := s.sendBatch(); err != nil {
		return err
	}
	s.started = true
	if *s.stored.Load() != nil && chosen.missing == "" {
		return nil
	}
	return s.awaitStored(s.ctx)
}

// locate fits the position to the log of the server.
func (s *session) locate(chosen *candidate) error {
	p, h, mode := s.stream, chosen.history, s.stream.mode
	p.horizon, s.floor = h.end(), h.end()
	switch at := p.at; {
	case chosen.missing != "" && !mode.OnGap:
		return gapError{at: at, cause: chosen.missing}
	case chosen.missing != "":
		if err := s.skipToFence(); err != nil {
			return err
		}
		p.Snapshot, p.Initial, p.replication = nil, true, h.replication()
		return p.gap(at, chosen.missing)
	case s.Handed == nil && snapshotMode.Get(s.Config) == "never":
		p.skipTo(fence{at: startOf(h.files[0])}, time.Now())
	case s.Handed == nil && !mode.Copies && !p.server.gtids: // a fence would need a further right
		p.skipTo(fence{at: h.end()}, time.Now())
	case s.Handed == nil:
		return s.skipToFence()
	case !mode.Streams:
	case !p.server.gtids:
		p.gtids = nil
	case !h.continues(&p.position) && p.Log != fileID{}:
		s.Host.Event("the task goes on by GTID in another file of the log", "server", s.link.host)
		p.leaveFile()
	}
	return nil
}

func (s *session) skipToFence() error {
	f, err := runQuery(s.ctx, s.link, queryTimeout.Get(s.Config), func(ctx context.Context, k *mywire.Conn) (fence, error) {
		return firstFence(ctx, k, s.link.server)
	})
	if err == nil {
		s.stream.skipTo(f, time.Now())
		s.floor = f.at
		s.stream.horizon, err = s.link.logEnd(s.ctx)
	}
	return err
}

// plan makes the jobs that the settings ask for. It lists the tables after the fence, so the log has all rows of any other.
func (s *session) plan() error {
	p := s.stream
	tables, err := s.captured()
	if err != nil {
		return err
	}
	if s.Handed != nil && p.Lists == nil && p.mode.Copies && !p.mode.Always && !p.Initial {
		// Verdict: setting offset.mismatch.strategy: The task fails, unless the user has chosen this or has written the offset.
		s.Warn("the connector takes no initial snapshot, because it resumes from an offset that was written by Debezium or set " +
			"manually, and so all tables count as copied. If you have added tables to the connector since then, snapshot them with `millrace capture copy`")
	}
	mark, err := s.link.logEnd(s.ctx)
	if err != nil {
		return err
	}
	if !p.server.mariaDB {
		now, err := runQuery(s.ctx, s.link, responseTimeout, clock)
		if err != nil {
			return err
		}
		p.watchCreations(now)
	}
	if err := s.loadProtections(tables); err != nil {
		return err
	}
	if err := s.surveyTables(tables); err != nil {
		return err
	}
	s.lister.ended = time.Now()
	if p.Lists == nil { // a migration may be under way at the first start
		p.holdCopies(tables...)
	}
	p.adopt(listsOf(s.Config), tables)
	startSnapshot := p.mode.Copies && len(p.Snapshot) == 0 && (s.Handed == nil || p.Initial || p.mode.Always && !s.started)
	p.Divergences = slices.DeleteFunc(p.Divergences, func(d divergence) bool { return !p.captures(d.Table) })
	left := func(j job) bool { return !p.captures(j.Table) }
	p.Snapshot, p.Incremental = slices.DeleteFunc(p.Snapshot, left), slices.DeleteFunc(p.Incremental, left)
	if p.Initial && !p.mode.Copies && !p.mode.OnGap { // the user has given up the snapshot
		planned := p.Snapshot
		p.Snapshot = nil
		p.markStoppedSnapshots(planned)
	}
	if startSnapshot {
		p.Snapshot, err = jobsFor(s.Config, tables)
		p.Snapshot = p.WithoutHeld(p.Snapshot)
		s.endWithRows(p.Snapshot)
		p.account(tables...)
		s.Host.Event("a snapshot begins", "tables", len(p.Snapshot))
	} else {
		err = p.observe(tables, mark)
	}
	p.Initial = (startSnapshot || p.Initial) && len(p.Snapshot) > 0
	for _, sig := range p.TakeListed(s.Config) {
		if !startSnapshot || len(p.Snapshot) < len(tables) { // a snapshot of all tables serves all that was asked for before it
			s.executeSignalOn(sig, tables)
		}
	}
	return err
}

// endWithRows moves the last table that has rows behind the empty ones, so that a record gets source.snapshot=last.
func (s *session) endWithRows(jobs []job) {
	_, _ = runQuery(s.ctx, s.link, responseTimeout, func(ctx context.Context, k *mywire.Conn) (none struct{}, _ error) {
		for i, j := range slices.Backward(jobs) {
			rows, err := k.All(ctx, "SELECT 1 FROM "+j.Table.quoted()+" LIMIT 1")
			if err != nil { // the snapshot of that table reports it
				return none, err
			}
			if len(rows) > 0 {
				copy(jobs[i:], jobs[i+1:])
				jobs[len(jobs)-1] = j
				break
			}
		}
		return none, nil
	})
}

// settle has the changes before a lasting error stored, so that they reach Kafka, and no restart writes them again.
func (s *session) settle(cause error) error {
	if cause != nil && s.ctx.Err() == nil && s.sendBatch() == nil && s.RetryPolicy(cause) == capture.GiveUp {
		ctx, cancel := context.WithTimeout(s.ctx, responseTimeout)
		defer cancel()
		_ = s.awaitStored(ctx) // the cause matters more
	}
	return cause
}

// sendBatch waits until Poll has taken the records and the position.
func (s *session) sendBatch() error {
	p := s.stream
	if err := s.backup.Save(s.ctx, p.hiddenState()); err != nil {
		return err
	}
	if err := s.breaks.Stamp(s.ctx, &p.Snapshots, p.records); err != nil {
		return err
	}
	records := p.records
	p.records, p.bytes = make([]connect.SourceRecord, 0, max(1, len(records))), 0
	err := s.Hand(s.ctx, records, p.offset(), func(time.Duration) { s.busy() }) // the worker says why it takes no batch
	p.now = time.Now()
	return err
}
