package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// warnOfUnits warns of a number in the wrong unit, in every flag whose help calls its value a POSITION or a TIME. Such a number is
// valid, but selects all records or none.
func warnOfUnits(cmd *cobra.Command, _ []string) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		kind, _ := pflag.UnquoteUsage(f)
		digits, marked := strings.CutPrefix(f.Value.String(), "@")
		n, err := strconv.ParseInt(digits, 10, 64)
		isTime := marked || kind == "TIME"
		switch {
		case err != nil || kind != "POSITION" && kind != "TIME":
		case isTime && plausibleSeconds(n):
			// Verdict: harmless.
			command.Warn(cmd, fmt.Sprintf("--%s %s is in 1970, because times are in milliseconds; for seconds, write %[2]s000", f.Name, f.Value))
		case !isTime && plausibleSeconds(n/1000):
			// Verdict: harmless.
			command.Warn(cmd, fmt.Sprintf("--%s %d is an offset; for a time, write @%[2]d", f.Name, n))
		}
	})
}

// plausibleSeconds reports whether a number of seconds since 1970 is between the years 2001 and 2096.
func plausibleSeconds(n int64) bool { return n >= 1e9 && n < 4e9 }
