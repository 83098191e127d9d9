package jdbc

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// After a crash, the records since the last offset commit are delivered again. In a table with a second unique key, an old version of one
// row can then conflict with a new version of another, at each restart. For such a table the sink stores in each transaction how far it has
// written, and skips those records. It must never skip a record that the user wants again, so a row of progressTable counts only if:
//
//   - the topic has the same id;
//   - the committed offset is the task's own. Otherwise it was reset, and the partition's rows are deleted;
//   - the record is not newer than those that were written. Otherwise a failover has given its offset to another record.
//
// A crash before the task's first commit would look like a reset. So the task writes the first record of such a partition alone, and commits
// its offset before it writes another. One record can be written twice without harm. If the database refuses that part of the batch, as a
// deferred foreign key does, the task writes the batch whole, and commits after it.
//
// A task also deletes the rows when it gives up a partition, since the offsets can be reset only after that.
// If the database refuses the table, or a publication would cover it, the sink writes records again, as it does in other tables.
const progressTable = envelope.SinkProgressTable

// The columns reader and target have hashes: of the connector, the topic's id and the partition, and of the table's name.
var progressColumns = []string{
	"reader CHAR(32) NOT NULL", "target CHAR(32) NOT NULL", "next_offset BIGINT NOT NULL", "max_timestamp BIGINT NOT NULL",
	"PRIMARY KEY (reader, target)",
}

// progress is the state with which the sink stores its offsets in the database.
type progress struct {
	partitions map[connect.TopicPartition]*partitionProgress
	table      *target // nil until it is looked up on this connection
	refused    bool    // the database does not let the sink use it
	// frozen stops the progress for the rest of a Put. Without it: 1. a record is rejected, 2. a later one is written, 3. the worker crashes
	// before it has stored the finding or the dead-letter record, 4. both records are skipped. A deferred deletion would be
	// skipped likewise, so the progress stays frozen while a record waits.
	frozen bool
	// commitDue says that the task has written the first record of a partition that had no offset of its own, and has not committed since.
	commitDue bool
	// together says that the database has refused a first record without the rest of its batch.
	together bool

	linked     map[string]bool // the ids of the tables that foreign keys connect to one with a second unique key
	linkedRead time.Time
}

type partitionProgress struct {
	resumes bool // the committed offset is the task's own, or will be before the next transaction
	topicID string
	reader  string             // "" until the rows are read
	stored  map[string]written // by target, as the first record has found them
	latest  time.Time          // of the records that the task has got
	next    int64              // after those records
}

// follow resets the progress if the topic has been recreated.
func (p *partitionProgress) follow(topicID string) {
	if p.topicID != "" && p.topicID != topicID {
		*p = partitionProgress{}
	}
	p.topicID = topicID
}

// reread has the next Put read the rows again. A transaction may have been committed although its connection was lost.
func (p *progress) reread() {
	for _, partition := range p.partitions {
		partition.reader = ""
	}
}

// written says that the records of a partition below an offset are in a table.
type written struct{ next, maxTimestamp int64 }

func digest(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return fmt.Sprintf("%x", sum[:16])
}

// Assigned implements connect.Assignee. It looks for a reset before the task's first commit could hide it.
func (s *sink) Assigned(ctx context.Context, partitions []connect.TopicPartition) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	own, err := s.subscription().OwnOffsets(ctx)
	if err != nil {
		// Verdict: exception: Without the privilege for its progress, the JDBC sink writes records again, as it does in other tables.
		s.t.Log.Warn("cannot read the committed offsets, so the sink writes all uncommitted records again", "err", err)
	}
	for _, tp := range partitions {
		next, resumes := own[tp]
		s.progress.partitions[tp] = &partitionProgress{resumes: resumes, next: next}
	}
	return nil
}

// Revoked implements connect.Assignee. A row that is ahead of the task stays, because the next task needs it.
func (s *sink) Revoked(ctx context.Context, partitions []connect.TopicPartition, lost bool) error {
	s.forgetChanges(partitions)
	s.forgetWaiting(partitions)
	for _, tp := range partitions {
		p := s.progress.partitions[tp]
		delete(s.progress.partitions, tp)
		if lost || p == nil || p.reader == "" || !s.db.connected() || !s.progress.usable() {
			continue
		}
		if err := s.forgetProgress(ctx, fmt.Sprintf("reader = '%s' AND next_offset <= %d", p.reader, p.next)); err != nil {
			// Verdict: exception: Without the privilege for its progress, the JDBC sink writes records again, as it does in other tables.
			s.t.Log.Warn("cannot delete the sink's progress", "table", progressTable, "err", err)
		}
	}
	return nil
}

func (p *progress) usable() bool { return p.table != nil && p.table.kind != "" && !p.refused }

func (s *sink) forgetProgress(ctx context.Context, condition string) error {
	return s.db.send(ctx, []*statement{{table: s.progress.table, head: "DELETE FROM " + s.progress.table.name + " WHERE " + condition}})
}

// withoutWritten completes the records that an earlier task has written, and returns the others.
func (s *sink) withoutWritten(ctx context.Context, records []connect.SinkRecord) ([]connect.SinkRecord, error) {
	s.progress.frozen = s.deferrals.waiting()
	skips := false
	for i := range records {
		m := records[i].Mark
		p := s.progress.partitions[m.TopicPartition()]
		if p == nil {
			continue
		}
		if i == 0 || m.TopicPartition() != records[i-1].Mark.TopicPartition() {
			p.follow(m.TopicID())
		}
		if p.reader == "" && p.topicID != "" {
			if err := s.readProgress(ctx, p, m); err != nil {
				return nil, s.failure(ctx, err)
			}
		}
		p.next, skips = max(p.next, m.Offset()+1), skips || len(p.stored) > 0
		if records[i].Time.After(p.latest) {
			p.latest = records[i].Time
		}
	}
	if !skips {
		return records, nil
	}
	return slices.DeleteFunc(slices.Clone(records), func(record connect.SinkRecord) bool {
		p := s.progress.partitions[record.Mark.TopicPartition()]
		if p == nil || len(p.stored) == 0 {
			return false
		}
		r, err := s.mapper.row(&record)
		target := digest(r.table)
		if err != nil || r.action == ignore {
			return false
		}
		if w, has := p.stored[target]; has && record.Mark.Offset() < w.next && record.Time.UnixMilli() <= w.maxTimestamp {
			s.t.Done(record.Mark)
			return true
		}
		delete(p.stored, target)
		return false
	}), nil
}

// readProgress takes the first record of a partition.
func (s *sink) readProgress(ctx context.Context, p *partitionProgress, m connect.Mark) error {
	if err := s.ensureConnected(ctx); err != nil {
		return err
	}
	if err := s.openProgress(ctx, false); err != nil {
		return err
	}
	reader := digest(s.t.Connector, m.TopicID(), fmt.Sprint(m.TopicPartition().Partition))
	condition := "reader = '" + reader + "'"
	switch t := s.progress.table; {
	case !s.progress.usable():
	case !p.resumes:
		if err := s.forgetProgress(ctx, condition); err != nil {
			return err
		}
	default:
		query := "SELECT target, next_offset, max_timestamp FROM " + t.name + " WHERE " + condition
		rows, err := s.db.selectAll(ctx, []*statement{{table: t, head: query}})
		if err != nil {
			return err
		}
		p.stored = map[string]written{}
		for _, r := range rows {
			next, _ := strconv.ParseInt(r[1], 10, 64) // a row that is no number skips nothing
			maxTimestamp, _ := strconv.ParseInt(r[2], 10, 64)
			if next > m.Offset() {
				p.stored[r[0]] = written{next, maxTimestamp}
			}
		}
	}
	p.reader = reader
	return nil
}

// openProgress looks up the table of the progress, and may create it. It returns only errors that a retry may fix.
func (s *sink) openProgress(ctx context.Context, create bool) error {
	p := &s.progress
	if p.refused || p.usable() || p.table != nil && !create {
		return nil
	}
	t, err := s.db.lookUp(ctx, progressTable)
	if err == nil && t.kind == "" && create {
		err = s.db.checkUnpublished(ctx)
	}
	if err == nil && t.kind == "" && create {
		sql := s.db.definition(t, progressColumns)
		var raced bool
		if raced, err = s.db.define(ctx, sql); err == nil {
			s.logChange(t, sql)
		}
		if err == nil || raced {
			t, err = s.db.lookUp(ctx, progressTable)
		}
	}
	if err == nil && t.kind != "" { // these change nothing, and need all permissions
		const none = " WHERE reader IS NULL"
		err = s.db.send(ctx, []*statement{{table: t, head: "INSERT INTO " + t.name + " SELECT * FROM " + t.name + none},
			{table: t, head: "UPDATE " + t.name + " SET next_offset = 0, max_timestamp = 0" + none}, {table: t, head: "DELETE FROM " + t.name + none}})
	}
	if err != nil && classify(err) == transient {
		return err
	}
	p.table, p.refused = t, err != nil && create
	if err != nil && !create {
		p.table = &target{}
	}
	if p.refused {
		const text = "the sink cannot store its progress, so a crash can stop it at a duplicate key in a table with a second unique key; " +
			"create the table " + progressTable + ", first in any subscribers of the database, and let the sink's user write it"
		// Verdict: exception: Without the privilege for its progress, the JDBC sink writes records again, as it does in other tables.
		s.t.Log.Warn(text, "err", err)
		s.t.Event(text, "error", err)
	}
	return nil
}

// progressOf returns the statements that store how far some others have written the tables that need progress.
func (s *sink) progressOf(ctx context.Context, all []*statement) (notes []*statement, _ error) {
	tuples := map[string]string{}
	var first firstRecordsError
	var needless *target // saves work for the further rows of such a table
	for _, st := range slices.Backward(all) {
		if st.table.noRollback || s.progress.frozen || st.table == needless {
			continue
		}
		p := s.progress.partitions[st.row.mark.TopicPartition()]
		if p == nil || p.reader == "" || tuples[p.reader+st.row.table] != "" {
			continue
		}
		if needed, err := s.needsProgress(ctx, st.table); err != nil {
			return nil, err
		} else if !needed {
			needless = st.table
			continue
		}
		tuples[p.reader+st.row.table] = fmt.Sprintf("('%s', '%s', %d, %d)", p.reader, digest(st.row.table), st.row.mark.Offset()+1,
			p.latest.UnixMilli())
		if !p.resumes {
			first = append(first, st.row.mark.TopicPartition())
		}
	}
	if len(tuples) == 0 {
		return nil, nil
	}
	if err := s.openProgress(ctx, true); err != nil || !s.progress.usable() {
		return nil, err
	}
	if first != nil && len(all) > 1 && !s.progress.together {
		return nil, first
	}
	t, quote := s.progress.table, s.db.quote
	tail, err := s.db.onConflict(t, []string{quote("reader"), quote("target")}, []string{quote("next_offset"), quote("max_timestamp")}, "")
	for _, key := range slices.Sorted(maps.Keys(tuples)) {
		notes = append(notes, &statement{table: t, head: "INSERT INTO " + t.name + " VALUES ", tuple: tuples[key], tail: tail})
	}
	return notes, err
}

// firstRecordsError makes write split a batch. It has the partitions that lack an offset of the task's own.
type firstRecordsError []connect.TopicPartition

func (firstRecordsError) Error() string {
	return "the first record of a partition needs a transaction of its own"
}

// split returns how many records to write first: those before the first record of such a partition, or else that record.
func (e firstRecordsError) split(marks []connect.Mark) int {
	return max(1, slices.IndexFunc(marks, func(m connect.Mark) bool { return slices.Contains(e, m.TopicPartition()) }))
}

// noteWritten takes the statements that a transaction has written together with their progress.
func (s *sink) noteWritten(all []*statement) {
	for _, st := range all {
		if p := s.progress.partitions[st.row.mark.TopicPartition()]; p != nil && !p.resumes {
			p.resumes, s.progress.commitDue = true, true
			s.t.RequestCommit()
		}
	}
}

// commitFirstOffset makes the progress count before a second record of a partition is written.
func (s *sink) commitFirstOffset(ctx context.Context) error {
	if !s.progress.commitDue || s.worker.CommitDone == nil {
		return nil
	}
	if err := s.worker.CommitDone(ctx); err != nil {
		return connect.Retry(fmt.Errorf("committing the first offset of a partition: %w", err))
	}
	s.progress.commitDue = false
	return nil
}

// failure returns the result of Put for an error that is no record's fault.
func (s *sink) failure(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case classify(err) == transient:
		return s.retryLater(ctx, err)
	}
	return s.reworded(err)
}
