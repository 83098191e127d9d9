package logdir

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// UncompactedPaths returns the paths that may have records of a topic, and that compaction does not reach: logs that were set aside, await their
// deletion or are being copied, and what the journal had of a missing log.
func (d *Dir) UncompactedPaths(topic string, id kafka.TopicID) (paths []string, err error) {
	entries, err := d.fs.ReadDir(d.Path)
	kept := fmt.Sprintf("%s%x-", keptPrefix, id[:])
	for _, e := range entries {
		if commitlog.IsSuffixedDirOf(e.Name(), topic) || strings.HasPrefix(e.Name(), kept) {
			paths = append(paths, d.File(e.Name()))
		}
	}
	return paths, err
}
