package finding

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Finding is one thing that is wrong, or that an operator should know.
type Finding struct {
	Code     Code      `json:"code"`
	Severity Severity  `json:"severity"`
	Subject  string    `json:"subject"` // see Subject; empty for the cluster, and for the subjects beyond MaxSubjects
	Count    int       `json:"count"`   // the subjects that it stands for
	Text     string    `json:"text"`    // one sentence, without keys, values or secrets
	Remedy   string    `json:"remedy"`
	Since    time.Time `json:"since,omitzero"`
	Muted    time.Time `json:"muted_until,omitzero"`
}

// New returns a finding with the severity and the remedy of its code.
func New(code Code, subject, text string) Finding {
	return draft(code, subject, text).finished()
}

// draft returns a finding without its remedy. A round may have 100,000 drafts, and Shorten adds the remedy only to the few that it keeps.
func draft(code Code, subject, text string) Finding {
	return Finding{Code: code, Severity: code.Kind().Severity, Subject: subject, Count: 1, Text: text}
}

// finished returns the finding as it is shown, with its remedy and on one line. The text may contain a user-chosen name, such as a group id, which
// must not be able to start a line of its own.
func (f Finding) finished() Finding {
	f.Text = oneLine(f.Text, maxShown)
	if f.Remedy == "" {
		f.Remedy = f.Code.Kind().RemedyFor(f.Subject)
	}
	return f
}

// maxShown is the length of the longest sentence, in bytes.
const maxShown = 4 * maxText

// Subject joins nouns and their names: Subject("topic", "orders", "partition", "3") is "topic/orders/partition/3".
func Subject(nounsAndNames ...string) string {
	escaped := make([]string, len(nounsAndNames))
	for i, part := range nounsAndNames {
		escaped[i] = url.PathEscape(part)
	}
	return strings.Join(escaped, "/")
}

// Name returns the name that follows a noun in a subject.
func Name(subject, noun string) (name string, ok bool) {
	for pair := range slices.Chunk(strings.Split(subject, "/"), 2) {
		if len(pair) == 2 && pair[0] == noun {
			name, err := url.PathUnescape(pair[1])
			return name, err == nil
		}
	}
	return "", false
}

// Sort puts the most severe findings first. The finding that counts the remaining subjects of a code follows the named ones.
func Sort(list []Finding) {
	slices.SortFunc(list, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(a.Code, b.Code), bySubject(a, b))
	})
}

func bySubject(a, b Finding) int {
	return cmp.Or(cmp.Compare(min(len(b.Subject), 1), min(len(a.Subject), 1)), compareSubjects(a.Subject, b.Subject))
}

// compareSubjects compares part by part, with numbers by their value and before other names: partition 2 precedes partition 10.
func compareSubjects(a, b string) int {
	rank := func(part string) int {
		if strings.Trim(part, "0123456789") == "" {
			return len(part)
		}
		return math.MaxInt
	}
	for a != "" || b != "" {
		var x, y string
		x, a, _ = strings.Cut(a, "/")
		y, b, _ = strings.Cut(b, "/")
		if x != y {
			return cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(x, y))
		}
	}
	return 0
}

// MaxSubjects is how many subjects a list names for one code and severity.
const MaxSubjects = 20

// Shorten returns a sorted list of finished findings, in which one finding counts the subjects beyond MaxSubjects. It sorts only those
// that it names, and reuses the list.
func Shorten(list []Finding) []Finding {
	selections := make(map[Series]*selection)
	for _, f := range list {
		series := Series{Code: f.Code, Severity: f.Severity}
		if selections[series] == nil {
			selections[series] = new(selection)
		}
		selections[series].add(f)
	}
	short := list[:0]
	for _, s := range selections {
		for _, f := range s.named {
			short = append(short, f.finished())
		}
		if s.rest.Code != "" {
			s.rest.Text = fmt.Sprintf("and %d more", s.rest.Count)
			short = append(short, s.rest.finished())
		}
	}
	Sort(short)
	return short
}

// selection has the first subjects of one code and severity, and the sum of the others.
type selection struct {
	named []Finding // sorted
	rest  Finding
}

func (s *selection) add(f Finding) {
	if len(s.named) == MaxSubjects {
		last := s.named[MaxSubjects-1]
		if bySubject(f, last) >= 0 {
			s.count(f)
			return
		}
		s.count(last)
		s.named = s.named[:MaxSubjects-1]
	}
	index, _ := slices.BinarySearchFunc(s.named, f, bySubject)
	s.named = slices.Insert(s.named, index, f)
}

func (s *selection) count(f Finding) {
	if s.rest.Code == "" {
		s.rest = Finding{Code: f.Code, Severity: f.Severity, Since: f.Since}
	}
	s.rest.Count += f.Count
	if f.Since.Before(s.rest.Since) {
		s.rest.Since = f.Since
	}
}

// Severity says how urgent a finding is. A greater one is more urgent.
type Severity int8

const (
	Note    Severity = iota + 1 // expected, as during a roll
	Unknown                     // it could not be checked
	Warning                     // an operator should act soon, or an application is at fault
	Error                       // records are unavailable or at risk
)

var severityNames = []string{Note: "note", Unknown: "unknown", Warning: "warning", Error: "error"}

func (s Severity) String() string {
	if s < Note || s > Error {
		s = Unknown
	}
	return severityNames[s]
}

func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a severity that this release does not know as Unknown.
func (s *Severity) UnmarshalText(text []byte) error {
	*s = Severity(slices.Index(severityNames, string(text)))
	if *s < Note {
		*s = Unknown
	}
	return nil
}
