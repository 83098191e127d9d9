package check

import (
	"slices"
	"time"
)

const (
	// reorderTimeout is how long a record that the consumer has passed may still arrive, and count as reordered instead of lost.
	reorderTimeout = 2 * time.Second
	// NoOffset stands for an offset that is not known.
	NoOffset = -1
)

// Config describes a run.
type Config struct {
	Run    uint64
	Logs   []string      // the names of the partitions. Methods identify a log by its index here
	Window int           // the maximum number of entries of a log
	MaxAge time.Duration // older records may have been deleted by retention
	Report func(Violation)
}

// Counts are numbers of records.
type Counts struct {
	Sent      int64 `json:"sent"`
	Verified  int64 `json:"verified"`  // read once, in order, at the acknowledged offset
	Bytes     int64 `json:"bytes"`     // of the verified values
	Aborted   int64 `json:"aborted"`   // in an aborted transaction, and not read
	Failed    int64 `json:"failed"`    // neither acknowledged nor read
	Unchecked int64 `json:"unchecked"` // their first or second read came too late
	Reread    int64 `json:"reread"`    // counts a record each time
}

// Ledger compares what producers have written with what a read_committed consumer reads.
type Ledger struct {
	Counts Counts
	config Config
	logs   []logState
}

type logState struct {
	window []entry
	base   int64 // the sequence of window[0]

	acknowledgedEnd int64     // the last acknowledged offset plus 1
	waitingSince    time.Time // for the next acknowledgement outside a transaction; zero if none is due

	unread   int64 // the highest sequence that was read, plus 1
	position int64 // the last offset that was read, plus 1
	lastRead time.Time

	blocks []block
	open   block // receives the records that are read now
}

// outcome is what the producer knows about a record.
type outcome uint8

const (
	pending   outcome = iota
	required          // a consumer must read it
	optional          // the write or the commit has failed, and may have taken effect
	forbidden         // a consumer must not read it
)

// delivery is what the consumer knows about a record.
type delivery uint8

const (
	awaited  delivery = iota
	skipped           // a later record was read
	received          // in order
	reported          // it was read, with a violation
)

type entry struct {
	sent        time.Time
	updated     time.Time // when it was acknowledged or skipped
	offset      int64     // as acknowledged
	readOffset  int64
	transaction *Transaction
	size        int32
	write       outcome
	delivery    delivery
}

func (e *entry) outcome() outcome {
	if e.transaction != nil {
		return e.transaction.outcome()
	}
	return e.write
}

func (s *logState) end() int64 { return s.base + int64(len(s.window)) }

// entry returns nil for a sequence outside the window.
func (s *logState) entry(sequence int64) *entry {
	if sequence < s.base || sequence >= s.end() {
		return nil
	}
	return &s.window[sequence-s.base]
}

// NewLedger returns the ledger of empty logs.
func NewLedger(c Config) *Ledger {
	return &Ledger{config: c, logs: make([]logState, len(c.Logs))}
}

// Send returns the key of a log's next record, or false if its window is full. transaction may be nil.
func (l *Ledger) Send(now time.Time, log, size int32, transaction *Transaction) (Key, bool) {
	s := &l.logs[log]
	if len(s.window) >= l.config.Window {
		return Key{}, false
	}
	if transaction == nil && s.waitingSince.IsZero() {
		s.waitingSince = now
	}
	key := Key{Run: l.config.Run, Log: log, Sequence: s.end(), Size: size}
	s.window = append(s.window, entry{sent: now, offset: NoOffset, transaction: transaction, size: size})
	l.Counts.Sent++
	return key, true
}

// Acknowledge records a successful write, and returns its latency. Each key of Send gets one call of Acknowledge or Fail. The calls of
// Acknowledge come in the order of the log. Brokers may acknowledge a retry without an offset.
func (l *Ledger) Acknowledge(now time.Time, key Key, offset int64) time.Duration {
	s := &l.logs[key.Log]
	e := s.entry(key.Sequence)
	e.write, e.updated = required, now
	s.waitingSince = time.Time{}
	if e.transaction == nil && key.Sequence+1 < s.end() {
		s.waitingSince = now
	}
	if offset >= 0 {
		if offset < s.acknowledgedEnd {
			l.violate(now, Lost, key.Log, "a new record got offset %d after offset %d was acknowledged", offset, s.acknowledgedEnd-1)
		}
		e.offset, s.acknowledgedEnd = offset, offset+1
	}
	return now.Sub(e.sent)
}

// Fail records a write that has ended with an error.
func (l *Ledger) Fail(key Key) { l.logs[key.Log].entry(key.Sequence).write = optional }

// Record is what a consumer has received.
type Record struct {
	Log        int32
	Offset     int64
	Key, Value []byte
}

// identify returns the sequence of an intact record, and reports any other.
func (l *Ledger) identify(now time.Time, r Record) (sequence int64, intact bool) {
	key, ok := ParseKey(r.Key)
	switch {
	case !ok || !key.matches(r.Value):
		l.violate(now, Corrupt, r.Log, "offset %d has bytes that the test did not write", r.Offset)
	case key.Run != l.config.Run || int(key.Log) >= len(l.logs) || key.Sequence >= l.logs[key.Log].end():
		l.violate(now, Misplaced, r.Log, "offset %d has a record of another test", r.Offset)
	case key.Log != r.Log:
		l.violate(now, Misplaced, r.Log, "offset %d has record %d of %s", r.Offset, key.Sequence, l.config.Logs[key.Log])
	default:
		return key.Sequence, true
	}
	return 0, false
}

// Read checks a record. If it is a new one, it returns the time since it was sent.
func (l *Ledger) Read(now time.Time, r Record) (latency time.Duration, isNew bool) {
	sequence, intact := l.identify(now, r)
	s := &l.logs[r.Log]
	if !intact || r.Offset < s.position && sequence < s.unread { // a consumer may reset its position, and read an offset again
		return 0, false
	}
	if r.Offset < s.position {
		l.violate(now, Lost, r.Log, "offset %d has a new record after offset %d was read", r.Offset, s.position-1)
		s.blocks, s.open = nil, block{from: r.Offset}
	}
	s.position, s.lastRead = r.Offset+1, now
	e := s.entry(sequence)
	var sent time.Time // if it is unknown, the block counts as expired
	if e != nil {
		sent = e.sent
	}
	s.open.add(r.Offset, sequence, sent)

	switch {
	case sequence >= s.unread:
		s.skipTo(now, sequence)
	case e != nil && e.delivery == skipped:
		e.delivery = reported
		l.violate(now, Reordered, r.Log, "offset %d has record %d, after record %d", r.Offset, sequence, s.unread-1)
		return 0, false
	default:
		l.violate(now, Duplicated, r.Log, "offset %d has record %d again", r.Offset, sequence)
		return 0, false
	}

	switch {
	case e == nil:
		l.Counts.Unchecked++
	case e.transaction != nil && !e.transaction.mayBeVisible():
		e.delivery = reported
		l.violate(now, Uncommitted, r.Log, "offset %d was read, although its transaction was not committed", r.Offset)
	default:
		e.delivery, e.readOffset = received, r.Offset
		return now.Sub(e.sent), true
	}
	return 0, false
}

// skipTo notes that the consumer has read a sequence, and none of the unread ones before it.
func (s *logState) skipTo(now time.Time, sequence int64) {
	for n := max(s.unread, s.base); n < sequence; n++ {
		e := s.entry(n)
		e.delivery, e.updated = skipped, now
	}
	s.unread = sequence + 1
}

// Sweep validates the records about which everything is known, and removes them from the windows. It returns how many remain.
func (l *Ledger) Sweep(now time.Time) (outstanding int) {
	for log := range l.logs {
		s := &l.logs[log]
		done := 0
		for done < len(s.window) && l.decided(now, &s.window[done], len(s.window)-done) {
			l.validate(now, int32(log), s.base+int64(done))
			done++
		}
		s.window = slices.Delete(s.window, 0, done)
		s.base += int64(done)
		outstanding += len(s.window)
	}
	return outstanding
}

// decided reports whether the first of a window's entries can be validated.
func (l *Ledger) decided(now time.Time, e *entry, entries int) bool {
	switch outcome := e.outcome(); {
	case outcome == pending || e.write == pending:
		return false
	case e.delivery == awaited && outcome == required:
		return l.expired(now, e.sent) && now.Sub(e.updated) >= reorderTimeout
	case e.delivery == awaited:
		// Only a later record shows that this one is absent, so failed writes must leave space for one.
		return entries > l.config.Window/2
	case e.delivery == skipped && outcome == required:
		return now.Sub(e.updated) >= reorderTimeout
	}
	return true
}

func (l *Ledger) validate(now time.Time, log int32, sequence int64) {
	e := l.logs[log].entry(sequence)
	outcome, expired := e.outcome(), l.expired(now, e.sent)
	if e.transaction != nil && outcome == optional && !expired && e.transaction.contradicts(e.delivery) {
		l.violate(now, Partial, log, "only a part of the transaction with offset %d was read", e.offset)
	}
	switch {
	case e.delivery == reported:
	case e.delivery == received && e.offset != NoOffset && e.offset != e.readOffset:
		l.violate(now, Reordered, log, "record %d was acknowledged at offset %d, and read at %d", sequence, e.offset, e.readOffset)
	case e.delivery == received:
		l.Counts.Verified++
		l.Counts.Bytes += int64(e.size)
	case outcome == forbidden:
		l.Counts.Aborted++
	case outcome == optional:
		l.Counts.Failed++
	case expired:
		l.Counts.Unchecked++
	default:
		l.violate(now, Lost, log, "record %d was acknowledged at offset %d, and is missing", sequence, e.offset)
	}
}

// expired compares wall-clock times, as retention does. The monotonic clock stops while a machine is suspended.
func (l *Ledger) expired(now, sent time.Time) bool { return now.Round(0).Sub(sent) > l.config.MaxAge }

// Waiting returns since when a log has been waiting for an acknowledgement outside a transaction, and for the consumer to read a
// committed record. A time is zero if nothing is due.
func (l *Ledger) Waiting(log int32) (producer, consumer time.Time) {
	s := &l.logs[log]
	for n := max(s.unread, s.base); n < s.end(); n++ {
		e := s.entry(n)
		if e.outcome() != required {
			continue
		}
		consumer = e.updated
		if e.transaction != nil {
			consumer = e.transaction.changed
		}
		if s.lastRead.After(consumer) {
			consumer = s.lastRead
		}
		break
	}
	return s.waitingSince, consumer
}

// Positions returns the offset that follows the last record read, for each log.
func (l *Ledger) Positions() []int64 {
	positions := make([]int64, len(l.logs))
	for log := range l.logs {
		positions[log] = l.logs[log].position
	}
	return positions
}
