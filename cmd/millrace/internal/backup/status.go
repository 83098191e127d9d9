package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

func statusCommand() *cobra.Command {
	var (
		out    command.OutputFlag
		maxAge time.Duration
		accept string
	)
	cmd := &cobra.Command{
		Use:   "status [LOCATION]",
		Short: "Show which times can be restored",
		Long: `Status reads the backup, and needs no cluster. It exits with 1 if no restore point is usable, if the newest is older than
--max-age, or if it finds that an object is lost. It also exits with 1 if the backup has missed records within --max-age or, without that
flag, within the retention period of restore points. After the cluster has lost all its topics at once, it exits with 1 for that retention
period.`,
		Example: `  millrace backup status s3://acme/prod
  millrace backup status --max-age 1m`,
	}
	out.Flag(cmd, "text")
	cmd.Flags().Var(span{&maxAge}, "max-age", "fail if the newest restore point is older than this")
	cmd.Flags().StringVar(&accept, "accept", "exact", "the weakest `KIND` of restore point that counts: exact, loose or partial")
	return onStore(cmd, func(at store.Store) error {
		kind, err := format.ParseKind(accept)
		if err != nil {
			return command.Usagef("--accept: %v", err)
		}
		s, err := backup.ReadStatus(cmd.Context(), at)
		if err != nil {
			return err
		}
		newest := [...]format.Header{s.Exact, s.Loose, s.Newest}[kind]
		if out.JSON {
			err = command.PrintJSON(cmd.OutOrStdout(), jsonOf(s))
		} else {
			printStatus(cmd.OutOrStdout(), s, newest)
		}
		switch {
		case err != nil:
			return err
		case len(s.Faults) > 0:
			return errors.New(s.Faults[0])
		case newest.Number == 0:
			return fmt.Errorf("the backup has no %s point", kind)
		case maxAge > 0 && time.Since(newest.Time) > maxAge:
			return fmt.Errorf("the newest %s point is older than %s", kind, span{&maxAge})
		case maxAge > 0 && time.Until(newest.Time) > max(maxAge, time.Minute): // a stopped backup would pass until then
			return fmt.Errorf("the newest %s point has a time in the future, so its age is unknown; check the clocks", kind)
		case s.Wiped:
			return errors.New("the source lost all its topics, and their points will expire; to keep those, back up to a new location")
		}
		period := cmp.Or(maxAge, s.Keep)
		missed, err := s.MissedSince(cmd.Context(), at, time.Now().Add(-period))
		if missed > 0 {
			return fmt.Errorf("the backup has missed %s within %s", command.Plural(missed, "record"), span{&period})
		}
		return err
	})
}

// statusJSON is the output of --output json. A time is null if there is no such restore point.
type statusJSON struct {
	ClusterID string               `json:"clusterId"`
	Oldest    *time.Time           `json:"oldest"`
	Exact     *time.Time           `json:"newestExact"`
	Loose     *time.Time           `json:"newestLoose"`
	Newest    *time.Time           `json:"newest"`
	Topics    int                  `json:"topics"`
	Groups    int                  `json:"groups"`
	Bytes     int64                `json:"bytes"`
	Missed    int64                `json:"missed"`
	KeepMs    int64                `json:"keepMs"`
	LockMs    int64                `json:"objectLockMs"`
	Deleted   map[string]time.Time `json:"deleted"`
	Reasons   []string             `json:"reasons"`
	Warnings  []string             `json:"warnings"`
	Faults    []string             `json:"faults"`
	Gaps      []gapJSON            `json:"gaps"`
	Thinned   int                  `json:"thinned"`
	Proved    *time.Time           `json:"proved"`
	LeftOut   string               `json:"leftOut"`
}

type gapJSON struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// timeOf returns nil if there is no such point.
func timeOf(h format.Header) *time.Time {
	if h.Number == 0 {
		return nil
	}
	return new(h.Time.UTC())
}

// list keeps an empty list from being printed as null.
func list(texts []string) []string { return append([]string{}, texts...) }

func jsonOf(s *backup.Status) statusJSON {
	deleted := map[string]time.Time{}
	for _, d := range s.Deleted {
		deleted[d.Name] = d.Time.UTC()
	}
	gaps := []gapJSON{}
	for _, g := range s.Gaps {
		gaps = append(gaps, gapJSON(g))
	}
	var proved *time.Time
	if !s.Proved.IsZero() {
		proved = new(s.Proved.UTC())
	}
	return statusJSON{s.ClusterID, timeOf(s.Oldest), timeOf(s.Exact), timeOf(s.Loose), timeOf(s.Newest), s.Topics, s.Groups, s.Bytes,
		s.Missed, s.Keep.Milliseconds(), s.Lock.Milliseconds(), deleted, list(s.Reasons), list(s.Warnings), list(s.Faults),
		gaps, s.Thinned, proved, s.Writer.LeftOut()}
}

func printStatus(w io.Writer, s *backup.Status, newest format.Header) {
	row := func(label string, texts ...string) { printEach(w, fmt.Sprintf("%-11s", label), texts) }
	point := func(h format.Header) string {
		return fmt.Sprintf("%s (%v ago), %s", format.Stamp(h.Time), time.Since(h.Time).Round(time.Second), h.Kind)
	}
	label := "Restorable"
	if slices.Contains(s.Broken, newest.Number) {
		label = "Damaged"
	}
	if newest.Number >= max(s.Oldest.Number, 1) {
		row(label, format.Stamp(s.Oldest.Time)+" to "+point(newest))
	} else if newest.Number > 0 { // it has outlived its neighbours as the last exact point
		row(label, point(newest))
	}
	for _, g := range s.Gaps {
		row("Gap", fmt.Sprintf("%s to %s (%s)", format.Stamp(g.From), format.Stamp(g.To), format.Span(g.To.Sub(g.From))))
	}
	if s.Thinned > 0 {
		row("Thinned", fmt.Sprintf("%s, from %s on", count(s.Thinned, "earlier point"), format.Stamp(s.OldestThinned.Time)))
	}
	for _, h := range []format.Header{s.Loose, s.Newest} {
		if h.Number > newest.Number {
			row("Newer", point(h))
			newest = h
		}
	}
	row("Not exact", s.Reasons...)
	row("Content", fmt.Sprintf("%s, %s, %s", count(s.Topics, "topic"), count(s.Groups, "group"), command.Size(s.Bytes)))
	if s.Lock > 0 {
		row("Kept", fmt.Sprintf("%s; Object Lock %s", span{&s.Keep}, span{&s.Lock}))
	} else if s.Keep > 0 {
		row("Kept", span{&s.Keep}.String())
	}
	if t := s.Writer.Thin; t.For > 0 {
		row("Then", fmt.Sprintf("a point of each %s, for %s", span{&t.Every}, span{&t.For}))
	}
	if !s.Proved.IsZero() {
		row("Proved", format.Stamp(s.Proved)+", when a point was last read whole")
	}
	if text := s.Writer.LeftOut(); text != "" {
		row("Left out", text)
	}
	for _, d := range s.Deleted {
		row("Deleted", d.Name+", "+format.Stamp(d.Time))
	}
	if s.Missed > 0 {
		text := command.Plural(s.Missed, "record") + " that the cluster deleted before they were copied"
		if s.Writer.Missed != "" {
			text += "; the last in " + s.Writer.Missed
		}
		row("Missed", text)
	}
	row("Warning", s.Warnings...)
	row("Fault", s.Faults...)
}
