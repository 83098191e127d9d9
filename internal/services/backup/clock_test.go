package backup

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// daily returns a writer of a source, and a function that lets days pass, each with a point and an expiry.
func daily(t *testing.T, m *memory, source *steady) (*writer, func(days int)) {
	w, point := source.start(t, m)
	w.Renew = day
	return w, func(days int) {
		for range days {
			m.now = m.now.Add(day)
			point()
			w.follow(t.Context(), m.now)
			w.upkeep(t.Context())
		}
	}
}

// A directory has the clock of the writer.
func TestALeapOfBothClocksExpiresNothing(t *testing.T) {
	m := newMemory()
	w, pass := daily(t, m, &steady{partitions: 1})
	oldest := func() int64 { return must(ReadStatus(t.Context(), m)).Oldest.Number }
	pass(20)
	before := oldest()
	m.now = m.now.Add(365 * day)
	pass(7)
	same(t, oldest(), before)
	pass(1)
	same(t, oldest(), 21)

	for range 10 { // a backup that always pauses for longer than it keeps
		m.now = m.now.Add(30 * day)
		pass(1)
	}
	same(t, oldest() >= w.last.Number-3, true)
}

func TestTheLastExactPointBeforeAnOutageIsKeptFromItsEnd(t *testing.T) {
	m, source := newMemory(), &steady{partitions: 1}
	w, pass := daily(t, m, source)
	pass(20)
	source.removed = 100
	pass(6)
	same(t, w.last.LastLoose, 20)
	w.source, source.removed = recreated{source}, 0
	pass(7)
	b := must(format.Open(t.Context(), m))
	wipes := must(b.Wipes(t.Context(), must(b.Point(t.Context(), w.last.Number))))
	c, err := b.Choose(t.Context(), wipes[0].Before, format.Exact)
	succeeds(t, err)
	same(t, c.Point.Number, 20)
	same(t, must(b.Kept(t.Context())).Has(20), true)
	pass(2)
	same(t, must(ReadStatus(t.Context(), m)).Oldest.Number > 26, true)
}

func TestAClockThatWasAheadWarnsAndSilencesNoAlert(t *testing.T) {
	m, source := newMemory(), &steady{partitions: 1}
	w, point := source.start(t, m)
	point()
	m.now = m.now.Add(-30 * day)
	point()
	same(t, w.Metrics.lastMs[format.Loose].Load(), m.now.UnixMilli())
	says(t, w.last.Warnings, "the clock was set back")

	w, point = source.start(t, m)
	same(t, w.Metrics.lastMs[format.Loose].Load() <= m.now.UnixMilli(), true)
	m.now = m.now.Add(30 * day)
	point()
	same(t, w.last.Warnings, nil)
}

func TestACopyThatWasCompleteInTheFutureMayLackTombstones(t *testing.T) {
	now := time.Now()
	c := &logCopy{Copy: format.Copy{Complete: now.Add(30 * day), CaughtUp: true}, of: new(topic).addPartition()}
	same(t, c.gap(now), errTombstones)
}
