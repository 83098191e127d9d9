package task

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

const (
	// stallShown is how long failures last before the status shows them.
	stallShown = 2 * time.Second
	// stallEnded is how long a success must last before the status stops showing a stall. It is longer than the pause between two calls of Poll,
	// so the status stays steady while one table or one partition fails and the others work.
	stallEnded = 3 * time.Second
	// stallRenewed is the time after which a failure to fetch or poll expires unless it recurs, because the next success may take long to show.
	stallRenewed = time.Minute
	// ackOverdue is how long Kafka may leave all written records unacknowledged.
	ackOverdue = 10 * time.Second
	// storeOverdue is how long an attempt to store offsets may take.
	storeOverdue = 30 * time.Second
	// hungCall is how long a call to a source may take before the status reports it. A query may sort a large table before its first row.
	hungCall = 2 * time.Minute
)

// Stall tracks a series of failures of one operation. As a hook of a Kafka client, it records the failures to connect and to authenticate.
type Stall struct {
	mu          sync.Mutex
	err         error
	first, last time.Time
	until       time.Time // when the stall expires; zero: it lasts until a success
}

// note takes the result of an attempt.
func (s *Stall) note(err error) { s.noteFor(err, 0) }

// noteFor is note for a failure that ends by itself after a time, unless that is 0.
func (s *Stall) noteFor(err error, lasts time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.err == nil {
		return
	}
	now := time.Now()
	s.expire(now)
	if err == nil {
		if end := now.Add(stallEnded); s.until.IsZero() || end.Before(s.until) {
			s.until = end
		}
		return
	}
	if s.err == nil {
		s.first = now
	}
	if s.err, s.last, s.until = err, now, (time.Time{}); lasts > 0 {
		s.until = now.Add(lasts)
	}
}

func (s *Stall) expire(now time.Time) {
	if !s.until.IsZero() && !now.Before(s.until) {
		s.err = nil
	}
}

// lasting returns the start and the last error of failures that have lasted long enough to be shown.
func (s *Stall) lasting(now time.Time) (time.Time, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.expire(now); !s.until.IsZero() {
		now = s.last
	}
	if now.Sub(s.first) < stallShown {
		return time.Time{}, nil
	}
	return s.first, s.err
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (s *Stall) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil && !kafkaerr.Abandoned(err) {
		s.note(fmt.Errorf("connecting to the broker %s: %w", net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port)), err))
	}
}

// OnBrokerRead implements kgo.HookBrokerRead. A broker answers the requests of a login also when it refuses the login.
func (s *Stall) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if k := kmsg.Key(key); err == nil && k != kmsg.ApiVersions && k != kmsg.SASLHandshake && k != kmsg.SASLAuthenticate {
		s.note(nil)
	}
}

// Health has the reasons why a task that has not failed moves no data. It lasts from a start of the task to its end.
type Health struct {
	// Producer is a hook of the task's producer, which other tasks may share.
	Producer atomic.Pointer[Stall]
	// Report is what the task has last said about itself.
	Report atomic.Pointer[connect.Report]
	// Loans has the task's reservations. It is set before the task starts; nil: they have no limit.
	Loans *Loans

	own      Stall // reported by the connector
	call     Stall // of a method of the task
	record   Stall // of a converter or a transform
	fetch    Stall
	consumer Stall
	backlog  Stall // see stall_detector.go

	overdue     atomic.Int64 // when offsets that are not stored count as a stall, in Unix milliseconds; 0: none wait
	sent, acked atomic.Int64 // records for Kafka
	putting     atomic.Int64 // when the Put under way began, in Unix milliseconds; 0: none is
	calling     atomic.Int64 // the same for a call to a source that has no reason to wait

	mu       sync.Mutex
	seen     int64     // acked, at the last check
	waiting  time.Time // since when acked has stayed below sent; zero: it is not below
	writeErr error     // the last notice of a topic since then
}

// StallCause is the reason why a task is stalled. Its error is nil if the task is not stalled.
type StallCause struct {
	Since time.Time
	Err   error
	// WaitsFor completes "the task waits for". Unlike the error of a connector, it has no keys, values or secrets.
	WaitsFor string
}

// Wait is an error that completes "the task waits for", and has no keys, values or secrets.
type Wait string

func (w Wait) Error() string { return "waiting for " + string(w) }

// StallCause returns since when and why the task retries. It is called about once a second.
func (h *Health) StallCause(now time.Time) (o StallCause) {
	consider := func(since time.Time, err error, waitsFor string) {
		if wait, named := errors.AsType[Wait](err); named {
			waitsFor = string(wait)
		} else if blocked, named := errors.AsType[txns.Blocked](err); named {
			waitsFor = blocked.WaitsFor()
		}
		if err != nil {
			o = StallCause{since, err, waitsFor}
		}
	}
	lasting := func(s *Stall, waitsFor string) {
		since, err := s.lasting(now)
		consider(since, err, waitsFor)
	}
	// A later cause is more specific.
	if overdue := h.overdue.Load(); overdue != 0 && now.UnixMilli() >= overdue {
		consider(time.UnixMilli(overdue), Wait("the brokers to store its offsets"), "")
	}
	if began := h.putting.Load(); began != 0 && now.Sub(time.UnixMilli(began)) >= hungPut {
		consider(time.UnixMilli(began), errors.New("the connector takes no more records"), "the connector to take more records")
	}
	if began := h.calling.Load(); began != 0 && now.Sub(time.UnixMilli(began)) >= hungCall {
		consider(time.UnixMilli(began), Wait("the connector to return from a call; look for a lock or a slow query in the other system"), "")
	}
	since, err := h.unacknowledged(now)
	consider(since, err, "the brokers to acknowledge its records")
	const toSend = "the brokers to send records"
	lasting(&h.fetch, toSend)
	lasting(&h.consumer, toSend)
	if since, err := h.backlog.lasting(now); o.Err == nil {
		consider(since, err, "")
	} else if wait, named := errors.AsType[Wait](err); named && o.WaitsFor == toSend { // the backlog knows the partition
		o.WaitsFor = string(wait)
	}
	lasting(&h.record, "a converter, a transform or memory")
	lasting(&h.call, "the other system")
	lasting(&h.own, "the other system")
	if since := h.Loans.waiting(); !since.IsZero() && now.Sub(since) >= stallShown {
		consider(since, waitsForMemory, "")
	}
	return o
}

// storing notes an attempt to store offsets. Unless stored follows, they are overdue after the next attempt.
func (h *Health) storing(interval time.Duration) {
	h.overdue.CompareAndSwap(0, time.Now().Add(interval+storeOverdue).UnixMilli())
}

// stored notes that no offsets wait to be stored.
func (h *Health) stored() { h.overdue.Store(0) }

func (h *Health) unacknowledged(now time.Time) (time.Time, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	acked := h.acked.Load()
	if acked != h.seen {
		h.seen, h.waiting, h.writeErr = acked, time.Time{}, nil
	}
	if acked >= h.sent.Load() {
		return time.Time{}, nil
	}
	if h.waiting.IsZero() {
		h.waiting = now
	}
	cause := h.writeErr
	if producer := h.Producer.Load(); producer != nil {
		_, refused := producer.lasting(now)
		cause = cmp.Or(refused, cause)
	}
	const text = "the brokers do not acknowledge records"
	switch waited := now.Sub(h.waiting); {
	case cause != nil && waited >= stallShown:
		return h.waiting, fmt.Errorf(text+": %w", cause)
	case waited >= ackOverdue:
		return h.waiting, errors.New(text)
	}
	return time.Time{}, nil
}

// topicFailed keeps the reason for which records may be waiting.
func (h *Health) topicFailed(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if acked := h.acked.Load(); acked != h.seen {
		h.seen, h.waiting = acked, time.Time{}
	}
	h.writeErr = err
}
