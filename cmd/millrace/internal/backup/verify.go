package backup

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

func verifyCommand() *cobra.Command {
	var (
		out   command.OutputFlag
		o     backup.VerifyOptions
		share string
	)
	cmd := &cobra.Command{
		Use:   "verify [LOCATION]",
		Short: "Check that every kept restore point can be restored",
		Long: `Verify checks that each needed object exists, and that no partition has a gap. --read-data also reads records and checks
them. It names the topics and times that a problem affects, and then exits with 1. It records damaged bytes in the store,
so that status reports them and the running backup copies those partitions again.`,
		Example: `  millrace backup verify
  millrace backup verify s3://acme/prod --read-data 10%`,
	}
	cmd.Flags().StringVar(&share, "read-data", "0%", "the `PERCENT` of the records to read, chosen at random")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "report the problems, and record nothing in the store")
	out.Flag(cmd, "text")
	return onStore(cmd, func(s store.Store) error {
		number, isPercent := strings.CutSuffix(share, "%")
		percent, err := strconv.ParseFloat(number, 64)
		if err != nil || !isPercent || !(percent >= 0 && percent <= 100) {
			return command.Usagef("--read-data is from 0%% to 100%%, not %q", share)
		}
		line := command.NewProgress(cmd.ErrOrStderr())
		o.ReadData, o.Progress = percent/100, counting(line, "checking")
		v, err := backup.Verify(cmd.Context(), s, o)
		line.End()
		if err != nil {
			return err
		}
		if out.JSON {
			err = command.PrintJSON(cmd.OutOrStdout(), verifiedOf(v))
		} else {
			printVerified(cmd.OutOrStdout(), v)
		}
		if len(v.Faults) > 0 {
			return errors.New("the backup is damaged. " + strings.Join(v.Advice(), " "))
		}
		return err
	})
}

func printVerified(w io.Writer, v *backup.Verified) {
	for _, fault := range v.Faults {
		fmt.Fprintln(w, "fault:", fault.String())
	}
	fmt.Fprintf(w, "Checked %s and %s, and read %s of records: %s.\n",
		count(v.Points, "point"), count(v.Packs, "pack"), command.Size(v.BytesRead), count(len(v.Faults), "fault"))
}

// verifiedJSON is the output of `backup verify --output json`.
type verifiedJSON struct {
	Points    int         `json:"points"`
	Packs     int         `json:"packs"`
	PacksRead int         `json:"packsRead"`
	BytesRead int64       `json:"bytesRead"`
	Faults    []faultJSON `json:"faults"`
	Advice    []string    `json:"advice"`
}

type faultJSON struct {
	Problem string    `json:"problem"`
	Topics  []string  `json:"topics"`
	From    time.Time `json:"from,omitzero"`
	To      time.Time `json:"to,omitzero"`
}

func verifiedOf(v *backup.Verified) verifiedJSON {
	faults := []faultJSON{}
	for _, f := range v.Faults {
		faults = append(faults, faultJSON{f.Problem, list(f.Topics()), f.From, f.To})
	}
	return verifiedJSON{v.Points, v.Packs, v.PacksRead, v.BytesRead, faults, list(v.Advice())}
}
