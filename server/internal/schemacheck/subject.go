package schemacheck

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/schema/validate"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// subject follows the versions of a contract's subject. One goroutine loads them: every refreshEvery, and when a record names a schema that
// they lack. So a slow schema delays no other subject, and no record whose schema is known.
type subject struct {
	name    string
	topics  []string // Validator.mu guards it
	stop    context.CancelFunc
	stopped <-chan struct{}
	wake    chan struct{}

	versions atomic.Pointer[versions] // never nil. A load that finds no change keeps the pointer

	mu    sync.Mutex
	next  *load // has not begun
	last  *load // has ended; nil before the first
	begun *load // has begun last, and may have ended; nil before the first
	// loads counts those that have begun, and loaded is the count at the beginning of the last successful one.
	loads, loaded int
	// unknown has the value of loads at which a reporting contract first met each id that the versions lack. Without it: 1. a producer
	// registers a schema and uses it at once, 2. the broker does not wait for the registry, 3. valid records count as violations.
	unknown map[validate.ID]int
}

// load is one attempt to bring the versions up to date.
type load struct {
	began time.Time
	done  chan struct{}
	err   error // is set before done is closed
}

const (
	// loadSpacing is the least time between two loads for which batches wait, and reportSpacing between two that the reporting mode causes.
	loadSpacing, reportSpacing = 100 * time.Millisecond, time.Second
	// reloadEvery is the time between two loads that compare all versions; see loader.load.
	reloadEvery = 10 * time.Minute
	// maxUnknown bounds subject.unknown.
	maxUnknown = 1024
)

var errSlowRegistry = errors.New("the registry has not answered in time")

// followSubject starts the goroutine of a subject.
func (v *Validator) followSubject(name string) *subject {
	ctx, stop := context.WithCancel(v.tasks.ctx)
	s := &subject{name: name, stop: stop, stopped: ctx.Done(), wake: make(chan struct{}, 1), next: &load{done: make(chan struct{})}}
	s.versions.Store(new(versions))
	if v.registry.configured() {
		v.tasks.start(func() {
			s.run(ctx, &loader{subject: name, registry: v.registry, memory: v.memory}, func() bool { return v.hosts(s) })
		})
	}
	return s
}

func (s *subject) run(ctx context.Context, l *loader, hosted func() bool) {
	defer l.close()
	backoff := retry.Between(time.Second, refreshEvery)
	for wanted := hosted(); ; {
		pause := refreshEvery
		if wanted && s.loadWith(ctx, l) != nil {
			pause = backoff.Next()
		} else {
			backoff.Reset()
		}
		if retry.Sleep(ctx, loadSpacing) != nil {
			return
		}
		select {
		case <-s.wake:
			wanted = true
		case <-time.After(pause - loadSpacing):
			wanted = hosted()
		case <-ctx.Done():
			return
		}
	}
}

func (s *subject) loadWith(ctx context.Context, l *loader) error {
	s.mu.Lock()
	current := s.next
	s.next, s.begun, current.began = &load{done: make(chan struct{})}, current, time.Now()
	s.loads++
	select {
	case <-s.wake: // this load serves those who have asked so far
	default:
	}
	s.mu.Unlock()

	found, err := l.load(ctx, s.versions.Load())

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.versions.Store(found)
		s.loaded = s.loads
	}
	s.last, current.err = current, err
	close(current.done)
	return err
}

// request asks for a load, and returns it. The caller holds mu.
func (s *subject) request() *load {
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return s.next
}

// beganAfter reports whether a load has begun after a time. The caller holds mu.
func (s *subject) beganAfter(t time.Time) bool { return s.begun != nil && s.begun.began.After(t) }

// refresh waits for a load that has begun after a request was received. So its versions include each that was registered before the request
// was sent. The batches of a request share that load and the timeout, so the wait does not grow with the number of partitions.
func (s *subject) refresh(received time.Time) error {
	s.mu.Lock()
	next, timeout := s.begun, registryTimeout
	if !s.beganAfter(received) {
		next = s.request()
	} else if next == s.last {
		s.mu.Unlock()
		return next.err
	}
	if s.last != nil && s.last.err != nil { // the connection's other batches wait too
		timeout = shortWait
	}
	s.mu.Unlock()
	select {
	case <-next.done:
		return next.err
	case <-time.After(timeout - time.Since(received)):
		return errSlowRegistry
	case <-s.stopped: // the contract has changed, so the client sends the batch again
		return context.Canceled
	}
}

// refreshSoon asks for a load, unless one has just begun. It does not wait.
func (s *subject) refreshSoon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.beganAfter(time.Now().Add(-reportSpacing)) {
		s.request()
	}
}

// confirmedAbsent reports whether the registry has been asked since an id that the versions lack was first met, and lacked it too.
func (s *subject) confirmedAbsent(id validate.ID, in *versions) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	met, before := s.unknown[id]
	if before {
		return s.loaded > met && s.versions.Load() == in
	}
	if s.unknown == nil || len(s.unknown) == maxUnknown {
		s.unknown = make(map[validate.ID]int)
	}
	s.unknown[id] = s.loads
	if !s.beganAfter(time.Now().Add(-reportSpacing)) || len(s.unknown) < maxUnknown/64 { // a flood of ids must not become one of requests
		s.request()
	}
	return false
}

// problem returns why some records of the subject cannot be validated, or nil.
func (s *subject) problem() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != nil && s.last.err != nil {
		return s.last.err
	}
	for _, v := range s.versions.Load().all {
		if v.problem != nil {
			return v.problem
		}
	}
	return nil
}
