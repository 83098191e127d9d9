package backup

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// pointJSON is a restore point in the output of --output json.
type pointJSON struct {
	Number int64       `json:"number"`
	Time   time.Time   `json:"time"`
	Kind   format.Kind `json:"kind"`
}

func listCommand() *cobra.Command {
	var (
		out  command.OutputFlag
		when = moment{accept: "partial"}
		o    backup.ListOptions
	)
	cmd := &cobra.Command{
		Use:   "list [LOCATION]",
		Short: "List the restore points",
		Long:  "List prints the most recent restore points, oldest first. Pass one of their times to --at of a restore.",
		Example: `  millrace backup list
  millrace backup list --at -1h --count 50
  millrace backup list --every 1d --count 365`,
	}
	out.Flag(cmd, "text")
	cmd.Flags().StringVar(&when.at, "at", "", "end at a `TIME`, such as 2026-12-26T11:40:00Z or -1h (default: with the newest restore point)")
	cmd.Flags().Var(span{&o.Every}, "every", "list only the last restore point of each such period")
	cmd.Flags().IntVar(&o.Count, "count", 20, "how many restore points to list")
	return onStore(cmd, func(s store.Store) (err error) {
		if o.Count < 1 {
			return command.Usagef("--count is at least 1")
		}
		if o.At, _, err = when.read(cmd, time.Now()); err != nil {
			return err
		}
		points, unreadable, err := backup.List(cmd.Context(), s, o)
		if err != nil {
			return err
		}
		for _, err := range unreadable {
			fmt.Fprintln(cmd.ErrOrStderr(), "millrace: a point cannot be read:", err)
		}
		listing := out.Listing(cmd, "POINT", "TIME", "KIND")
		for _, h := range points {
			listing.Add(pointJSON{h.Number, h.Time, h.Kind}, h.Number, format.Exactly(h.Time), h.Kind.String())
		}
		return listing.End("The backup has no such point.")
	})
}
