//go:build unix

package assess

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/sizing"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
)

// level says what a result means for the migration or the upgrade. The command's help explains each.
type level string

const (
	blocker level = "blocker"
	change  level = "change"
	unknown level = "unknown"
	manual  level = "manual" // in JSON, it is unknown with the field manual
	note    level = "note"
)

var levels = []level{blocker, change, unknown, manual, note}

// statement is the part of a result that all its subjects share.
type statement struct {
	Level level  `json:"level"`
	Area  string `json:"area"`
	Text  string `json:"text"`
	// Manual says that no permission or flag would let the command check this.
	Manual bool `json:"manual,omitempty"`
}

func (s statement) shownLevel() level {
	if s.Manual {
		return manual
	}
	return s.Level
}

type result struct {
	statement
	Subjects []string `json:"subjects"` // the settings, topics, users and so on; the text output names only some
}

// report is what `assess --output json` prints.
type report struct {
	Summary    string       `json:"verdict"`
	Results    []result     `json:"results"`
	Plan       *sizing.Plan `json:"plan,omitempty"`
	Properties string       `json:"properties,omitempty"` // the converted file

	ofUpgrade bool
	indexes   map[statement]int // in Results
}

// add notes a result. Subjects with the same text share one, so that a thousand topics with one setting make one line.
func (r *report) add(l level, area, subject, format string, args ...any) {
	s := statement{Level: l, Area: area, Text: fmt.Sprintf(format, args...), Manual: l == manual}
	if s.Manual {
		s.Level = unknown
	}
	if r.indexes == nil {
		r.indexes = map[statement]int{}
	}
	i, known := r.indexes[s]
	if !known {
		i = len(r.Results)
		r.indexes[s] = i
		r.Results = append(r.Results, result{s, []string{}})
	}
	if subject != "" {
		r.Results[i].Subjects = append(r.Results[i].Subjects, subject)
	}
}

// unseen notes why an area was not checked, unless err is nil.
func (r *report) unseen(area string, err error) {
	switch {
	case kafkaerr.Unsupported(err):
		r.add(unknown, area, "", "This version of Kafka cannot list them.")
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		r.add(unknown, area, "", "Not checked: the user needs Describe and DescribeConfigs on the cluster.")
	case err != nil:
		r.add(unknown, area, "", "Not checked: %v", kafkaerr.Explain(err))
	}
}

// finish prints the report, and returns an error if it has blockers.
func (r *report) finish(cmd *cobra.Command, out command.OutputFlag) error {
	if err := cmd.Context().Err(); err != nil {
		return err
	}
	slices.SortStableFunc(r.Results, func(a, b result) int {
		return cmp.Compare(slices.Index(levels, a.shownLevel()), slices.Index(levels, b.shownLevel()))
	})
	var blockers int64
	for i, found := range r.Results {
		r.Results[i].Subjects = command.List(slices.Compact(slices.Sorted(slices.Values(found.Subjects))))
		if found.Level == blocker {
			blockers++
		}
	}
	r.Summary = r.summary()
	if err := out.Print(cmd, r, r.text()); err != nil || blockers == 0 {
		return err
	}
	return fmt.Errorf("the report has %s; the first is: %s", command.Plural(blockers, "blocker"), r.Results[0].Text)
}

// summary says whether the migration or the upgrade can begin, and counts the results.
func (r *report) summary() string {
	n := map[level]int64{}
	for _, found := range r.Results {
		n[found.shownLevel()]++
	}
	goal := "migrate"
	if r.ofUpgrade {
		goal = "upgrade"
	}
	head := "Ready to " + goal
	switch {
	case n[blocker] > 0:
		head = "Not ready to " + goal
	case n[unknown] > 0:
		head += ", as far as it was checked"
	}
	return fmt.Sprintf("%s: %s, %s to plan, %s that could not run, and %s.", head, command.Plural(n[blocker], "blocker"),
		command.Plural(n[change], "change"), command.Plural(n[unknown], "check"), command.Plural(n[manual], "manual check"))
}

func (r *report) text() string {
	var b strings.Builder
	b.WriteString(r.summary() + "\n\n")
	for _, found := range r.Results {
		text := found.Text
		if len(found.Subjects) > 0 && found.Area == "settings" {
			text = strings.Join(found.Subjects, ", ") + ": " + text
		} else if len(found.Subjects) > 0 {
			text = kafka.SomeOf(found.Subjects) + ": " + text
		}
		head := fmt.Sprintf("%-8s %-13s ", found.shownLevel(), found.Area)
		command.Fill(&b, head, len(head), strings.Join(strings.Fields(text), " "))
	}
	if r.Plan != nil {
		b.WriteString("\n" + r.Plan.String())
	}
	if r.Properties == "" {
		return b.String()
	}
	var file strings.Builder
	for line := range strings.Lines(b.String()) {
		file.WriteString("# " + line)
	}
	return file.String() + "\n" + r.Properties
}
