package backup

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/backup"
	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
)

func expireCommand() *cobra.Command {
	var (
		o   backup.ExpireOptions
		yes command.YesFlag
	)
	cmd := &cobra.Command{
		Use:   "expire [LOCATION]",
		Short: "Delete old points, and the records that only they need",
		Long: `Expire is for a backup whose own key may not delete. It keeps the newest exact point, and all points within --keep of the
newest one that is not partial. So a backup that has stopped loses nothing.`,
		Example: `  millrace backup expire --plan
  millrace backup expire s3://acme/prod --keep 3d`,
	}
	yes.Flag(cmd)
	cmd.Flags().Var(span{&o.Keep}, "keep", "how long a point is kept; at least 1d (default: as the backup was run)")
	cmd.Flags().BoolVar(&o.Plan, "plan", false, "count what would be deleted, and delete nothing")
	return onStore(cmd, func(s store.Store) error {
		if o.Keep > 0 && !o.Plan {
			if err := yes.Ask(cmd, "Delete the points of %s that are older than %s?", s, span{&o.Keep}); err != nil {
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
		return nil
	})
}
