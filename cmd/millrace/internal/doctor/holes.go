package doctor

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
)

// judgeHoles reports the records that object storage lacks. status may be nil.
func judgeHoles(status *cluster.Status) []finding {
	if status == nil || len(status.TierHoles) == 0 {
		return nil
	}
	var shown []string
	for _, h := range status.TierHoles[:min(len(status.TierHoles), cluster.Named)] {
		shown = append(shown, fmt.Sprintf("%s-%d at %d to %d", h.Topic, h.Partition, h.From, h.To-1))
	}
	if len(status.TierHoles) > cluster.Named {
		shown = append(shown, "…")
	}
	return []finding{{isBroken, "partitions", "object storage lacks records of " + strings.Join(shown, ", "),
		"put the objects back; until then consumers get an error for these offsets"}}
}
