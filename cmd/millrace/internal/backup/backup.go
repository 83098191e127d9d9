// Package backup is `millrace backup` and `millrace topic undelete`.
package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Where a command finds the backup if its command line names none.
const locationVariable, locationKey = command.BackupVariable, command.BackupKey

const locationHelp = "LOCATION is a directory or s3://BUCKET/PREFIX. The default is $" + locationVariable + ", or " + locationKey +
	" of the profile."

// Command returns `millrace backup`.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Back up a running cluster, and restore it to a point in time",
		Long: `A backup copies the records, offsets and settings of Millrace or any Kafka cluster into a directory or a bucket. It writes a
restore point every 10 seconds. A point-in-time restore loads one of them into Millrace, preserves offsets and keeps transactions atomic.

A restore point is one of three kinds. An exact one contains only complete transactions. In a loose one, the last transactions may be
incomplete. In a partial one, records may be missing.`,
		GroupID: command.ClientGroup,
		Args:    cobra.ArbitraryArgs,
		RunE:    command.Parent,
	}
	cmd.AddCommand(runCommand(), statusCommand(), listCommand(), showCommand(), restoreCommand(), verifyCommand(), expireCommand(),
		serveCommand())
	return cmd
}

// defaultLocation returns where the environment or the properties say that the backup is, or "". As with the brokers' address, properties
// that the command line names take precedence over the environment, which takes precedence over a default profile.
func defaultLocation(properties *command.PropertyFlags) (string, error) {
	read, err := properties.Read()
	if err != nil {
		return "", err
	}
	configured := strings.TrimSpace(read.Properties[locationKey]) // a space at the end of a line cannot be seen
	if properties.Given() {
		return cmp.Or(configured, os.Getenv(locationVariable)), nil
	}
	return cmp.Or(os.Getenv(locationVariable), configured), nil
}

// withStore opens the store at a location, or at the default one for "".
func withStore(properties *command.PropertyFlags, location string, do func(store.Store) error) (err error) {
	if location == "" {
		if location, err = defaultLocation(properties); err != nil {
			return err
		}
	}
	if location == "" {
		return command.Usagef("no backup is named: give a directory or s3://BUCKET/PREFIX, or set $%s, or %s in the profile",
			locationVariable, locationKey)
	}
	s, err := store.Open(location)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// optionalLocation checks the arguments of a command that takes a location. An unset shell variable must not name the default backup.
func optionalLocation(cmd *cobra.Command, args []string) error {
	if len(args) == 1 && args[0] == "" {
		return command.Usagef("LOCATION is empty; give it a value, or leave it out")
	}
	return command.Arguments(0, 1, "the location of a backup")(cmd, args)
}

// onStore completes a command that takes a location and needs no cluster.
func onStore(cmd *cobra.Command, do func(store.Store) error) *cobra.Command {
	var properties command.PropertyFlags
	properties.Flags(cmd, cmd.Flags(), locationKey)
	cmd.Long += "\n\n" + locationHelp
	cmd.Args = optionalLocation
	cmd.RunE = func(_ *cobra.Command, args []string) error { return withStore(&properties, cmp.Or(args...), do) }
	return cmd
}

// span is a flag for a positive duration, which may be in days.
type span struct{ *time.Duration }

func (s span) Type() string { return "duration" }

func (s span) String() string { return command.DurationValue{To: s.Duration}.String() }

func (s span) Set(text string) error {
	if d, ok := amount.ParseDuration(text); ok && d > 0 {
		*s.Duration = d
		return nil
	}
	return errors.New("it is a time above 0, such as 30s, 12h or 7d")
}

// optionalSpan is a span that may be "off", which is 0.
type optionalSpan struct{ span }

func (s optionalSpan) Set(text string) error {
	if text == "off" {
		*s.Duration = 0
		return nil
	}
	return s.span.Set(text)
}

// parseThin reads --thin; "" is the zero value.
func parseThin(text string) (t format.Thin, _ error) {
	every, total, _ := strings.Cut(text, ":")
	switch {
	case text == "":
	case text == "off":
		t = backup.NoThinning
	case span{&t.Every}.Set(every) != nil || span{&t.For}.Set(total) != nil:
		return t, command.Usagef("--thin is PERIOD:TIME, such as 1d:365d, or off; not %q", text)
	}
	return t, nil
}

// parseRate reads --rate; "" is no limit.
func parseRate(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	return command.ParseRate("--rate", text)
}

// moment has the flags that choose a point.
type moment struct{ at, accept string }

func (m *moment) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.at, "at", "", "the last restore point at or before a `TIME`, such as 2026-12-26T11:40:00Z or -1h (default: the newest)")
	cmd.Flags().StringVar(&m.accept, "accept", "exact", "the weakest `KIND` of restore point to accept: exact, loose or partial")
	cmd.RegisterFlagCompletionFunc("accept",
		cobra.FixedCompletions([]string{"exact", "loose", "partial"}, cobra.ShellCompDirectiveNoFileComp))
}

// refuseEmpty refuses flags that were given without a value, as by an unset shell variable. Their defaults mean another request.
func refuseEmpty(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && (f.Value.String() == "" || f.Value.String() == "[]") {
			return command.Usagef("--%s is empty; give it a value, or leave it out", name)
		}
	}
	return nil
}

func (m *moment) read(cmd *cobra.Command, now time.Time) (at time.Time, accept format.Kind, err error) {
	if err := refuseEmpty(cmd, "at"); err != nil {
		return at, accept, err
	}
	if accept, err = format.ParseKind(m.accept); err != nil {
		return at, accept, command.Usagef("--accept: %v", err)
	}
	var ago time.Duration
	switch text, past := strings.CutPrefix(m.at, "-"); {
	case m.at == "":
	case past && (span{&ago}).Set(text) == nil:
		at = now.Add(-ago)
	default:
		command.NoteLocalTime(cmd, "--at")
		if at, err = command.ParseTime(m.at, now); err != nil {
			return at, accept, command.Usagef("--at: %v; it takes 2026-12-26T11:40:00Z, \"2026-12-26 11:40\" or -1h", err)
		}
	}
	if at.After(now.Add(5 * time.Second)) { // it would take the newest point, which has the damage that the user wants to undo
		return at, accept, command.Usagef("--at %s is %s, in the future; an hour ago is -1h", m.at, format.Stamp(at))
	}
	if !at.IsZero() && at.Nanosecond() == 0 && strings.Count(m.at, ":") >= 2 && !strings.Contains(m.at, ".") {
		at = at.Add(time.Second - 1) // times are printed in whole seconds, and a printed time must find its point
	}
	return at, accept, nil
}

// counting returns a function that shows the progress of a step.
func counting(line *command.ProgressLine, step string) func(done, total int) {
	return func(done, total int) {
		line.Line(fmt.Sprintf("%s: %s of %s", step, command.Grouped(int64(done)), command.Grouped(int64(total))))
	}
}

func count(n int, noun string) string { return command.Plural(int64(n), noun) }

func printEach(w io.Writer, label string, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, label, line)
	}
}
