package mirror

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/readiness"
)

// The mirror compares a flow's source and target to tell whether clients can fail over. This file defines the result: a Mismatch for each
// difference, with a severity that says whether it prevents the failover.

// Aspect is what a [Mismatch] is about.
type Aspect string

// The aspects that [Runner.Compare] checks. They are the names of kinds in package copyrules.
const (
	AspectTopics        Aspect = "topics"
	AspectRecords       Aspect = "records"
	AspectConfigs       Aspect = "configs"
	AspectACLs          Aspect = "acls"
	AspectSchemas       Aspect = "schemas"
	AspectGroups        Aspect = "groups"
	AspectShareGroups   Aspect = "share groups"
	AspectGroupConfigs  Aspect = "group configs"
	AspectSinkOffsets   Aspect = "sink offsets"
	AspectSourceOffsets Aspect = "source offsets"
)

// Mismatch is something that clients would find different after a failover from a flow's source to its target.
type Mismatch struct {
	Source, Target string
	Aspect         Aspect
	Text           string
	// Blocks says that the mismatch prevents a failover. It is false for a difference that Promote removes, that may be intended, or that
	// could not be checked for lack of a permission.
	Blocks bool
	// Unknown says that something could not be compared, so the target may not be ready although no difference was found. Blocks is then
	// true if the comparison has failed, as with a timeout.
	Unknown bool
	// Unchecked says that a comparison was not made, usually for lack of a permission. A [Verdict] refuses a planned failover for that.
	Unchecked bool

	permanent bool // the mirror will not remove the difference by itself, and an operator should know
	transient bool // the mirror's next sync pass should remove the difference
}

func (m Mismatch) String() string {
	return fmt.Sprintf("%s->%s: %s: %s", m.Source, m.Target, m.Aspect, m.Text)
}

// findings are the outcome of some checks of one flow.
type findings struct {
	found   []Mismatch
	results readiness.Results // the summary for each kind of state, from which the verdict is made
	// separate are the groups that are a separate application in the target, and separateAhead those of them that have read further there.
	// Both may have duplicates.
	separate, separateAhead []string
}

func (f *findings) merge(other findings) {
	f.found = append(f.found, other.found...)
	f.separate, f.separateAhead = append(f.separate, other.separate...), append(f.separateAhead, other.separateAhead...)
	f.results.Merge(other.results)
}

// severity says how much a mismatch matters for a failover.
type severity int

const (
	note             severity = iota // is only shown
	unknown                          // a note, and the readiness is unknown
	unchecked                        // the readiness is unknown, and a planned failover is refused
	pending                          // a note; the watchdog reports it if the mirror's next sync passes do not remove it
	warning                          // a note that the watchdog reports at once
	failedCheck                      // blocks until a comparison succeeds, and the readiness is unknown
	transientBlocker                 // blocks until the mirror's next sync pass
	blocker                          // blocks until an operator acts
)

func (c *comparison) add(level severity, format string, args ...any) {
	c.addAbout(c.kind, level, format, args...)
}

// addAbout adds a mismatch about a kind of state, and updates the result of that kind.
func (c *comparison) addAbout(kind copyrules.Kind, level severity, format string, args ...any) {
	c.found = append(c.found, Mismatch{Source: c.Source, Target: c.Target, Aspect: Aspect(kind.String()), Text: fmt.Sprintf(format, args...),
		Blocks:    level >= failedCheck,
		Unknown:   level == unknown || level == unchecked || level == failedCheck,
		Unchecked: level == unchecked,
		permanent: level == warning || level == blocker,
		transient: level == pending || level == failedCheck || level == transientBlocker,
	})
	switch r := &c.results[kind]; level {
	case unknown:
		r.Inconclusive = true
	case unchecked:
		r.Incomplete = true
	case failedCheck:
		r.Failed = true
	case transientBlocker, blocker:
		r.Differences++
	default:
		r.Noted = true
	}
}

// exclude records state that the flow's settings leave out. Such state is listed, but is not a mismatch.
func (c *comparison) exclude(kind copyrules.Kind, format string, args ...any) {
	c.results[kind].Excluded = append(c.results[kind].Excluded, fmt.Sprintf(format, args...))
}

// examined records that these kinds of state were checked. A kind that was never checked blocks a failover.
func (c *comparison) examined(kinds ...copyrules.Kind) {
	for _, kind := range kinds {
		c.results[kind].State = readiness.Checked
	}
}

// failoverExpected reports whether the comparison assumes that clients move to the target. A promotion and every verdict do, so that
// they agree. `mirror verify` and the watchdog do so only if the flow's settings provide for a failover.
func (c *comparison) failoverExpected() bool { return c.promoting || c.verdict || c.meantForFailover() }

// blockerIfFailoverExpected returns the severity of a difference that matters only to a failover.
func (c *comparison) blockerIfFailoverExpected() severity {
	if c.failoverExpected() {
		return blocker
	}
	return note
}
