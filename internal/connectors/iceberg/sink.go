package iceberg

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// sink is a task.
type sink struct {
	t        *connect.SinkContext
	config   connect.Config
	catalog  catalog.Catalog
	declared []schema.Field
	watch    *unavailable.Watch

	mu sync.Mutex // serializes the worker's calls and the commits at intervals
	// lookahead routes the records of a sample, while router has the tables of the current one.
	router, lookahead *router
	parts             map[connect.TopicPartition]*part
	targets           map[string]*target
	files             *files
	positioned        bool // the partitions are where the tables' offsets say
	commits           int64
	commitFailed      bool // the status shows that until a commit succeeds
	uncommitted       int  // records since the last commit
	due               time.Time
	noted             map[noted]bool
	topic             string    // of the current record
	chosen            []*target // the same
}

// maxUncommitted is the number of records after which a task commits early. The worker keeps 8 bytes for each.
const maxUncommitted = 2 << 20

func open(ctx context.Context, c connect.Config, t *connect.SinkContext, directories confine.Directories) (_ connect.SinkTask, err error) {
	s := &sink{
		t: t, config: c, watch: unavailable.NewWatch(c, t), files: newFiles(ctx, t.NewReservation()),
		parts: map[connect.TopicPartition]*part{}, targets: map[string]*target{}, noted: map[noted]bool{},
	}
	if s.declared, err = rows.ParseColumns(Columns.Get(c)); err != nil {
		return nil, err
	}
	if s.router, err = newRouter(c); err != nil {
		return nil, err
	}
	s.lookahead = new(*s.router)
	if s.catalog, err = catalog.Open(c.Under(CatalogPrefix), directories); err != nil {
		return nil, err
	}
	t.Go("commit to the tables", s.commitAtIntervals)
	if t.Task == 0 && (maintain.Get(c) || !maintain.IsSet(c)) {
		t.Go("maintain the tables", func(ctx context.Context) error { return maintainTables(ctx, c, t, directories) })
	}
	return s, nil
}

// Put adds records to the files. After an error the same records come again, or those from where the task has rewound.
func (s *sink) Put(ctx context.Context, records []connect.SinkRecord) error {
	s.watch.Check(records)
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.files.memory.Release()
	if err := s.followTopics(ctx, records); err != nil {
		return classify(err)
	}
	if err := s.position(ctx); err != nil {
		return classify(err)
	}
	for _, p := range s.parts {
		p.beginPut(s.t)
	}
	var p *part
	for i := range records {
		m := records[i].Mark
		if p == nil || p.tp != m.TopicPartition() {
			p = s.parts[m.TopicPartition()]
		}
		if !p.admits(s.t, m.Offset()) {
			continue
		}
		if err := s.take(ctx, p, records[i:]); err != nil {
			return classify(err)
		}
		if s.files.full() || s.uncommitted >= maxUncommitted {
			if err := s.commit(ctx, false); err != nil {
				return classify(err)
			}
		}
	}
	for _, p := range s.parts {
		if !p.last.IsZero() {
			s.t.Hold(p.last)
		}
	}
	return nil
}

// badRecord is the error of one record. With connect.Poison, the worker would reject it again after Reject has failed the task.
type badRecord struct{ error }

// take adds the first of the records to all of its tables that lack it, or rejects it.
func (s *sink) take(ctx context.Context, p *part, records []connect.SinkRecord) error {
	r := &records[0]
	err := s.choose(ctx, records)
	if bad, is := errors.AsType[badRecord](err); is {
		if err := s.t.Reject(r.Mark, bad.error); err != nil {
			return err
		}
		s.chosen = s.chosen[:0]
	} else if err != nil {
		return err
	}
	p.took(r.Mark)
	s.uncommitted++
	for _, t := range s.chosen {
		if err := s.files.add(ctx, t.shape, t.tuple, t.entry); err != nil {
			s.startOver(ctx)
			return t.failure(err)
		}
		if cap(t.entry) > keptEntry {
			t.entry = nil
		}
	}
	return nil
}

// choose sets chosen to the tables that need the first of the records, each with its row.
func (s *sink) choose(ctx context.Context, records []connect.SinkRecord) error {
	r := &records[0]
	s.topic, s.chosen = r.Mark.TopicPartition().Topic, s.chosen[:0]
	names, err := s.router.route(r.Value.Value)
	if err != nil {
		return badRecord{err}
	}
	if len(names) == 0 {
		// Verdict: setting iceberg.tables.route-field: The user has chosen which records each table gets.
		s.t.Ignored(1, "because no table has their route")
	}
	for _, name := range names {
		t, err := s.targetOf(ctx, name)
		if err != nil {
			return err
		}
		if r.Mark.Offset() < t.next(r.Mark.TopicPartition()) {
			continue
		}
		switch err := s.convert(ctx, t, records); {
		case err == nil:
			s.chosen = append(s.chosen, t)
		case errors.Is(err, errNoRow):
			// Verdict: exception: A table that only grows has no row for a deletion, unless the user has given it the columns for one.
			s.t.Ignored(1, "because they are tombstones")
			s.note(t, "tombstones", "has tombstones, which get a row only if iceberg.tables.kafka-columns is true")
		case errors.Is(err, errMoved):
			s.startOver(ctx)
			return err
		default:
			return err
		}
	}
	return nil
}

// classify marks the errors that may pass as retriable.
func classify(err error) error {
	if errors.Is(err, errMoved) || catalog.Temporary(err) {
		return connect.Retry(err)
	}
	return err
}

// Assigned does not fail for an unavailable catalog, which would hold up the rebalance. Put and the next interval try again.
func (s *sink) Assigned(ctx context.Context, partitions []connect.TopicPartition) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.commitForRebalance(ctx)
	s.positioned = false
	for _, tp := range partitions {
		s.parts[tp] = newPart(tp)
	}
	if err := classify(s.position(ctx)); !errors.Is(err, connect.ErrRetriable) {
		return err
	}
	return nil
}

// Revoked commits, because a file has the rows of all partitions. Lost partitions may have lost the end of their logs, whose offsets
// the table must not get.
func (s *sink) Revoked(ctx context.Context, partitions []connect.TopicPartition, lost bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if lost {
		s.startOver(ctx)
	}
	s.commitForRebalance(ctx)
	for _, tp := range partitions {
		delete(s.parts, tp)
	}
	return nil
}

func (s *sink) commitForRebalance(ctx context.Context) {
	if err := s.commit(ctx, true); err != nil {
		s.t.Event("the commit for a rebalance has failed, so its records are read again", "error", err)
	}
}

func (s *sink) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	s.startOver(ctx)
	clear(s.parts)
	s.catalog.Close()
	return nil
}
