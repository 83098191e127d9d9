package apply

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// Outcome says what a run has done to a resource.
type Outcome string

// The outcomes, in the order of the summary.
const (
	Created   Outcome = "created"
	Changed   Outcome = "changed"
	Deleted   Outcome = "deleted"
	Unchanged Outcome = "unchanged"
	Skipped   Outcome = "skipped"
	Failed    Outcome = "failed"
	// NotDeclared is a resource that exists and that no file names. It is only listed.
	NotDeclared Outcome = "undeclared"
)

// Result is a line of `apply --output json`.
type Result struct {
	Kind    string   `json:"kind"`
	Name    string   `json:"name"`
	File    string   `json:"file"`
	Line    int      `json:"line"`
	Outcome Outcome  `json:"outcome"`
	Changes []Change `json:"changes,omitempty"` // with an error: those that were made before it
	Notes   []string `json:"notes,omitempty"`
	Error   string   `json:"error,omitempty"`
	DryRun  bool     `json:"dryRun,omitempty"`
}

// Change is one difference. What is added has no From, and what is removed has no To. What may be secret has neither.
type Change struct {
	What string `json:"what"`
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
}

func (c Change) String() string {
	switch {
	case c.From == "" && c.To == "":
		return c.What
	case c.From == "":
		return c.What + " " + c.To
	case c.To == "":
		return "removed " + c.What + " " + c.From
	}
	return c.What + " " + c.From + " → " + c.To
}

const (
	nameWidth = 24  // of the kind with the name
	lineWidth = 120 // beyond it each change has a line of its own
)

// Text returns the result for people, in whole lines, without its error. It is empty if there is nothing to say.
func (r Result) Text() string {
	var lines []string
	for _, c := range r.Changes {
		lines = append(lines, c.String())
	}
	verb, joined := "", strings.Join(lines, ", ")
	if r.Outcome == Created || r.Outcome == Deleted || r.Outcome == NotDeclared {
		verb = string(r.Outcome)
	}
	if len(lines) > 0 && nameWidth+len(verb)+3+utf8.RuneCountInString(joined) <= lineWidth {
		lines = []string{strings.TrimPrefix(verb+": "+joined, ": ")}
	} else if verb != "" {
		lines = append([]string{verb}, lines...)
	}
	label := "note: "
	if r.Outcome == Skipped {
		label = "skipped: "
	}
	for _, note := range r.Notes {
		lines = append(lines, label+note)
	}
	var text strings.Builder
	head := r.Kind + " " + r.Name
	for _, line := range lines {
		if strings.ContainsFunc(line, unicode.IsControl) { // of a value
			line = strconv.Quote(line)
		}
		fmt.Fprintf(&text, "%-*s %s\n", nameWidth, head, line)
		head = ""
	}
	return text.String()
}

// Failure returns the error in one line with its location, or "".
func (r Result) Failure() string {
	if r.Error == "" {
		return ""
	}
	return fmt.Sprintf("%s:%d: %s %s: %s", r.File, r.Line, r.Kind, r.Name, strings.Join(strings.Fields(r.Error), " "))
}

// Tally counts the resources of a run by their outcome.
type Tally map[Outcome]int

// Differs reports whether a resource did not match.
func (t Tally) Differs() bool { return t[Created]+t[Changed]+t[Deleted] > 0 }

func (t Tally) String() string {
	var parts []string
	for _, o := range []Outcome{Created, Changed, Deleted, Unchanged, Skipped, Failed, NotDeclared} {
		if t[o] > 0 {
			parts = append(parts, amount.Grouped(int64(t[o]))+" "+string(o))
		}
	}
	if len(parts) == 0 {
		return "No resources"
	}
	return strings.Join(parts, ", ")
}
