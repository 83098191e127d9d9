package sharepartition

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// twin is a model of a State with one entry for each record. It decides nothing: it copies the decisions of the State, and returns an error if
// one is invalid. It stores the writes like the share coordinator.
type twin struct {
	records     []twinRecord
	start, next int64
	// request is the write under way, stored the state of each offset in the coordinator.
	request     wire.WriteShareGroupStateRequestPartitions
	stored      map[int64]storedRecord
	storedStart int64
	// led is the time of the last change of the leader.
	led time.Duration
}

type storedRecord struct {
	status status
	count  int16
}

type twinRecord struct {
	status, next status
	pending      bool // an acknowledgement is not written yet
	due          bool // the next write contains it, not the one under way
	count        int16
	member       string
	until        time.Duration // the end of the lock; of an available record, the end of its delay
	// final is set when a terminal acknowledgement was answered, unsure when the write of one failed, so that it may be stored or not.
	final, unsure bool
}

// dueAfter returns the due time of a record with so many failed deliveries, the last of them at a time.
func dueAfter(settings *Settings, count int16, failed time.Duration) time.Duration {
	if settings.Backoff == 0 || count == 0 {
		return 0
	}
	return failed + min(settings.Backoff<<(count-1), max(settings.Backoff, settings.BackoffMax))
}

// counted returns how many records count against the limit on locks.
func (w *twin) counted(settings *Settings) (n int) {
	for _, r := range w.records[w.start:w.next] {
		if settings.Backoff == 0 || !r.status.terminal() {
			n++
		}
	}
	return n
}

// setBackoff draws a retry delay, or none.
func (w *twin) setBackoff(s *State, settings *Settings, dice *rand.Rand) {
	settings.Backoff, settings.BackoffMax = time.Duration(dice.IntN(4))*5*time.Second, time.Duration(dice.IntN(40))*time.Second
	if settings.Backoff > 0 {
		return
	}
	s.Free()
	for i := range w.records {
		if r := &w.records[i]; r.status == available {
			r.until = 0
		}
	}
}

func (w *twin) advance() {
	for w.start < w.next && w.records[w.start].status.terminal() {
		w.start++
	}
}

// TestTwin fetches, acknowledges, fails and restores at random, and compares a State with its twin.
func TestTwin(t *testing.T) {
	testrun.Sequential(t)
	seeds := testrun.Size[uint64](50, 300)
	did := map[string]int{}
	for seed := range seeds {
		if err := play(seed, did); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	for _, what := range []string{"fetch", "redelivery", "acknowledgement", "error", "expired", "failed write", "restore", "last delivery",
		"fetch while records wait", "due", "beyond Kafka's limit", "kept"} {
		if did[what] < 100 && testrun.Whole() {
			t.Errorf("%q happened %d times", what, did[what])
		}
	}
}

const twinRecords = 400

func play(seed uint64, did map[string]int) error {
	dice := rand.New(rand.NewPCG(seed, 1))
	var log []Batch
	for at := int64(0); at < twinRecords; {
		b := Batch{First: at, Last: min(at+dice.Int64N(12), twinRecords-1), Aborted: dice.IntN(12) == 0}
		if dice.IntN(15) > 0 { // otherwise compaction removed it
			log = append(log, b)
		}
		at = b.Last + 1
	}
	settings := Settings{LockDuration: 30 * time.Second, DeliveryLimit: int16(2 + dice.IntN(5)), RecordLocks: 20 + dice.IntN(100), Renew: true}
	begin := dice.Int64N(20)
	s, w := New(begin), &twin{records: make([]twinRecord, twinRecords), start: begin, next: begin, stored: map[int64]storedRecord{}, storedStart: begin}
	now, writing := time.Duration(0), false
	members := []string{"a", "b", "c"}
	for step := range 400 {
		if seed%2 == 1 && step%100 == 0 {
			w.setBackoff(s, &settings, dice)
		}
		member := members[dice.IntN(len(members))]
		var err error
		switch roll := dice.IntN(20); {
		case roll < 7:
			err = w.fetch(s, log, &Limits{Member: member, Records: 1 + dice.IntN(30), Exact: dice.IntN(3) == 0, BatchSize: 1 + dice.IntN(15)}, &settings, now, dice, did)
		case roll < 12:
			err = w.acknowledge(s, member, &settings, now, dice, did)
		case roll < 14:
			now += time.Duration(dice.IntN(20)) * time.Second
			w.expire(s, &settings, now, did)
		case roll == 14:
			s.Release(member, &settings)
			for i := w.start; i < w.next; i++ {
				if r := &w.records[i]; r.status == acquired && !r.pending && r.member == member {
					r.pending, r.next, r.due = true, settings.statusAfter(ackRelease, &run{count: r.count}), true
				}
			}
		case roll == 15 && writing:
			w.written(s, dice.IntN(3) > 0, dice.IntN(2) == 0, &settings, now, did)
			writing = false
		case roll < 19 && !writing:
			writing = w.write(s)
		case roll == 19 && dice.IntN(4) == 0:
			var kept waiting
			if dice.IntN(2) == 0 {
				kept = s.Waiting() // the same leader reads the state again
			} else {
				w.led = now
			}
			if s, err = w.restore(kept, &settings, now, did); err == nil {
				writing = false
			}
		}
		if err == nil {
			err = w.compare(s)
		}
		if err != nil {
			return fmt.Errorf("step %d: %w\n%s", step, err, s)
		}
	}
	return nil
}

func (w *twin) fetch(s *State, log []Batch, limits *Limits, settings *Settings, now time.Duration, dice *rand.Rand, did map[string]int) error {
	from, last, ok := s.NextFetch(limits.Records, settings)
	first := w.next
	for i := w.start; i < w.next && first == w.next; i++ {
		if r := &w.records[i]; r.status == available && r.until == 0 {
			first = i
		} else if r.status == available {
			did["fetch while records wait"]++
		}
	}
	room := w.counted(settings) < settings.RecordLocks
	if room && w.next-w.start >= int64(settings.RecordLocks) {
		did["beyond Kafka's limit"]++
	}
	if ok != (first < w.next || room) || ok && from != first {
		return fmt.Errorf("fetch from %d: %v; the first available offset is %d, room %v", from, ok, first, room)
	}
	batches := readFrom(log, from, last)
	if !ok || len(batches) == 0 {
		return nil
	}
	got := s.Acquire(limits, from, batches, settings, now)
	begin, end := batches[0].First, batches[len(batches)-1].Last
	total, behind := 0, int64(-1)
	for _, a := range got {
		if a.FirstOffset <= behind || a.LastOffset < a.FirstOffset || a.FirstOffset < begin || a.LastOffset > end {
			return fmt.Errorf("acquired %v of %d to %d", got, begin, end)
		}
		for o := a.FirstOffset; o <= a.LastOffset; o++ {
			r := &w.records[o]
			if o < w.start || r.status != available || r.until > 0 || r.final {
				return fmt.Errorf("acquired offset %d, which is %+v", o, *r)
			}
			if r.count+1 != a.DeliveryCount || r.count >= settings.DeliveryLimit {
				return fmt.Errorf("delivery %[2]d of offset %[1]d follows delivery %[3]d; the limit is %[4]d", o, a.DeliveryCount, r.count, settings.DeliveryLimit)
			}
			if r.count > 0 {
				did["redelivery"]++
			}
			if settings.DeliveryLimit > 2 && a.DeliveryCount == settings.DeliveryLimit {
				if did["last delivery"]++; len(got) > 1 || a.FirstOffset != a.LastOffset {
					return fmt.Errorf("the last delivery of offset %d has other records: %v", o, got)
				}
			}
			total++
		}
		behind = a.LastOffset
	}
	if limits.Exact && total > limits.Records {
		return fmt.Errorf("%d records instead of exactly %d", total, limits.Records)
	}
	if total > limits.Records+12 {
		return fmt.Errorf("%d records instead of %d; a batch has up to 12", total, limits.Records)
	}
	// The State archives aborted and missing records.
	reached, before := s.next, w.next
	w.next = max(w.next, reached)
	for _, a := range got {
		for o := a.FirstOffset; o <= a.LastOffset; o++ {
			r := &w.records[o]
			*r = twinRecord{status: acquired, count: a.DeliveryCount, member: limits.Member, until: now + settings.LockDuration, due: r.due, unsure: r.unsure}
		}
	}
	exists := func(o int64) bool {
		for _, b := range log {
			if b.First <= o && o <= b.Last {
				return !b.Aborted
			}
		}
		return false
	}
	for o := w.start; o < w.next; o++ {
		if r := &w.records[o]; r.status == available && s.status(o).terminal() {
			if exists(o) {
				return fmt.Errorf("offset %d is archived without a delivery", o)
			}
			*r, room = twinRecord{status: archived}, room || o < before
		}
	}
	if w.next > before && !room {
		return fmt.Errorf("acquired %v beyond the limit on locks", got)
	}
	if len(got) > 0 {
		did["fetch"]++
		if dice.IntN(10) == 0 { // the connection was closed
			s.Undo(limits.Member, got)
			for _, a := range got {
				for o := a.FirstOffset; o <= a.LastOffset; o++ {
					w.records[o] = twinRecord{count: a.DeliveryCount - 1, due: w.records[o].due, unsure: w.records[o].unsure}
				}
			}
		}
	}
	w.advance()
	return nil
}

// status returns the status of one offset.
func (s *State) status(offset int64) status {
	if offset < s.start {
		return archived
	}
	if i := s.at(offset); i < len(s.runs) {
		return s.runs[i].status
	}
	return available
}

func (w *twin) acknowledge(s *State, member string, settings *Settings, now time.Duration, dice *rand.Rand, did map[string]int) error {
	var acks []Acknowledgement
	want := kafka.None
	at := max(0, w.start-5) + dice.Int64N(max(1, w.next-w.start+8))
	for range 1 + dice.IntN(3) {
		// Mostly neighbouring records that the member has acquired.
		for at < w.next && dice.IntN(30) > 0 && (w.records[at].status != acquired || w.records[at].pending || w.records[at].member != member) {
			at++
		}
		a := Acknowledgement{First: at, Last: at}
		for a.Last+1 < w.next && dice.IntN(10) > 0 && w.records[a.Last+1].member == member && !w.records[a.Last+1].pending {
			a.Last++
		}
		if n := a.Last - a.First + 1; n > 1 && dice.IntN(2) == 0 {
			for range n {
				a.Types = append(a.Types, int8(dice.IntN(5)))
			}
		} else {
			a.Types = []int8{int8(dice.IntN(5))}
		}
		acks = append(acks, a)
		at = a.Last + 1
	}
	for _, a := range acks {
		if a.Last < w.start || want != kafka.None {
			continue
		}
		if a.Last >= w.next {
			if want = kafka.InvalidRequest; w.start == w.next {
				want = kafka.InvalidRecordState
			}
			continue
		}
		for o := max(a.First, w.start); o <= a.Last; o++ {
			if r := &w.records[o]; r.status != acquired || r.pending || r.member != member {
				want = kafka.InvalidRecordState
			}
		}
	}
	_, err := s.Acknowledge(member, acks, settings, now)
	if kafka.CodeOf(err) != want {
		return fmt.Errorf("%s acknowledges %v: %v, want %v", member, acks, err, want)
	}
	if err != nil {
		did["error"]++
		return nil
	}
	did["acknowledgement"]++
	for _, a := range acks {
		for o := max(a.First, w.start); o <= a.Last; o++ {
			r, kind := &w.records[o], a.Types[0]
			if len(a.Types) > 1 {
				kind = a.Types[o-a.First]
			}
			if kind == ackRenew {
				r.until = now + settings.LockDuration
				continue
			}
			r.pending, r.due = true, true
			switch {
			case kind == ackAccept:
				r.next = acknowledged
			case kind == ackRelease && r.count < settings.DeliveryLimit:
				r.next = available
			default:
				r.next = archived
			}
		}
	}
	return nil
}

func (w *twin) expire(s *State, settings *Settings, now time.Duration, did map[string]int) {
	s.Expire(settings, now)
	for i := w.start; i < w.next; i++ {
		r := &w.records[i]
		if r.status == available && r.until > 0 && r.until <= now {
			r.until = 0
			did["due"]++
		}
		if r.status != acquired || r.pending || r.until > now {
			continue
		}
		did["expired"]++
		r.member, r.due = "", true
		if r.status = available; r.count >= settings.DeliveryLimit {
			r.status = archived
		}
		r.until = dueAfter(settings, r.count, now)
	}
	w.advance()
}

// write starts a write.
func (w *twin) write(s *State) bool {
	var part wire.WriteShareGroupStateRequestPartitions
	if !s.Write(&part) {
		return false
	}
	w.request = part
	for i := range w.records {
		w.records[i].due = false
	}
	return true
}

// written ends the write under way. stored says that the coordinator has stored it, which may be so even if it failed.
func (w *twin) written(s *State, ok, stored bool, settings *Settings, now time.Duration, did map[string]int) {
	if ok || stored {
		w.storedStart = max(w.storedStart, w.request.StartOffset)
		for _, b := range w.request.StateBatches {
			for o := b.FirstOffset; o <= b.LastOffset; o++ { // the coordinator keeps the one with the higher count, then with the higher state
				if was, found := w.stored[o]; !found || b.DeliveryCount > was.count || b.DeliveryCount == was.count && status(b.DeliveryState) > was.status {
					w.stored[o] = storedRecord{status(b.DeliveryState), b.DeliveryCount}
				}
			}
		}
	}
	s.Written(ok, settings, now)
	if !ok {
		did["failed write"]++
	}
	for i := range w.records {
		r := &w.records[i]
		if !r.pending || r.due {
			continue
		}
		r.pending = false
		if !ok {
			r.unsure = r.unsure || r.next.terminal()
			continue
		}
		r.status, r.member, r.until = r.next, "", dueAfter(settings, r.count, now)
		r.final = r.status.terminal()
	}
	w.advance()
}

// restore returns the State of a new leader, which has the stored state only.
func (w *twin) restore(kept waiting, settings *Settings, now time.Duration, did map[string]int) (*State, error) {
	var batches []wire.ReadShareGroupStateResponseStateBatches
	for o := range int64(twinRecords) {
		if r, found := w.stored[o]; found && o >= w.storedStart {
			batches = append(batches, wire.ReadShareGroupStateResponseStateBatches{FirstOffset: o, LastOffset: o, DeliveryState: int8(r.status), DeliveryCount: r.count})
		}
	}
	s, err := Restore(w.storedStart, batches, settings)
	if err != nil {
		return nil, err
	}
	s.Resume(kept, settings, w.led, now)
	did["restore"]++
	start, next := s.start, s.next
	for o := range w.records {
		r, is := &w.records[o], s.status(int64(o))
		switch {
		case r.final && !is.terminal():
			return s, fmt.Errorf("offset %d was acknowledged, but it is %s after a change of the leader", o, statusNames[is])
		case !r.status.terminal() && !r.unsure && int64(o) >= w.start && is.terminal():
			return s, fmt.Errorf("offset %d was %s, and is not delivered after a change of the leader", o, statusNames[r.status])
		}
		count := int16(0)
		if i := s.at(int64(o)); int64(o) >= start && i < len(s.runs) {
			count = s.runs[i].count
		}
		if !is.terminal() && !r.status.terminal() && count > r.count {
			return s, fmt.Errorf("offset %d was delivered %d times; the restored count is %d", o, r.count, count)
		}
		until := dueAfter(settings, count, w.led)
		if kept != nil && r.status == available && r.until > 0 && r.count == count {
			until = r.until
			did["kept"]++
		}
		if until <= now {
			until = 0
		}
		*r = twinRecord{status: is, count: count, until: until, final: r.final, unsure: r.unsure}
	}
	w.start, w.next = start, next
	return s, nil
}

// compare returns an error if the State differs from the twin.
func (w *twin) compare(s *State) error {
	if s.start != w.start || s.next != w.next {
		return fmt.Errorf("the offsets are %d..%d, want %d..%d", s.start, s.next, w.start, w.next)
	}
	at := s.start
	for i, r := range s.runs {
		if r.first != at || r.last < r.first || i == 0 && r.status.terminal() {
			return fmt.Errorf("run %d is %d-%d, want one from offset %d", i, r.first, r.last, at)
		}
		for ; at <= r.last; at++ {
			is := &w.records[at]
			same := r.status == is.status && r.pending == is.pending && r.count == is.count && r.member == is.member && (!r.pending || r.next == is.next)
			if r.status == available {
				same = same && r.until == is.until && (r.until == 0 || r.until >= s.Wake())
			}
			if r.status.terminal() {
				same = is.status.terminal()
			}
			if !same {
				return fmt.Errorf("offset %d: %+v, want %+v", at, r, *is)
			}
		}
	}
	if at != s.next {
		return fmt.Errorf("the runs end at %d, want %d", at, s.next)
	}
	return nil
}
