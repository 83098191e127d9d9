package records

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Times from 2001 to 2286 have ten digits in seconds, and thirteen in milliseconds.
const (
	minEpochSeconds = 1_000_000_000
	maxEpochSeconds = 10 * minEpochSeconds
)

// findBound returns the offsets of --from or --to. It warns of a number that seems to have the wrong unit.
func findBound(cmd *cobra.Command, flag string, at offsets.Position, leaders offsets.Leaders,
	spans map[kafka.TopicPartition]offsets.Span) (offsets.Map, error) {
	command.NoteLocalTime(cmd, flag)
	var end int64
	for _, s := range spans {
		end = max(end, s.End)
	}
	switch {
	case at.Kind == offsets.Time && minEpochSeconds <= at.N && at.N < maxEpochSeconds:
		cmd.PrintErrf("millrace: %s @%d counts milliseconds, so it is on %s; for seconds, write @%d000\n",
			flag, at.N, time.UnixMilli(at.N).UTC().Format(time.DateOnly), at.N)
	case at.Kind == offsets.Offset && at.N >= minEpochSeconds && at.N/2 > end:
		cmd.PrintErrf("millrace: %s %d is an offset, far beyond the end (%s); a time is @ and milliseconds since 1970\n",
			flag, at.N, command.Grouped(end))
	}
	return scan.Find(cmd.Context(), leaders, at, spans)
}
