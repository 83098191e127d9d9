package observe

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
)

// Progress is what the coordinator's last check found for one group. It is immutable.
type Progress struct {
	Assessment *grouplag.Finding // nil if the lag is unknown
	Overdue    bool              // see grouplag.Pace.Overdue
	Members    int
	Topics     []string
	// WithoutCommit is that of grouplag.Total.
	WithoutCommit int64
	// Drained has the committed offsets after which a log has only transaction markers, aborted records or an open transaction.
	Drained map[kafka.TopicPartition]int64
}
