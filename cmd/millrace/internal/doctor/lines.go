package doctor

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/host"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// line is one line of the doctor's output, about a cluster or a machine. Only the findings of a cluster have a code.
type line struct {
	host.Finding
	Code       finding.Code `json:"code,omitempty"`
	Subject    string       `json:"subject,omitempty"`
	Count      int          `json:"count,omitempty"`
	Since      time.Time    `json:"since,omitzero"`
	MutedUntil time.Time    `json:"muted_until,omitzero"`

	label string // the fields above, for people
}

// linesOf returns the findings and the passed checks of a report, by the part of the cluster. Parts that only nodes check come last.
func linesOf(w io.Writer, report *health.Report) (lines []line) {
	for _, p := range report.Passed {
		lines = append(lines, line{Finding: host.Finding{Level: host.Fine, About: p.About, Text: p.Text}})
	}
	for _, f := range report.Findings {
		level := f.Severity.String()
		if f.Severity == finding.Unknown {
			level = host.Skipped
		}
		lines = append(lines, line{Finding: host.Finding{Level: level, About: report.About(f), Text: f.Text, Advice: f.Remedy},
			Code: f.Code, Subject: f.Subject, Count: f.Count, Since: f.Since, MutedUntil: f.Muted, label: cluster.Label(w, f)})
	}
	rank := func(l line) int {
		if i := slices.Index(health.Parts, l.About); i >= 0 {
			return i
		}
		return len(health.Parts)
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.About, b.About)) })
	return lines
}

// printLines prints lines as JSON or as text. In text, a run of lines with one code and one advice has that advice once, at its end.
func printLines(w io.Writer, lines []line, out command.OutputFlag) (err error) {
	for i, l := range lines {
		if out.JSON {
			err = command.PrintJSON(w, l)
		} else {
			if i+1 < len(lines) && l.Code != "" && lines[i+1].Code == l.Code && lines[i+1].Advice == l.Advice {
				l.Advice = ""
			}
			err = l.print(w)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l line) print(w io.Writer) error {
	text := l.Text
	if l.label != "" {
		text += " [" + l.label + "]"
	}
	_, err := fmt.Fprintf(w, "%-8s %-11s %s\n", l.Level, l.About, text)
	if err == nil && l.Advice != "" {
		_, err = fmt.Fprintf(w, "%-8s %-11s → %s\n", "", "", l.Advice)
	}
	return err
}

// outcomeOf returns the exit code: 1 for an error that is not muted.
func outcomeOf(lines []line) error {
	if slices.ContainsFunc(lines, func(l line) bool { return l.Level == host.Broken && l.MutedUntil.IsZero() }) {
		return command.ExitCode(1)
	}
	return nil
}
