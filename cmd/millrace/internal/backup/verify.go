package backup

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/backup"
	"github.com/millrace-io/millrace/internal/backup/store"
)

func verifyCommand() *cobra.Command {
	var share string
	cmd := &cobra.Command{
		Use:   "verify [LOCATION]",
		Short: "Check that every kept point can be restored",
		Long: `Verify checks that each needed object exists, and that no partition has a gap. --read-data also reads records and checks
them. It names the topics and times that a fault affects, and then exits with 1. It records damaged bytes in the store,
so that status reports them and the running backup copies those partitions anew.`,
		Example: `  millrace backup verify
  millrace backup verify s3://acme/prod --read-data 10%`,
	}
	cmd.Flags().StringVar(&share, "read-data", "0%", "the `PERCENT` of the records to read, chosen at random")
	return onStore(cmd, func(s store.Store) error {
		number, isPercent := strings.CutSuffix(share, "%")
		percent, err := strconv.ParseFloat(number, 64)
		if err != nil || !isPercent || !(percent >= 0 && percent <= 100) {
			return command.Usagef("--read-data is from 0%% to 100%%, not %q", share)
		}
		line := command.NewProgress(cmd.ErrOrStderr())
		v, err := backup.Verify(cmd.Context(), s, backup.VerifyOptions{ReadData: percent / 100, Progress: counting(line, "checking")})
		line.End()
		if err != nil {
			return err
		}
		for _, fault := range v.Faults {
			fmt.Fprintln(cmd.OutOrStdout(), "fault:", fault.String())
		}
		fmt.Fprintf(cmd.OutOrStdout(), "Checked %s and %s, and read %s of records: %s.\n",
			count(v.Points, "point"), count(v.Packs, "pack"), command.Size(v.BytesRead), count(len(v.Faults), "fault"))
		if len(v.Faults) > 0 {
			return errors.New("the backup is damaged. " + strings.Join(v.Advice(), " "))
		}
		return nil
	})
}
