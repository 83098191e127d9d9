package finding

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Code names a kind of finding, as "partition.stalled". A released code is never renamed.
type Code string

// DefaultDelay is the delay of a condition that elections and restarts cause for a few seconds.
const DefaultDelay = 30 * time.Second

// Kind is a row of the catalogue.
type Kind struct {
	Code     Code
	Severity Severity
	Delay    time.Duration // how long the condition must last, or the work be stalled, to become a finding
	Meaning  string        // for the manual and the alert
	Remedy   string        // a command is in backquotes; {noun} stands for the name of that noun in the subject
	Alert    Alert         // the zero value gives the rule a name and a pending time from the code and the severity
	// OnlyClients says that only a client sees the condition, so the code is in no gauge and has no alert.
	OnlyClients bool
}

// Alert declares the Prometheus rule of a code.
type Alert struct {
	Name    string
	Pending time.Duration // how long the rule must match before the alert fires
	// Metric is a PromQL condition that also raises the alert. Only the active controller exports the findings about the metadata and the
	// services, so such an alert needs Metric if it must fire while there is no active controller.
	Metric string
}

var catalogue = map[Code]Kind{}

// define adds a row to the catalogue. Only the declarations in codes_*.go call it.
func define(kind Kind) Code {
	if _, taken := catalogue[kind.Code]; taken {
		panic("finding: two rows have the code " + kind.Code)
	}
	catalogue[kind.Code] = kind
	return kind.Code
}

// Catalogue returns all rows, ordered by code.
func Catalogue() []Kind {
	var kinds []Kind
	for _, code := range slices.Sorted(maps.Keys(catalogue)) {
		kinds = append(kinds, catalogue[code])
	}
	return kinds
}

// Known reports whether this release has the code. A later release may send others.
func (c Code) Known() bool {
	_, ok := catalogue[c]
	return ok
}

// Kind returns the code's row. An unknown code has the severity Unknown and no remedy.
func (c Code) Kind() Kind {
	if kind, ok := catalogue[c]; ok {
		kind.Delay = c.hastened(kind.Delay)
		return kind
	}
	// Verdict: harmless.
	return Kind{Code: c, Severity: Unknown}
}

var (
	placeholder = regexp.MustCompile(`\{[a-z_]+\}`)
	shellWord   = regexp.MustCompile(`^[A-Za-z0-9_./][A-Za-z0-9_./:@+-]*$`)
)

// RemedyFor fills the remedy with the names in a subject. Operators paste remedies, so each name is one word for a shell. A name that
// the subject lacks, or that cannot be pasted safely, is shown as its noun in capitals.
func (k Kind) RemedyFor(subject string) string {
	return placeholder.ReplaceAllStringFunc(k.Remedy, func(match string) string {
		noun := strings.Trim(match, "{}")
		name, ok := Name(subject, noun)
		switch {
		case !ok || name == "" || name[0] == '-' || strings.ContainsFunc(name, unsafeToPaste):
			return strings.ToUpper(noun)
		case shellWord.MatchString(name):
			return name
		}
		return "'" + name + "'"
	})
}

func unsafeToPaste(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune("'`\\", r) }

// CheckUnknown is the finding of a check that could not be made.
// Verdict: harmless.
var CheckUnknown = define(Kind{
	Code:     "check.unknown",
	Severity: Unknown,
	Delay:    DefaultDelay,
	Meaning:  "A check could not be run, so a problem may go undetected.",
	Remedy:   "Fix the reported cause, and run the check again.",
})
