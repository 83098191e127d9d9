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
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/kafka"
)

// level says what a result means for the migration. The command's help explains each.
type level string

const (
	blocker level = "blocker"
	change  level = "change"
	unknown level = "unknown"
	note    level = "note"
)

var levels = []level{blocker, change, unknown, note}

// statement is what holds for all subjects of a result.
type statement struct {
	Level level  `json:"level"`
	Area  string `json:"area"`
	Text  string `json:"text"`
}

type result struct {
	statement
	Subjects []string `json:"subjects"` // the settings, topics, users and so on; the text output names only some
}

// report is what `assess --output json` prints.
type report struct {
	Results    []result     `json:"results"`
	Plan       *sizing.Plan `json:"plan,omitempty"`
	Properties string       `json:"properties,omitempty"` // the converted file

	places map[statement]int // in Results
}

// add notes a result. Subjects with the same text share one, so that a thousand topics with one setting make one line.
func (r *report) add(l level, area, subject, format string, args ...any) {
	s := statement{l, area, fmt.Sprintf(format, args...)}
	if r.places == nil {
		r.places = map[statement]int{}
	}
	i, known := r.places[s]
	if !known {
		i = len(r.Results)
		r.places[s] = i
		r.Results = append(r.Results, result{s, []string{}})
	}
	if subject != "" {
		r.Results[i].Subjects = append(r.Results[i].Subjects, subject)
	}
}

// unseen notes why an area was not checked, unless err is nil.
func (r *report) unseen(area string, err error) {
	switch {
	case faults.Unsupported(err):
		r.add(unknown, area, "", "This version of Kafka cannot list them.")
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		r.add(unknown, area, "", "Not checked: the user needs Describe and DescribeConfigs on the cluster.")
	case err != nil:
		r.add(unknown, area, "", "Not checked: %v", faults.Explain(err))
	}
}

// finish prints the report, and returns an error if it has blockers.
func (r *report) finish(cmd *cobra.Command, out command.OutputFlag) error {
	if err := cmd.Context().Err(); err != nil {
		return err
	}
	slices.SortStableFunc(r.Results, func(a, b result) int {
		return cmp.Compare(slices.Index(levels, a.Level), slices.Index(levels, b.Level))
	})
	var blockers int64
	for i, found := range r.Results {
		r.Results[i].Subjects = command.List(slices.Compact(slices.Sorted(slices.Values(found.Subjects))))
		if found.Level == blocker {
			blockers++
		}
	}
	if err := out.Print(cmd, r, r.text()); err != nil || blockers == 0 {
		return err
	}
	return fmt.Errorf("the report has %s; the first is: %s", command.Plural(blockers, "blocker"), r.Results[0].Text)
}

func (r *report) text() string {
	var b strings.Builder
	for _, found := range r.Results {
		text := found.Text
		if len(found.Subjects) > 0 && found.Area == "settings" {
			text = strings.Join(found.Subjects, ", ") + ": " + text
		} else if len(found.Subjects) > 0 {
			text = kafka.SomeOf(found.Subjects) + ": " + text
		}
		head := fmt.Sprintf("%-8s %-13s ", found.Level, found.Area)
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
