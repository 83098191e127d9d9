package postgres

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/pgwire"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// batchBytes is the size of the server's text at which a batch is complete, however few records it has.
const batchBytes = 1 << 20

// session is the state of the task while one pair of connections is open: one for queries, and one for replication.
type session struct {
	*task
	*catalog
	log     *pgconn.PgConn // nil if the mode reads no log
	logWire *pgwire.Reader

	output
	bytes        int // that the records came from
	maxBatchSize int // max.batch.size
	// waiting keeps the report up to date while the worker takes no batch.
	waiting  func(waited time.Duration)
	watchdog capture.Watchdog

	publication *publication
	listing     listing
	byOID       map[uint32]*listedTable // the copyable tables
	streamed    map[uint32]*table       // the tables that the WAL has described, which may be newer than the listing
	listings    int                     // how many listings it has adopted
	unwatched   listing                 // see position.migrate
	// newlyExposed are the tables in which the last listing has found an exposure: see checkInformed.
	newlyExposed listing

	// These describe the last listing: see partitions.go.
	partitionFindings capture.Findings
	holdReasons       map[uint32]listing // the partitions because of which a table is held
}

// session connects, and does a run of the snapshot or follows the log. Without an error, the next session begins after the pause.
func (t *task) session(ctx context.Context) (pause time.Duration, err error) {
	k, err := dialTask(ctx, t.Config)
	if err != nil {
		return 0, err
	}
	defer k.close()
	s := &session{task: t, catalog: k, maxBatchSize: capture.BatchRecords.Get(t.Config), waiting: func(time.Duration) {}}
	t.format.catalog = s.catalog
	if err := s.checkServer(t.mode); err != nil {
		return 0, err
	}
	if t.mode.Streams {
		if s.log, s.logWire, err = dialLog(ctx, t.Config); err != nil {
			return 0, err
		}
		defer hangUp(s.log)
	}
	exported, err := s.start()
	switch {
	case err != nil:
		return 0, err
	case len(s.at.Snapshot) > 0:
		if err := s.copyTables(exported); err != nil || len(s.at.Snapshot) > 0 {
			return 0, err
		}
		t.Host.RequestCommit()
		return streamDelay.Get(t.Config), nil
	case t.mode.Streams:
		return 0, s.follow()
	}
	s.Succeeded()
	s.reportDone()
	return math.MaxInt64, nil
}

// start finds the position at which the session begins, and hands it over. exported is the view of a slot that it has created.
func (s *session) start() (exported string, err error) {
	first := s.Handed == nil
	if !first {
		if s.at, err = parsePosition(s.Handed); err != nil {
			return "", err
		}
	}
	s.breaks.Attach(&s.at.Snapshots, s.describeTable)
	startSnapshot := first && s.mode.Copies || len(s.at.Snapshot) == 0 && s.mode.Copies && (s.at.initial || s.mode.Always && !s.started)
	var gap bool
	if s.mode.Streams {
		if exported, gap, err = s.attach(first); err != nil {
			return "", err
		}
		startSnapshot = startSnapshot || gap && s.mode.OnGap
	}
	if err := s.identify(); err != nil {
		return "", err
	}
	if s.Handed["millrace"] == nil {
		s.at.restore(s.backup.Stored)
	} else {
		s.at.catchUp(s.backup.Stored)
	}
	if s.listing == nil || exported != "" { // a table that was created before the slot must be in the listing
		if s.listing, err = s.list(s.format.frame); err != nil {
			return "", err
		}
	}
	if _, err := s.adopt(s.listing, startSnapshot); err != nil {
		return "", err
	}
	if gap && s.mode.OnGap {
		for _, t := range s.listing.streamed() {
			s.at.Diverged(s.c, t.oid, capture.RemovedRows, s.at.commit)
		}
	}
	switch {
	case startSnapshot:
		// With a slot that was there before, an earlier task may have written rows and crashed before its first position was stored.
		if err := s.planSnapshot(first && (exported != "" || s.Host.Transactional())); err != nil {
			return "", err
		}
	case s.at.initial && !s.mode.Copies && !s.mode.OnGap: // the user has given up the snapshot
		s.at.Snapshot, s.at.Runs = nil, runs{}
	case s.at.orphaned:
		s.replaceOrphans()
	case !s.started && !s.Host.Transactional():
		s.at.Runs.Open = false
	}
	for _, sig := range s.at.TakeListed(s.c) {
		switch {
		case !s.mode.Streams:
			s.Refuse("The signal %s was not carried out: with snapshot.mode=%s the task reads no log", sig.ID, snapshotMode.Get(s.c))
		case !startSnapshot || len(s.at.Snapshot) < len(s.byOID): // a snapshot of all tables serves all that was asked for before it
			s.executeSignal(sig)
		}
	}
	if len(s.at.Snapshot) == 0 {
		s.at.initial, s.at.Runs.Open = false, false
	}
	s.Host.RequestCommit()
	err = s.sendBatch()
	s.started = true
	return exported, err
}

// planSnapshot makes a job of each table. exact: the topics have no rows that are older than the snapshot's views.
func (s *session) planSnapshot(exact bool) error {
	tables, err := s.listing.toCopy(s.c)
	rank := map[*listedTable]int{} // users order table.include.list by their foreign keys
	for _, t := range tables {
		rank[t] = s.format.frame.Rank(t.schema, t.name)
	}
	slices.SortStableFunc(tables, func(a, b *listedTable) int { return rank[a] - rank[b] })
	s.at.initial, s.at.Snapshot, s.at.Runs = true, nil, runs{Open: exact}
	for _, t := range tables {
		s.at.Snapshot = append(s.at.Snapshot, job{Table: t.oid})
	}
	s.at.Snapshot = s.at.WithoutHeld(s.at.Snapshot)
	s.Host.Event("a snapshot begins", "tables", len(s.at.Snapshot))
	return err
}

// replaceOrphans makes a job of each table, since any may be one whose copy was unfinished in the former cluster.
func (s *session) replaceOrphans() {
	var jobs []job
	for _, t := range s.listing.copyable() {
		jobs = append(jobs, job{Table: t.oid})
	}
	s.at.initial, s.at.orphaned = false, false
	jobs = s.at.WithoutHeld(jobs)
	s.at.state = s.with(jobs)
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	s.Warn("the PostgreSQL cluster was replaced, as by pg_upgrade, and snapshot copies were unfinished in the former database " +
		"cluster; the connector cannot tell which tables are incomplete, so all tables get a new snapshot. " +
		"`millrace capture cancel` cancels these snapshots")
}

// adopt takes a listing, drops the jobs of tables that are no longer captured, and adds a job for each that has joined or
// was migrated. It returns those tables, and the newly held ones. copiesAll says that a snapshot of all tables follows.
func (s *session) adopt(tables listing, copiesAll bool) (changed listing, err error) {
	s.listing = tables
	s.listings++
	previous := s.byOID
	s.byOID = s.listing.copyable().byOID()
	s.breaks.Track(maps.Keys(s.byOID))
	gone := func(j job) bool { return s.byOID[j.Table] == nil }
	s.at.Snapshot, s.at.Incremental = slices.DeleteFunc(s.at.Snapshot, gone), slices.DeleteFunc(s.at.Incremental, gone)
	s.at.Divergences = slices.DeleteFunc(s.at.Divergences, func(d capture.Divergence[uint32]) bool { return s.byOID[d.Table] == nil })
	s.withholdCopies()
	s.at.protectRebuilt(tables, s.format.frame)
	s.format.protect(&s.at, tables)
	s.format.hiddenInPartitions = nil
	if s.publishesViaRoot() {
		s.format.hiddenInPartitions = tables.hiddenInPartitions(s.format.frame)
	}
	s.partitionFindings = partitionSettings(s.publishedRoots(), s.format.hiddenInPartitions)
	if !s.mode.Streams {
		return slices.Concat(s.holdBelowExcluded(), s.holdAboveExcluded(copiesAll), s.holdUnstreamedRoots(copiesAll)), nil
	}
	if capture.MigrationMode.Get(s.c) == "ignore" {
		s.at.shapes = ""
	}
	receivers := s.at.receivers(tables)
	s.findVacuumed(tables)
	var migrations []migration
	migrations, s.unwatched = s.at.migrate(tables)
	s.newlyExposed = s.noteExposures(migrations, previous)
	silenced := s.at.Silenced
	held := s.holdNewTables(migrations, previous, receivers)
	s.noteHidden(silenced)
	held = append(held, s.holdBelowExcluded()...)
	held = append(held, s.holdAboveExcluded(copiesAll)...)
	held = append(held, s.holdUnstreamedRoots(copiesAll)...)
	if copiesAll {
		s.at.Filter = 0 // no table joins
	}
	changed, err = s.admitJoined()
	changed = append(changed, held...)
	for _, m := range migrations {
		s.followMigration(m)
		changed = append(changed, m.table)
	}
	for _, t := range tables.copyable() {
		s.breaks.SetPartial(t.oid, t.filtered != nil || !s.publication.deletes)
	}
	s.breaks.Listed(slices.Collect(maps.Keys(tables.copyable().where(func(t *listedTable) bool { return t.partitioned }).byOID())))
	return changed, err
}

// admitJoined plans the snapshots of the tables that have joined since the last listing, and returns them.
func (s *session) admitJoined() (joined listing, err error) {
	before := s.at.state
	before.Divergences = slices.Clone(before.Divergences)
	joined = s.at.join(s.listing, filterOf(s.c, s.publication), s.publication.allTables)
	s.at.noteCaptured(s.listing)
	if len(joined) == 0 {
		return nil, nil
	}
	if !s.mode.Copies {
		// Verdict: setting snapshot.mode: The user has chosen which tables get a snapshot, and what follows a gap.
		s.Warn("tables were added to the capture, but snapshot.mode excludes their snapshot: their topics may lack earlier changes",
			"tables", joined.String())
		return nil, nil
	}
	if err = s.planCopies(joined); sqlState(err) == lockTimedOut && !before.moved {
		s.at.state = before // they join at the next listing
		// Verdict: harmless.
		s.Warn("a newly attached table partition is locked, which delays its snapshot", "tables", joined.String())
		return nil, nil
	}
	return joined, err
}

// planCopies adds the jobs of tables that have joined. An attached partition is copied as a part of its streamed ancestor.
func (s *session) planCopies(joined listing) error {
	tables, err := s.listing.streamed().toCopy(s.c)
	if err != nil {
		return err
	}
	wanted, all := tables.byOID(), joined.byOID()
	var jobs []job
	for _, t := range joined {
		line := append([]uint32{t.oid}, t.ancestors...)
		at := slices.IndexFunc(line, func(oid uint32) bool { return wanted[oid] != nil })
		if at < 0 || t.below(all) || s.at.Withholds(line[at]) {
			continue
		}
		j := job{Table: line[at], Bounds: at > 0}
		if j.Bounds { // the function locks the partition, so it hardly waits
			err := s.db.QueryRow(s.ctx, `SELECT coalesce(pg_get_partition_constraintdef($1), '')
				FROM set_config('lock_timeout', '100ms', true)`, t.oid).Scan(&j.Filter)
			if err != nil {
				return err
			}
		}
		s.Host.Event("a table has joined, and will be copied", "table", t.String())
		jobs = append(jobs, j)
	}
	next := s.with(jobs)
	if slices.ContainsFunc(jobs, job.Narrowed) && !next.fits() {
		// Verdict: harmless.
		s.Warn("partitions were attached to captured tables, and need a snapshot. The partition bounds are too long for the connector's " +
			"offset, so their whole tables are copied. The snapshot takes longer, and sends existing rows again")
		for i, j := range jobs {
			jobs[i] = job{Table: j.Table}
		}
		next = s.with(jobs)
	}
	s.at.state = next
	return nil
}

// with returns the state with the jobs of tables that have joined.
func (s *session) with(jobs []job) state {
	next := s.at.state
	for _, j := range jobs {
		if capture.OverrideOf(s.c, s.byOID[j.Table].String()) != "" {
			next.Snapshot = capture.Enqueue(next.Snapshot, j)
		} else {
			next.Incremental = capture.Enqueue(next.Incremental, j)
		}
	}
	return next
}

// giveUp reports a job whose condition or query the server has refused, and returns the jobs that take its place.
func (s *session) giveUp(j job, err error) []job {
	from := s.byOID[j.Table]
	if j.Bounds {
		// Verdict: harmless.
		s.Warn("PostgreSQL refused the snapshot query for the rows of a newly attached partition, so the whole table is snapshotted",
			"table", from.String(), "error", err)
		return []job{{Table: j.Table}}
	}
	s.Refuse("The snapshot of %s with the filter %.200q is given up: %v", from, cmp.Or(j.Filter, j.Query), err)
	return nil
}

// read writes the record of a copied row.
func (s *session) read(t *table, cells []envelope.Cell, marker string, from sourceInfo) error {
	if err := t.allowNulls(cells); err != nil {
		return err
	}
	row, err := s.decodeRow(t, cells)
	if err != nil {
		return s.Tolerate(err)
	}
	s.records = t.writer.Read(s.records, row, s.format.source(t.relation, marker, from), time.Now())
	return nil
}

func (s *session) full() bool {
	return len(s.records) >= s.maxBatchSize || s.bytes >= batchBytes || s.Memory.Bytes() > 0
}

// sendBatch waits until Poll has taken the records and the position.
func (s *session) sendBatch() error {
	if err := s.backup.Save(s.ctx, s.at.hiddenState()); err != nil {
		return err
	}
	if err := s.breaks.Stamp(s.ctx, &s.at.Snapshots, s.records); err != nil {
		return err
	}
	records := s.records
	s.records, s.bytes = make([]connect.SourceRecord, 0, max(1, len(records))), 0
	return s.Hand(s.ctx, records, s.at.fields(), s.waiting)
}
