package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// Label has the code and the subject of a finding, as `cluster mute` takes them, and its times.
func Label(w io.Writer, f finding.Finding) string {
	label := strings.TrimSpace(string(f.Code) + " " + f.Subject)
	if !f.Since.IsZero() {
		label += ", since " + Clock(new(f.Since.Local()))
	}
	if !f.Muted.IsZero() {
		label += ", muted until " + muteEnd(w, f.Muted)
	}
	return label
}

// Remedy adapts the commands in a remedy, or in the text of a finding, to this binary and this cluster.
func Remedy(text string, from *command.Connection) string {
	return strings.NewReplacer(
		"`millrace ", "`"+from.Called+" ",
		"--bootstrap-server ADDRESS", "--bootstrap-server "+command.Quoted(from.Address),
	).Replace(text)
}

// printFindings prints a list. A run of findings with one remedy has that remedy once, at its end.
func printFindings(w io.Writer, list []finding.Finding, from *command.Connection) {
	if len(list) == 0 {
		fmt.Fprint(w, "\nNo findings.\n")
		return
	}
	fmt.Fprint(w, "\nFindings:\n")
	for i, f := range list {
		fmt.Fprintf(w, "%-8s %s\n%-8s %s\n", f.Severity, Label(w, f), "", Remedy(f.Text, from))
		if f.Remedy != "" && (i+1 == len(list) || list[i+1].Code != f.Code || list[i+1].Remedy != f.Remedy) {
			fmt.Fprintf(w, "%-8s → %s\n", "", Remedy(f.Remedy, from))
		}
	}
}

func printServices(w io.Writer, services []finding.Service) {
	if len(services) == 0 {
		return
	}
	fmt.Fprintln(w)
	t := command.NewTable("SERVICE", "STATE", ">PROCESSES", "LAST HEARD")
	for _, s := range services {
		heard := "-"
		if !s.LastHeard.IsZero() {
			heard = Clock(new(s.LastHeard.Local()))
		}
		t.Add(s.Name, s.State, s.Processes, heard)
	}
	t.Print(w)
}

func printMutes(w io.Writer, mutes []finding.Mute) {
	if len(mutes) == 0 {
		return
	}
	fmt.Fprintln(w)
	t := command.NewTable("MUTED", "SUBJECT", "UNTIL", "BY")
	for _, m := range mutes {
		t.Add(m.Code, cmp.Or(m.Subject, "(all)"), muteEnd(w, m.Until), cmp.Or(m.By, "-"))
	}
	t.Print(w)
}

// threshold is the value of --check: the lowest severity that fails, or 0 without the flag.
type threshold finding.Severity

func (t *threshold) String() string {
	if *t == 0 {
		return ""
	}
	return finding.Severity(*t).String()
}

func (t *threshold) Type() string { return "LEVEL" }

func (t *threshold) Set(text string) error {
	for _, s := range []finding.Severity{finding.Unknown, finding.Warning, finding.Error} {
		if text == s.String() {
			*t = threshold(s)
			return nil
		}
	}
	return errors.New("it is unknown, warning or error")
}

// outcome returns the exit code of a list.
func (t threshold) outcome(list []finding.Finding) error {
	if t != 0 && health.Worst(list) >= finding.Severity(t) {
		return command.ExitCode(1)
	}
	return nil
}
