// Package history keeps the last hour and the last day of a measure, such as lag, for many names in little memory.
//
// Time is divided into slots, and a slot holds the mean of its samples. A line stores a value only when it differs from that of the
// slot before, so a topic without traffic costs nothing and a constant lag costs one value.
package history

import (
	"math"
	"slices"
	"time"
)

// Span is how far back a graph goes.
type Span struct {
	Step  time.Duration
	Slots int
}

// The spans that a Table keeps.
var (
	Hour = Span{10 * time.Second, 360}
	Day  = Span{5 * time.Minute, 288}
)

const (
	// maxRuns limits the runs in one sheet, to 512 KiB. Beyond that, the lines that change most often lose their oldest values.
	maxRuns = 64 << 10
	// maxShown is how many recently read lines are exempt from that limit.
	maxShown = 64
	// sampleLongest is the longest interval that one sample may cover. A longer one is left as a gap, since the cluster or the machine was
	// unavailable.
	sampleLongest = 3 * time.Minute
)

// Table is the history of one measure. The zero value is empty. It is not safe for concurrent use.
type Table struct {
	hour, day sheet
	shown     []string // the names that were read last
}

// sheet is a table at one resolution.
type sheet struct {
	open    int64   // the slot that takes samples
	weight  float64 // the seconds of it that samples have covered
	covered line    // 1 in slots with samples, else 0
	lines   map[string]*line
	limit   int // the maximum number of runs in a line; 0 while maxRuns is not exceeded
}

// line is the history of one name. Its values before the first run are unknown.
type line struct {
	runs []run
	sum  float64 // of the open slot: value times seconds
}

// run is a value from a slot on, until the next run.
type run struct {
	slot  int32 // since 1970; with slots of 10 s it lasts until 2650
	value float32
}

// Add takes the values that held between two times. A name that is missing had 0; NaN is unknown.
func (t *Table) Add(from, to time.Time, values map[string]float64) {
	if to.Sub(from) <= sampleLongest {
		t.hour.add(Hour, from.UnixMilli(), to.UnixMilli(), values, t.shown)
		t.day.add(Day, from.UnixMilli(), to.UnixMilli(), values, t.shown)
	}
}

func (s *sheet) add(span Span, from, to int64, values map[string]float64, shown []string) {
	step := span.Step.Milliseconds()
	for from = max(from, s.open*step); from < to; { // the clock may have been set back
		slot := from / step
		if slot != s.open {
			s.close(span, slot, shown)
		}
		until := min(to, (slot+1)*step)
		seconds := float64(until-from) / 1000
		s.weight += seconds
		for name, value := range values {
			if value != 0 {
				s.line(name).sum += value * seconds
			}
		}
		from = until
	}
}

func (s *sheet) line(name string) *line {
	if s.lines == nil {
		s.lines = make(map[string]*line)
	}
	if s.lines[name] == nil {
		s.lines[name] = &line{runs: []run{{}}} // it was 0 until now
	}
	return s.lines[name]
}

// close stores the means of the open slot, forgets what is too old, and opens the next one.
func (s *sheet) close(span Span, next int64, shown []string) {
	if s.weight > 0 {
		oldest, runs := next-int64(span.Slots), 0
		s.covered.put(s.open, 1)
		if next > s.open+1 {
			s.covered.put(s.open+1, 0)
		}
		s.covered.trim(oldest, 0)
		for name, l := range s.lines {
			l.put(s.open, float32(l.sum/s.weight))
			limit := s.limit
			if len(l.runs) > limit && slices.Contains(shown, name) {
				limit = 0
			}
			l.trim(oldest, limit)
			if l.sum = 0; len(l.runs) == 1 && l.runs[0].value == 0 {
				delete(s.lines, name)
			}
			runs += len(l.runs)
		}
		s.fit(span, runs)
	}
	s.open, s.weight = next, 0
}

// fit moves the limit of a line towards the one at which all lines meet the budget.
func (s *sheet) fit(span Span, runs int) {
	switch {
	case runs > maxRuns:
		longest := 0
		for _, l := range s.lines {
			longest = max(longest, len(l.runs))
		}
		if s.limit > 0 {
			longest = min(longest, s.limit)
		}
		s.limit = max(2, longest*maxRuns/runs)
	case s.limit > 0 && runs < maxRuns*3/4:
		if s.limit++; s.limit > span.Slots {
			s.limit = 0
		}
	}
}

func (l *line) put(slot int64, value float32) {
	if n := len(l.runs); n == 0 || math.Float32bits(l.runs[n-1].value) != math.Float32bits(value) {
		l.runs = append(l.runs, run{int32(slot), value})
	}
}

// trim drops the runs that end before a slot, and the oldest ones beyond a limit.
func (l *line) trim(oldest int64, limit int) {
	drop := 0
	for drop+1 < len(l.runs) && int64(l.runs[drop+1].slot) <= oldest {
		drop++
	}
	if limit > 0 {
		drop = max(drop, len(l.runs)-limit)
	}
	if l.runs = slices.Delete(l.runs, 0, drop); cap(l.runs) > 2*len(l.runs)+2 {
		l.runs = slices.Clone(l.runs)
	}
}

func (l *line) at(slot int64) float64 {
	i, found := slices.BinarySearchFunc(l.runs, slot, func(r run, slot int64) int { return int(int64(r.slot) - slot) })
	if !found {
		i--
	}
	if i < 0 {
		return math.NaN()
	}
	return float64(l.runs[i].value)
}

// at returns the mean of a slot, and the seconds that it stands for. It is NaN where it is unknown.
func (s *sheet) at(span Span, name string, slot int64) (value, seconds float64) {
	l := s.lines[name]
	switch {
	case slot == s.open && s.weight > 0:
		if l != nil {
			value = l.sum / s.weight
		}
		return value, s.weight
	case slot >= s.open || s.covered.at(slot) != 1:
		return math.NaN(), 0
	case l != nil:
		value = l.at(slot)
	}
	return value, span.Step.Seconds()
}

// Start returns the time of the first slot that Read returns.
func (s Span) Start(now time.Time) time.Time {
	return time.UnixMilli((s.slot(now) - int64(s.Slots) + 1) * s.Step.Milliseconds())
}

func (s Span) slot(at time.Time) int64 { return at.UnixMilli() / s.Step.Milliseconds() }

// Read returns the slots of a span, the last one being that of now. Unknown values are NaN.
func (t *Table) Read(name string, span Span, now time.Time) []float64 {
	t.shown = append(slices.DeleteFunc(t.shown, func(other string) bool { return other == name }), name)
	t.shown = slices.Delete(t.shown, 0, max(0, len(t.shown)-maxShown))
	s := &t.hour
	if span == Day {
		s = &t.day
	}
	values := make([]float64, span.Slots)
	for i := range values {
		values[i], _ = s.at(span, name, span.slot(now)-int64(span.Slots-1-i))
	}
	return values
}

// Recent returns the mean of about the last half minute that has samples, or NaN if these have ended.
func (t *Table) Recent(name string, now time.Time) float64 {
	sum, weight := 0.0, 0.0
	for slot := t.hour.open - 2; slot <= t.hour.open && Hour.slot(now)-t.hour.open <= int64(sampleLongest/Hour.Step); slot++ {
		if value, seconds := t.hour.at(Hour, name, slot); !math.IsNaN(value) {
			sum, weight = sum+value*seconds, weight+seconds
		}
	}
	return sum / weight
}
