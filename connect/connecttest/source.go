package connecttest

import (
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// Source runs one task of a source.
type Source struct {
	t      testing.TB
	class  connect.Source
	config connect.Config
	// Memory limits and counts what the task reserves.
	Memory Memory
	// Facts holds what the task stores with [connect.Facts].
	Facts *Facts

	*incarnation
	task connect.SourceTask

	storedMu  sync.Mutex                    // tasks ask for partitions from any goroutine
	parts     map[string]*connect.Partition // of this incarnation
	stored    map[string]connect.Fields     // survives crashes
	waits     []connect.SourceRecord        // polled, but not handed out by Poll
	polled    []connect.SourceRecord        // handed out since the last commit
	forgotten []*connect.Partition          // since the last commit

	commits, aborts int
}

// NewSource checks the configuration and makes a source. Its task is opened by the first Poll.
func NewSource(t testing.TB, class connect.Source, props map[string]string) *Source {
	t.Helper()
	s := &Source{t: t, class: class, Facts: &Facts{},
		stored: map[string]connect.Fields{}, config: task(t, class.Config, class.Validate, class.Plan, props)}
	t.Cleanup(s.Crash)
	return s
}

// Poll returns the next n records, and fails the test if they don't come.
func (s *Source) Poll(n int) []connect.SourceRecord {
	s.t.Helper()
	got, err := s.poll(n, Patience)
	if err != nil {
		s.t.Fatalf("connecttest: Poll: %v", err)
	}
	if len(got) < n {
		s.t.Fatalf("connecttest: %d records came, not %d, in %v", len(got), n, Patience)
	}
	return got
}

// Quiet polls until the task has no more records for now, and returns the records that it got.
func (s *Source) Quiet() []connect.SourceRecord {
	s.t.Helper()
	got, err := s.poll(-1, Patience)
	if err != nil {
		s.t.Fatalf("connecttest: Poll: %v", err)
	}
	return got
}

// Err polls until the task fails, and returns its error.
func (s *Source) Err() error {
	s.t.Helper()
	for deadline := time.Now().Add(Patience); time.Now().Before(deadline); {
		if _, err := s.poll(-1, Patience); err != nil {
			return err
		}
	}
	s.t.Fatalf("connecttest: the task did not fail in %v", Patience)
	return nil
}

// poll polls for n records, or until the source has no more for now.
func (s *Source) poll(n int, timeout time.Duration) ([]connect.SourceRecord, error) {
	s.t.Helper()
	if err := s.open(); err != nil {
		return nil, err
	}
	deadline := time.Now().Add(timeout)
	for n < 0 || len(s.waits) < n {
		if err := s.err(); err != nil {
			return nil, err
		}
		var got []connect.SourceRecord
		err := call(func() (err error) {
			got, err = s.task.Poll(s.ctx)
			return err
		})
		s.waits = append(s.waits, got...)
		switch {
		case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, connect.ErrRetriable):
			return nil, err
		case n < 0 && len(got) == 0 && !errors.Is(err, connect.ErrRetriable):
			n = len(s.waits)
		case time.Now().After(deadline):
			n = len(s.waits)
		case err != nil:
			time.Sleep(time.Millisecond)
		}
	}
	got := s.waits[:n:n]
	s.waits = s.waits[n:]
	s.polled = append(s.polled, got...)
	return got, nil
}

func (s *Source) open() error {
	if s.task != nil {
		return nil
	}
	s.incarnation = newIncarnation(s.t, &s.Memory, s.Facts)
	s.parts = map[string]*connect.Partition{}
	c := connect.NewSourceContext(logger(s.t), s.config.Name(), 0, sourceHost{s.incarnation, s})
	return again(s.t, "Open", func() (err error) {
		s.task, err = s.class.Open(s.ctx, s.config, c)
		return err
	})
}

// Commit stores the positions of all records that Poll returned, and tells the task, as a worker does when they are in Kafka.
func (s *Source) Commit() {
	s.t.Helper()
	done := make([]connect.Delivery, len(s.polled))
	at := map[*connect.Partition]connect.Fields{}
	for i := range s.polled {
		r := &s.polled[i]
		done[i] = connect.Delivery{Record: r, Mark: connect.NewMark(&connect.TopicPartition{Topic: r.Topic}, int64(i))}
		if r.From != nil && r.At != nil {
			at[r.From] = r.At
		}
	}
	s.polled = nil
	if len(s.waits) == 0 { // a position is removed after the records that were polled before
		s.storedMu.Lock()
		for _, p := range s.forgotten {
			at[p] = nil
		}
		s.forgotten = nil
		s.storedMu.Unlock()
	}
	if d, ok := s.task.(connect.Deliverer); ok && len(done) > 0 {
		if err := again(s.t, "Delivered", func() error { return d.Delivered(s.ctx, done) }); err != nil {
			s.t.Fatalf("connecttest: Delivered: %v", err)
		}
	}
	for p, position := range at { // through JSON, as in Kafka: what does not survive that must show here
		stored, err := connect.ParseFields(position.JSON())
		if err != nil {
			s.t.Fatalf("connecttest: the position %v: %v", position, err)
		}
		s.storedMu.Lock()
		if key := string(p.Fields().JSON()); stored == nil {
			delete(s.stored, key)
			delete(s.parts, key)
		} else {
			s.stored[key] = stored
		}
		s.storedMu.Unlock()
	}
	if c, ok := s.task.(connect.Committer); ok && len(at) > 0 {
		if err := again(s.t, "Committed", func() error { return c.Committed(s.ctx, at) }); err != nil {
			s.t.Fatalf("connecttest: Committed: %v", err)
		}
	}
}

// Stored returns the stored position of a part of the source.
func (s *Source) Stored(partition connect.Fields) connect.Fields {
	return s.stored[string(partition.JSON())]
}

// Positions returns all stored positions, ordered by their partitions.
func (s *Source) Positions() (all []connect.Fields) {
	s.storedMu.Lock()
	defer s.storedMu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(s.stored)) {
		all = append(all, s.stored[key])
	}
	return all
}

// Crash ends the task without a commit. The next Poll opens it at the stored positions.
func (s *Source) Crash() {
	if s.incarnation != nil {
		s.end(s.task)
	}
	s.incarnation, s.task, s.waits, s.polled, s.forgotten = nil, nil, nil, nil, nil
}

// SurvivesCrashes polls until the values of want have come, while the task crashes and commits at points that the seed chooses. A
// record may come again after a crash; none may be missing or out of order. All records must come from one partition.
func (s *Source) SurvivesCrashes(seed uint64, want []string) {
	s.t.Helper()
	random := rand.New(rand.NewPCG(seed, 0))
	committed, covered, next := 0, 0, 0
	for deadline := time.Now().Add(Patience); committed < len(want); {
		got, err := s.poll(min(1+random.IntN(1+len(want)/4), len(want)-next), Patience)
		if err != nil || time.Now().After(deadline) {
			s.t.Fatalf("connecttest: seed %d, after %d of %d records: %v", seed, committed, len(want), err)
		}
		for _, r := range got {
			if text := r.Value.Text(); text != want[next] {
				s.t.Fatalf("connecttest: seed %d: record %d is %q, want %q", seed, next, text, want[next])
			}
			next++
			if r.At != nil { // one without a position is covered by the next that has one
				covered = next
			}
		}
		if next == len(want) || random.IntN(2) == 0 {
			s.Commit()
			committed = covered
		}
		if random.IntN(3) == 0 {
			s.Crash()
			covered, next = committed, committed
		}
	}
}

// Transactions returns how often the task has asked for the end of a transaction, by Commit and by Abort of its context.
func (s *Source) Transactions() (committed, aborted int) {
	s.storedMu.Lock()
	defer s.storedMu.Unlock()
	return s.commits, s.aborts
}

// sourceHost is what the task sees of its worker.
type sourceHost struct {
	*incarnation
	s *Source
}

func (h sourceHost) Partition(f connect.Fields) *connect.Partition {
	h.s.storedMu.Lock()
	defer h.s.storedMu.Unlock()
	key := string(f.JSON())
	if h.s.parts[key] == nil {
		h.s.parts[key] = connect.NewPartition(maps.Clone(f), h.s.stored[key])
	}
	return h.s.parts[key]
}

func (h sourceHost) Partitions() (all []*connect.Partition) {
	h.s.storedMu.Lock()
	keys := slices.Sorted(maps.Keys(h.s.stored))
	h.s.storedMu.Unlock()
	for _, key := range keys {
		f, _ := connect.ParseFields([]byte(key)) // Fields.JSON wrote it
		all = append(all, h.Partition(f))
	}
	return all
}

func (h sourceHost) Forget(p *connect.Partition) {
	h.s.storedMu.Lock()
	defer h.s.storedMu.Unlock()
	h.s.forgotten = append(h.s.forgotten, p)
}

func (h sourceHost) Commit() {
	h.s.storedMu.Lock()
	defer h.s.storedMu.Unlock()
	h.s.commits++
}

func (h sourceHost) Abort() {
	h.s.storedMu.Lock()
	defer h.s.storedMu.Unlock()
	h.s.aborts++
}
