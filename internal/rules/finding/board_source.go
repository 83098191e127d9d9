package finding

import (
	"time"

	"github.com/millrace-io/millrace/internal/system/redact"
)

// Round collects what one source observes in one call of its Check. Only the first report of each code and subject counts.
type Round struct {
	seen map[key]observation
}

type observation struct {
	form     form
	position int64 // of work that is due
	text     string
	remedy   string // empty for that of the catalogue
	overdue  bool   // the delay of the code has passed before the first sighting
}

// form says which method of Round has reported an observation.
type form int8

const (
	holds    form = iota + 1 // a condition
	expected                 // a condition that is only a note
	due                      // work that should move
)

// See reports a condition that holds now.
func (r *Round) See(code Code, subject, text string) {
	r.add(key{code, subject}, observation{form: holds, text: text})
}

// Note reports a condition that is expected now, as during a rolling restart. Its finding has the severity Note, whatever its code says.
func (r *Round) Note(code Code, subject, text string) {
	r.add(key{code, subject}, observation{form: expected, text: text})
}

// Due reports pending work, whose position should advance. It becomes a finding if the position stays the same for the delay of the code. The text
// says what the work waits for.
func (r *Round) Due(code Code, subject string, position int64, text string) {
	r.add(key{code, subject}, observation{form: due, position: position, text: text})
}

// Overdue is Due for work that is known to have been stalled for the delay of the code, as before a restart. It is a finding at once.
func (r *Round) Overdue(code Code, subject string, position int64, text string) {
	r.add(key{code, subject}, observation{form: due, position: position, text: text, overdue: true})
}

// Advise replaces the catalogue's remedy of a condition that this round has reported. It is for a command that needs more than the names
// in the subject. The remedies of services do not reach the cluster.
func (r *Round) Advise(code Code, subject, remedy string) {
	if s, ok := r.seen[key{code, subject}]; ok {
		s.remedy = remedy
		r.seen[key{code, subject}] = s
	}
}

func (r *Round) add(k key, s observation) {
	if r.seen == nil {
		r.seen = map[key]observation{}
	}
	if _, ok := r.seen[k]; !ok {
		r.seen[k] = s
	}
}

// source is a Source with its history. The board's lock guards it.
type source struct {
	Source
	conditions map[key]*condition
	calling    bool
	began      time.Time     // the last call
	ticked     time.Time     // the last round
	ended      time.Time     // the last call that worked
	blind      time.Duration // for how long the calls have failed or hung
	blindSince time.Time
	failure    error // of the last call
}

// condition is the history of one code and subject.
type condition struct {
	last      observation   // of the last round; zero if it was absent
	began     time.Time     // of the unbroken run of such sightings
	lasted    time.Duration // of that run, without the time in which the process was paused
	finding   Finding       // zero until the delay has passed once
	confirmed time.Time     // the last round that confirmed the finding
}

// counted limits the time that one round adds to a delay. A machine that was paused must not call its work stalled.
func counted(elapsed, interval time.Duration) time.Duration {
	return min(elapsed, 2*max(interval, Interval))
}

// begin reports whether the source is to be called now.
func (s *source) begin(now time.Time) bool {
	if s.calling || s.failure != nil {
		if s.blind == 0 {
			s.blindSince = s.began
		}
		s.blind += counted(now.Sub(s.ticked), Interval)
	}
	s.ticked = now
	pause := s.Every
	if s.failure != nil { // one failure must not become a finding
		pause = min(pause, Interval)
	}
	// A tick may come a little early, which must not cost the source a whole round.
	if s.calling || now.Sub(s.began) < max(pause-minInterval, minInterval) {
		return false
	}
	s.calling = true
	s.began = now
	return true
}

// end takes the result of a call.
func (s *source) end(r *Round, err error, now time.Time) {
	s.calling = false
	s.failure = err
	if err != nil {
		return
	}
	elapsed := counted(now.Sub(s.ended), s.Every)
	for k, seen := range r.seen {
		c := s.conditions[k]
		if c == nil {
			c = &condition{}
			s.conditions[k] = c
		}
		c.see(k, seen, s.listed(c, now), elapsed, now)
	}
	for k, c := range s.conditions {
		if _, ok := r.seen[k]; ok {
			continue
		}
		c.last = observation{}
		if !s.listed(c, now) {
			delete(s.conditions, k)
		}
	}
	s.ended = now
	s.blind = 0
}

// see takes a sighting. The argument listed says whether the condition's finding is on the board.
func (c *condition) see(k key, seen observation, listed bool, elapsed time.Duration, now time.Time) {
	if seen.form == c.last.form && seen.position == c.last.position {
		c.lasted += elapsed
	} else {
		c.began = now
		c.lasted = 0
	}
	c.last = seen
	if c.lasted < k.code.Kind().Delay && !seen.overdue {
		if listed && seen.form != due { // it flaps, or changes its severity: the finding stays as it is
			c.confirmed = now
		}
		return
	}
	since := c.began
	if listed {
		since = c.finding.Since
	}
	c.finding = draft(k.code, k.subject, seen.text)
	c.finding.Since = since
	c.finding.Remedy = seen.remedy
	if seen.form == expected {
		c.finding.Severity = Note
	}
	c.confirmed = now
}

// listed reports whether the last call that worked has confirmed the finding, or another call within Linger.
func (s *source) listed(c *condition, now time.Time) bool {
	return !c.confirmed.IsZero() && (c.confirmed.Equal(s.ended) || now.Sub(c.confirmed) < c.finding.Code.hastened(Linger))
}

func (s *source) appendFindings(list []Finding, now time.Time) []Finding {
	for _, c := range s.conditions {
		if s.listed(c, now) {
			list = append(list, c.finding)
		}
	}
	if s.blind < CheckUnknown.Kind().Delay {
		return list
	}
	text := "the check of " + s.Name + " does not return"
	if s.failure != nil {
		text = "the check of " + s.Name + " fails: " + redact.Text(s.failure.Error())
	}
	unknown := New(CheckUnknown, Subject("check", s.Name), text)
	unknown.Since = s.blindSince
	return append(list, unknown)
}
