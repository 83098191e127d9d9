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
	kind := code.Kind()
	return Finding{Code: code, Severity: kind.Severity, Subject: subject, Count: 1, Text: text, Remedy: kind.RemedyFor(subject)}
}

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
		return cmp.Or(
			cmp.Compare(b.Severity, a.Severity),
			cmp.Compare(a.Code, b.Code),
			cmp.Compare(min(len(b.Subject), 1), min(len(a.Subject), 1)),
			compareSubjects(a.Subject, b.Subject),
		)
	})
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
		if order := cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(x, y)); order != 0 {
			return order
		}
	}
	return 0
}

// MaxSubjects is how many subjects a list names for one code and severity.
const MaxSubjects = 20

// Shorten sorts a list, and replaces the subjects beyond MaxSubjects by one finding that counts them. It reuses the list.
func Shorten(list []Finding) []Finding {
	Sort(list)
	short := list[:0]
	for len(list) > 0 {
		end := slices.IndexFunc(list, func(f Finding) bool { return f.Code != list[0].Code || f.Severity != list[0].Severity })
		if end < 0 {
			end = len(list)
		}
		short = append(short, list[:min(end, MaxSubjects)]...)
		if end > MaxSubjects {
			short = append(short, summarize(list[MaxSubjects:end]))
		}
		list = list[end:]
	}
	return short
}

func summarize(rest []Finding) Finding {
	sum := New(rest[0].Code, "", "")
	sum.Severity = rest[0].Severity
	sum.Since = rest[0].Since
	sum.Count = 0
	for _, f := range rest {
		sum.Count += f.Count
		if f.Since.Before(sum.Since) {
			sum.Since = f.Since
		}
	}
	sum.Text = fmt.Sprintf("and %d more", sum.Count)
	return sum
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
