package finding

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// Interval is the time between two rounds. In a round, the board calls the Check of its sources.
	Interval = 5 * time.Second
	// Linger is how long a condition must be absent before its finding is removed.
	Linger = 15 * time.Second
	// EventRetention is how long an event stays on the board.
	EventRetention = time.Hour

	minInterval      = time.Second // between two rounds that requests for the findings trigger
	roundTimeout     = time.Second // how long such a request waits for the sources
	maxEventSubjects = 1000
)

// Board holds the findings of one process. It is safe for concurrent use. Add, Begin and Event do nothing on a nil board.
type Board struct {
	mu      sync.Mutex
	ctx     context.Context // of Run; nil while the board does not run
	sources []*source
	steps   map[int64]step
	lastID  int64 // of steps
	events  map[key]event
	running sync.WaitGroup // the calls of sources
}

type key struct {
	code    Code
	subject string
}

type step struct {
	key
	text string
}

type event struct {
	Finding
	last time.Time
}

func (e event) lasts(now time.Time) bool { return now.Sub(e.last) < e.Code.hastened(EventRetention) }

// NewBoard returns an empty board. Its sources are called while Run runs.
func NewBoard() *Board {
	b := &Board{steps: map[int64]step{}, events: map[key]event{}}
	b.Add(Source{Name: "slow steps", Check: b.checkSteps})
	return b
}

// Source is a part of a process that the board asks in each round.
type Source struct {
	Name string // completes "the check of …"
	// Every is the interval between calls, for a source that costs requests or I/O. Zero means in each round, including those that a request
	// triggers.
	Every time.Duration
	// Check reports all that the source sees now. If it fails or does not return, its findings stay, and CheckUnknown joins them.
	// It returns when the context ends. Two calls never overlap.
	Check func(context.Context, *Round) error
}

// Add adds a source. Remove takes it and its findings off the board.
func (b *Board) Add(s Source) (remove func()) {
	if b == nil {
		return func() {}
	}
	added := &source{Source: s, conditions: map[key]*condition{}}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sources = append(b.sources, added)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.sources = slices.DeleteFunc(b.sources, func(s *source) bool { return s == added })
	}
}

// Begin notes a step that should end within the delay of its code. It takes a lock, so it is for slow paths.
func (b *Board) Begin(code Code, subject, text string) (end func()) {
	if b == nil {
		return func() {}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastID++
	id := b.lastID
	b.steps[id] = step{key{code, subject}, text}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.steps, id)
	}
}

func (b *Board) checkSteps(_ context.Context, r *Round) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(b.steps)) { // the oldest step of a subject counts
		s := b.steps[id]
		r.Due(s.code, s.subject, id, s.text)
	}
	return nil
}

// Event notes something that has happened and is over. It is a finding at once, and for EventRetention after its last repetition.
func (b *Board) Event(code Code, subject, text string) {
	b.event(code, code.Kind().Severity, subject, text)
}

// ExpectedEvent is Event for something that has a harmless explanation. Its finding is a note, whatever the severity of its code.
func (b *Board) ExpectedEvent(code Code, subject, text string) { b.event(code, Note, subject, text) }

func (b *Board) event(code Code, severity Severity, subject, text string) {
	if b == nil {
		return
	}
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.events[key{code, subject}]; !known && len(b.events) >= maxEventSubjects {
		subject = ""
	}
	e := event{draft(code, subject, text), now}
	e.Since, e.Severity = now, severity
	if earlier, ok := b.events[key{code, subject}]; ok && earlier.lasts(now) {
		e.Since, e.Severity = earlier.Since, max(severity, earlier.Severity)
	}
	b.events[key{code, subject}] = e
}

// Run makes a round every Interval until the context ends, and then waits for the sources.
func (b *Board) Run(ctx context.Context) {
	b.mu.Lock()
	b.ctx = ctx
	b.mu.Unlock()
	ticker := time.NewTicker(Interval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		b.startRound()
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	b.mu.Lock()
	b.ctx = nil
	b.mu.Unlock()
	b.running.Wait()
}

// CheckNow makes a round, waits briefly for it, and returns the list.
func (b *Board) CheckNow(ctx context.Context) []Finding {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	for _, done := range b.startRound() {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	return b.List()
}

// startRound calls each source that is due, on a goroutine of its own, so that one that hangs does not hide the others.
func (b *Board) startRound() (calls []chan struct{}) {
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.events, func(_ key, e event) bool { return !e.lasts(now) })
	ctx := b.ctx
	if ctx == nil {
		return nil
	}
	for _, s := range b.sources {
		if !s.begin(now) {
			continue
		}
		done := make(chan struct{})
		calls = append(calls, done)
		b.running.Go(func() {
			defer close(done)
			round := &Round{}
			err := s.Check(ctx, round)
			b.mu.Lock()
			defer b.mu.Unlock()
			s.end(round, err, time.Now())
		})
	}
	return calls
}

// List returns the findings of the last rounds, sorted and shortened.
func (b *Board) List() []Finding { return Shorten(b.All()) }

// All returns the findings of the last rounds with every subject, in no order. They get their remedies from Shorten.
func (b *Board) All() []Finding {
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	var list []Finding
	for _, s := range b.sources {
		list = s.appendFindings(list, now)
	}
	for _, e := range b.events {
		if e.lasts(now) {
			list = append(list, e.Finding)
		}
	}
	return list
}
