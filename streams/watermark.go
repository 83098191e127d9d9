package streams

import (
	"iter"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// sample is the progress of the application at one moment. The committed offsets are read before the ends of the logs, so all
// results of committed work lie below those ends.
type sample struct {
	at         time.Time
	partitions map[kafka.TopicPartition]progress
}

// progress is what the application has committed in one partition.
type progress struct {
	internal      bool
	position, end int64
	clock, time   int64     // see input
	checked       time.Time // when the position last moved, or the rest of the log was last searched for a record
}

// of returns the partitions of some topics.
func (s *sample) of(topics ...string) iter.Seq2[kafka.TopicPartition, progress] {
	return func(yield func(kafka.TopicPartition, progress) bool) {
		for tp, p := range s.partitions {
			if slices.Contains(topics, tp.Topic) && !yield(tp, p) {
				return
			}
		}
	}
}

// grant tells the readers of a repartition topic what they may process once they have fetched up to the ends in sample.
type grant struct {
	sample    *sample
	watermark int64                // -1 if no partition holds it back
	slowest   kafka.TopicPartition // the partition that determines the watermark
	reached   int64                // the highest watermark so far, or the highest clock when no partition held it back
	newest    int64                // the highest upstream clock
	processed time.Time            // the upstream tasks have processed all input that existed then
	// settled is an earlier sample, all of whose input the upstream tasks have processed. The records that existed then need not wait
	// for the watermark. Without it: 1. one record has a timestamp in the future, 2. the other partitions are never idle, 3. all later
	// records of its partition wait until that time has come.
	settled *sample

	waited    time.Duration          // how long records have waited for the producer of slowest
	abandoned []kafka.TopicPartition // the partitions whose producers have just exceeded the longest wait
	late      []kafka.TopicPartition // those that have just become late
}

// unordered is the grant while the members of the group do not order records.
var unordered = &grant{sample: &sample{}, watermark: math.MaxInt64, settled: &sample{}}

// dated is an offset or a clock, with the time of the sample that it is from.
type dated struct {
	value int64
	at    time.Time
}

// feeder is the history of one partition upstream of a repartition topic.
type feeder struct {
	progress
	// readTo says that the records which the partition had at that time are processed. Timeouts are measured by it, so they run while
	// the application waits for a producer, and not while the application itself is behind.
	readTo  time.Time
	nextEnd dated // readTo advances when the position reaches this offset

	firstSeen             time.Time // the clock seems to move in the first sample, although it may be from long ago
	clockMoved, timeMoved time.Time
	gotOld                time.Time // when an old record last moved the clock
	gained                dated     // the clock when it last gained on the wall clock, or kept no record waiting
	abandoned             bool      // records no longer wait for its producer
	// late says that its producer writes records whose windows have closed. Without it: 1. live records are processed, 2. a device
	// reconnects and writes records that are an hour old, 3. all results wait for that device, although its records are dropped.
	late bool
}

// readPast reports whether the records that arrived until d after a time are processed.
func (f *feeder) readPast(t time.Time, d time.Duration) bool { return f.readTo.Sub(t) >= d }

// update takes a new sample. A record with a timestamp before oldBefore is old.
func (f *feeder) update(p progress, now, oldBefore time.Time) {
	if p.clock != f.clock {
		f.clockMoved = now
		if !p.internal && p.clock < oldBefore.UnixMilli() {
			f.gotOld = now
		}
	}
	if p.time != f.time {
		f.timeMoved = now
	}
	f.progress = p
	switch {
	case p.position >= p.end:
		f.readTo, f.nextEnd = now, dated{p.end, now}
	case p.position >= f.nextEnd.value:
		f.readTo, f.nextEnd = f.nextEnd.at, dated{p.end, now}
	}
}

// watermark decides how far the readers of one repartition topic may go, by the rules in docs/use/streams-time.md.
type watermark struct {
	topic    string
	upstream []string // the topics that lead to it, the farthest first
	inputs   []string // those of them that its writers read
	stateful bool     // see writesFromState
	// throttled is false if a writer that pauses could keep the slowest one from advancing, which takes a cycle of subtopologies.
	throttled     bool
	slack         int64         // see slackOf
	lateness      int64         // see latenessOf
	peers         []string      // see peersOf
	idle, maxWait time.Duration // Config.UpstreamIdle and Config.MaxUpstreamWait
	skewWait      time.Duration // see instance.skewWait

	latest atomic.Pointer[grant]
	held   atomic.Int64 // records that wait in this instance

	// Only advance uses the rest.
	feeders  map[kafka.TopicPartition]*feeder
	backfill time.Time // since when source partitions deliver old records; zero if none does
	awaited  dated     // the highest clock of a sample; the wait is the time that the watermark takes to reach it

	// anchor is the sample that becomes settled next. The topics before upstream[stage] are processed far enough for that, and this
	// one must be processed up to its ends in target.
	anchor, target *sample
	stage          int
}

// advance publishes the grant that follows from a new sample.
func (w *watermark) advance(s *sample) *grant {
	g := &grant{sample: s, watermark: -1, settled: unordered.settled, newest: w.observe(s)}
	if last := w.latest.Load(); last != nil {
		g.settled, g.processed, g.reached = last.settled, last.processed, last.reached
	}
	if w.backfill.IsZero() {
		w.awaited = dated{g.newest, s.at}
	}
	g.late = w.markLate(s, g.newest)
	g.abandoned = w.limitWait(g.newest, s.at)
	w.detectBackfill(s.at)
	for reached := (*sample)(nil); reached != s && w.reachesAnchor(s); {
		reached, w.anchor = w.anchor, nil
		g.processed = reached.at
		if w.backfill.IsZero() {
			g.settled = reached
		}
	}
	for tp, f := range w.feeders {
		if at, holds := w.heldAt(tp, f); holds && (g.watermark < 0 || at < g.watermark) {
			g.watermark, g.slowest, g.waited = at, tp, max(f.readTo.Sub(w.awaited.at), 0)
		}
	}
	if g.watermark >= w.awaited.value {
		w.awaited, g.waited = dated{g.newest, s.at}, 0
	}
	if g.watermark < 0 {
		g.reached = max(g.reached, g.newest)
	}
	g.reached = max(g.reached, g.watermark)
	w.latest.Store(g)
	return g
}

// observe updates the feeders, and returns the highest clock.
func (w *watermark) observe(s *sample) (newest int64) {
	current := false // a clock has moved to the present
	for tp, p := range s.of(w.upstream...) {
		if w.feeders[tp] == nil {
			w.feeders[tp] = &feeder{firstSeen: s.at, readTo: s.at, nextEnd: dated{p.end, s.at}, gained: dated{p.clock, s.at}}
		}
		current = current || p.clock != w.feeders[tp].clock && p.clock >= s.at.Add(-w.idle).UnixMilli()
		newest = max(newest, p.clock)
	}
	for tp, p := range s.of(w.upstream...) {
		f, arrival := w.feeders[tp], s.at
		if current { // sampling pauses between live records, so this one may have arrived as early as that
			arrival = f.readTo
		}
		f.update(p, s.at, arrival.Add(-w.idle))
	}
	return newest
}

// markLate decides which source partitions are late, and returns the new ones. It judges by the stream time that the readers have
// committed, which never goes back, is the same for all instances, and survives a restart.
//
// A partition becomes late only once it keeps a timely record waiting. Until then, ordering the old records delays nothing, and saves
// those whose downstream partition has a lower stream time.
func (w *watermark) markLate(s *sample, newest int64) (late []kafka.TopicPartition) {
	if w.lateness == 0 {
		return nil
	}
	var streamTime int64
	for _, p := range s.of(w.topic) {
		if p.time <= newest { // otherwise a wrong timestamp in one partition would end the ordering for all
			streamTime = max(streamTime, p.time)
		}
	}
	closed := streamTime - w.lateness
	delays := newest > streamTime || w.delaysRecordsFrom(closed, s)
	for tp, f := range w.feeders {
		switch {
		case f.internal || f.clock >= closed || f.readPast(f.clockMoved, w.idle):
			f.late = false
		case delays && !f.late && f.clockMoved.After(f.firstSeen):
			f.late = true
			late = append(late, tp)
		}
	}
	return late
}

// delaysRecordsFrom reports whether the backfill delays a record of a source whose clock has reached a time, or one of a peer.
func (w *watermark) delaysRecordsFrom(clock int64, s *sample) bool {
	if w.backfill.IsZero() {
		return false
	}
	for _, f := range w.feeders {
		if !f.internal && f.clock >= clock && f.clockMoved.After(w.backfill) {
			return true
		}
	}
	for _, p := range s.of(w.peers...) {
		if p.position < p.end && p.time >= clock {
			return true
		}
	}
	return false
}

// abandonedFor is how long an abandoned partition must be quiet before it is awaited again, unless it catches up.
const abandonedFor = time.Minute

// limitWait abandons the source partitions that have not reached the awaited clock in time, and returns them.
func (w *watermark) limitWait(newest int64, now time.Time) (abandoned []kafka.TopicPartition) {
	for tp, f := range w.feeders {
		at, expected := w.expectedAt(f)
		if !expected || at >= w.awaited.value {
			f.abandoned = f.abandoned && f.clock < newest && !f.readPast(f.timeMoved, abandonedFor)
			f.gained = dated{f.clock, now}
			continue
		}
		f.gained.gain(dated{at, now}, w.idle)
		skewed := f.readPast(w.awaited.at, w.skewWait) && f.readPast(f.gained.at, w.skewWait)
		if skewed || f.readPast(w.awaited.at, w.maxWait) {
			f.abandoned = true
			abandoned = append(abandoned, tp)
		}
	}
	return abandoned
}

// detectBackfill notes whether a source partition has had an old record within the idle timeout.
func (w *watermark) detectBackfill(now time.Time) {
	for _, f := range w.feeders {
		if !f.abandoned && !f.late && !f.readPast(f.gotOld, w.idle) {
			if w.backfill.IsZero() {
				w.backfill = now
			}
			return
		}
	}
	w.backfill = time.Time{}
}

// expectedAt returns the time from which the producer of a partition is expected to continue a backfill.
func (w *watermark) expectedAt(f *feeder) (at int64, expected bool) {
	switch {
	case w.backfill.IsZero() || f.internal || f.abandoned || f.late:
		return 0, false
	case !f.readPast(w.backfill, w.idle) || !f.readPast(f.clockMoved, w.idle):
		return f.clock, true
	}
	return max(f.clock, f.time), !f.readPast(f.timeMoved, w.idle) // its recent records were all filtered out
}

// heldAt returns the time at which a partition holds the watermark back.
func (w *watermark) heldAt(tp kafka.TopicPartition, f *feeder) (at int64, holds bool) {
	if at, expected := w.expectedAt(f); expected {
		return at, true
	}
	if f.position >= f.end {
		return 0, false
	}
	if f.internal && (!w.backfill.IsZero() || slices.Index(w.upstream, tp.Topic) > w.stage) {
		return f.clock, true // even its newest records may come from old input
	}
	// A busy partition always has unprocessed records. They do not count if they arrived long after those that wait.
	return f.clock, !f.readPast(w.target.at, w.idle) && !f.readPast(w.awaited.at, w.idle)
}

// reachesAnchor reports whether all input of the anchor has passed through the upstream topics. Without an anchor, s becomes it.
func (w *watermark) reachesAnchor(s *sample) bool {
	if w.anchor == nil {
		w.anchor, w.target, w.stage = s, s, 0
	}
	for ; w.stage < len(w.upstream); w.stage++ {
		for tp, p := range s.of(w.upstream[w.stage]) {
			target := w.anchor
			if p.internal {
				target = w.target
			}
			if p.position < min(p.end, target.partitions[tp].end) {
				return false
			}
		}
		w.target = s
	}
	return true
}
