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

// expiredJSON is the output of `backup expire --output json`.
type expiredJSON struct {
	DryRun  bool       `json:"dryRun"`
	Points  int        `json:"points"`
	Objects int        `json:"objects"`
	Bytes   int64      `json:"bytes"`
	Oldest  *time.Time `json:"oldest"`
	Thinned int        `json:"thinned"`
	Locked  int        `json:"locked"`
	Spared  []string   `json:"spared"`
}

func expireCommand() *cobra.Command {
	var (
		o   backup.ExpireOptions
		out command.OutputFlag
		yes command.YesFlag
	)
	cmd := &cobra.Command{
		Use:   "expire [LOCATION]",
		Short: "Delete old restore points, and the records that only they need",
		Long: `Expire is for a backup whose own credentials lack permission to delete. It keeps the newest exact restore point, and all
restore points within --keep of the newest one that is not partial, so a backup that has stopped loses nothing. Before it expires the last
restore point that --prove has verified, it reads all records of the newest one.`,
		Example: `  millrace backup expire --plan
  millrace backup expire s3://acme/prod --keep 3d`,
	}
	out.Flag(cmd, "text")
	yes.Flag(cmd)
	cmd.Flags().Var(span{&o.Keep}, "keep", "how long a restore point is kept; at least 1d (default: the value that the backup ran with)")
	cmd.Flags().BoolVar(&o.Plan, "plan", false, "count what would be deleted, and delete nothing")
	cmd.Flags().BoolVar(&o.Plan, "dry-run", false, "the same as --plan")
	return onStore(cmd, func(s store.Store) error {
		if o.Keep > 0 && !o.Plan {
			if err := yes.Confirm(cmd, "Delete the points of %s that are older than %s?", s, span{&o.Keep}); err != nil {
				return err
			}
		}
		line, w := command.NewProgress(cmd.ErrOrStderr()), cmd.OutOrStdout()
		o.Progress = counting(line, "deleting")
		e, err := backup.Expire(cmd.Context(), s, o)
		line.End()
		if err != nil {
			return err
		}
		if out.JSON {
			return command.PrintJSON(w,
				expiredJSON{o.Plan, e.Points, e.Objects, e.Bytes, timeOf(e.Oldest), e.Thinned, e.Locked, list(e.Spared)})
		}
		fmt.Fprintf(w, "%s %s: %s, %s.\n", map[bool]string{true: "Would expire", false: "Expired"}[o.Plan],
			count(e.Points, "point"), count(e.Objects, "object"), command.Size(e.Bytes))
		if e.Oldest.Number > 0 {
			fmt.Fprintf(w, "The oldest kept point is of %s.\n", format.Stamp(e.Oldest.Time))
		}
		if e.Thinned > 0 {
			fmt.Fprintf(w, "--thin keeps %s.\n", count(e.Thinned, "earlier point"))
		}
		if e.Locked > 0 {
			fmt.Fprintf(w, "Object Lock still holds %s.\n", count(e.Locked, "object"))
		}
		printEach(w, "Some old points stay:", e.Spared)
		return nil
	})
}
