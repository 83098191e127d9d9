package finding

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// MuteLongest is how long a temporary mute can last.
	MuteLongest = 30 * 24 * time.Hour
	// MuteForever is the duration of a permanent mute. It is stored like any other, so release 0.6.0 honours it after a rollback.
	MuteForever = 100 * 365 * 24 * time.Hour
)

// Permanent reports whether the end of a mute is that of a permanent one.
func Permanent(until time.Time) bool { return time.Until(until) > MuteForever/2 }

// AboutGroups reports whether a code describes a group. Only those can be muted permanently, since an application may lag by design.
func (c Code) AboutGroups() bool { return strings.HasPrefix(string(c), "group.") }

// Mute keeps findings out of alerts and exit codes for a time. It ends early when they get worse.
type Mute struct {
	Code    Code   `json:"code"`
	Subject string `json:"subject,omitempty"` // covers the subjects below it, too; empty for all; a final * makes it a prefix
	// For is what the operator asks for. The controller sets Until by its own clock, and By to the operator's principal.
	For   time.Duration `json:"for,omitempty"`
	Until time.Time     `json:"until,omitzero"`
	By    string        `json:"by,omitempty"`
	// Count and Known are how many subjects had the finding when it was muted, and which. With a Count of 0, the mute was set in
	// advance, and covers any number. Known is empty if the list did not name them all.
	Count int      `json:"count,omitempty"`
	Known []string `json:"known,omitempty"`
	// Severity is the highest severity that the mute covers. It is at least the code's default, so a note that rises to that default stays muted.
	Severity Severity `json:"severity"`
}

// NewMute returns a mute for the findings in current that match a code and a subject.
func NewMute(code Code, subject string, duration time.Duration, current []Finding) Mute {
	m := Mute{Code: code, Subject: subject, For: duration, Severity: code.Kind().Severity}
	if duration == MuteForever { // a permanent mute must not end when another group matches it
		return m
	}
	named := true
	for _, f := range current {
		unnamed := f.Code == code && f.Subject == "" && m.mayCoverRest(f.Severity, current)
		if !unnamed && !m.Covers(f) {
			continue
		}
		named = named && !unnamed
		m.Count += max(f.Count, 1)
		m.Known = append(m.Known, f.Subject)
		m.Severity = max(m.Severity, f.Severity)
	}
	if !named || len(m.Known) > MaxSubjects {
		m.Known = nil
	}
	return m
}

// mayCoverRest reports whether the mute may cover subjects that a list only counts. Shorten names the first MaxSubjects of each node, so
// those that it counts come behind the first MaxSubjects of all nodes.
func (m Mute) mayCoverRest(severity Severity, list []Finding) bool {
	var first selection
	for _, f := range list {
		if f.Code == m.Code && f.Severity == severity && f.Subject != "" {
			first.add(f)
		}
	}
	if len(first.named) < MaxSubjects {
		return true
	}
	last := first.named[MaxSubjects-1]
	return m.Covers(last) || compareSubjects(last.Subject, m.Subject) < 0
}

func (m *Mute) check() error {
	switch {
	case !m.Code.Known():
		return fmt.Errorf("the cluster does not know the code %q", oneLine(string(m.Code), 64))
	case m.For == MuteForever && !m.Code.AboutGroups():
		return errors.New("only findings about groups can be muted permanently")
	case m.For <= 0 || m.For > MuteLongest && m.For != MuteForever:
		return errors.New("a mute lasts for more than 0 s, and at most 30 days")
	case m.Count < 0 || len(m.Known) > MaxSubjects || len(strings.Join(m.Known, "")) > 4*maxSubject:
		return fmt.Errorf("a mute names at most %d subjects, with %d bytes in all", MaxSubjects, 4*maxSubject)
	}
	m.Severity = max(m.Severity, m.Code.Kind().Severity)
	if err := checkText("the subject", m.Subject, maxSubject); err != nil {
		return err
	}
	if m.Subject != "" && strings.Count(m.Subject, "/")%2 == 0 {
		return fmt.Errorf("no finding can have the subject %.100q: a subject is NOUN/NAME, once or more, as node/3, and a / in a name is %%2F", m.Subject)
	}
	return nil
}

// Covers reports whether a finding has the mute's code and subject.
func (m Mute) Covers(f Finding) bool {
	if prefix, isPattern := strings.CutSuffix(m.Subject, "*"); isPattern { // Subject escapes a * in a name
		return f.Code == m.Code && strings.HasPrefix(f.Subject, prefix)
	}
	rest, below := strings.CutPrefix(f.Subject, m.Subject)
	return f.Code == m.Code && below && (m.Subject == "" || rest == "" || rest[0] == '/')
}

// Outgrown reports whether the findings that the mute covers are worse than when it was set.
func (m Mute) Outgrown(list []Finding) bool {
	count := 0
	for _, f := range list {
		if !m.Covers(f) {
			continue
		}
		count += f.Count
		if f.Severity > m.Severity || len(m.Known) > 0 && !slices.Contains(m.Known, f.Subject) {
			return true
		}
	}
	return m.Count > 0 && count > m.Count
}

// ApplyMutes sets Muted in the findings that a mute covers, unless it has expired or is outgrown. The lists of several nodes may outgrow
// a mute together that each node has applied to its own, so that is taken back.
func ApplyMutes(list []Finding, mutes []Mute, now time.Time) {
	var holding []Mute
	for _, m := range mutes {
		if !now.Before(m.Until) {
			continue
		}
		if !m.Outgrown(list) {
			holding = append(holding, m)
			continue
		}
		for i, f := range list {
			if m.Covers(f) && f.Muted.Equal(m.Until) {
				list[i].Muted = time.Time{}
			}
		}
	}
	for _, m := range holding {
		for i, f := range list {
			if m.Covers(f) && m.Until.After(f.Muted) {
				list[i].Muted = m.Until
			}
		}
	}
}

// ShortenMuted is Shorten for a list in which mutes were applied. Muted findings come last, and are counted apart, so that they
// do not hide others. The result is never nil.
func ShortenMuted(list []Finding) []Finding {
	loud := []Finding{}
	var muted []Finding
	ends := make(map[Code]time.Time) // the first end of a mute
	for _, f := range list {
		if f.Muted.IsZero() {
			loud = append(loud, f)
			continue
		}
		muted = append(muted, f)
		if end, ok := ends[f.Code]; !ok || f.Muted.Before(end) {
			ends[f.Code] = f.Muted
		}
	}
	muted = Shorten(muted)
	for i, f := range muted {
		if f.Muted.IsZero() {
			muted[i].Muted = ends[f.Code]
		}
	}
	return append(Shorten(loud), muted...)
}
