package logdir

import (
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// What a move between directories leaves behind when it does not complete. Operators move replicas away from failing disks, so a
// partial copy may be all that is left of a log. It is deleted only while its original is there.

// partialCopy is the directory of a copy that a stop interrupted.
type partialCopy struct {
	name      string
	partition kafka.TopicPartition
}

const keptCopyWarning = "a replica was being moved between log directories, but its current log is missing or offline, so " +
	"its partial copy was set aside as a stray log; delete the directory when nothing in it is needed"

// KeepAsStray ends a copy whose original has gone offline, and keeps it as a stray.
func (c *FutureLog) KeepAsStray() {
	d := c.dir
	defer d.futureLogs.setGrowing(c.name, false)
	if c.Flush() != nil {
		return // the next start finds the copy
	}
	renamed, err := c.Records().CloseAndRename(commitlog.StrayDirName(c.from.name))
	if c.check(err) == nil && renamed != "" {
		d.sync.dirChanged()
		d.log.Warn(keptCopyWarning, "partition", c.from.name, "dir", renamed)
	}
}
