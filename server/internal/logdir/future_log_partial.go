package logdir

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// This file handles the future log that remains when a move between log directories (KIP-113) does not complete. Operators move
// replicas away from failing disks, so this partial copy may be all that is left of a log. It is therefore deleted only if the
// original log is available, and is otherwise renamed as a stray log, which stays on the disk for the operator.

// partialCopy is the directory of a future log whose move was interrupted by a shutdown or a crash.
type partialCopy struct {
	name      string
	partition kafka.TopicPartition
}

const keptCopyWarning = "a replica was being moved between log directories, but its current log is missing or offline, so " +
	"its partial copy was set aside as a stray log; delete the directory when nothing in it is needed"

// KeepAsStray ends a move whose original log has gone offline, and renames the future log as a stray log.
func (c *FutureLog) KeepAsStray() {
	d := c.dir
	defer d.futureLogs.setGrowing(c.name, false)
	if c.Flush() != nil {
		return // the next start finds the copy
	}
	renamed, err := c.Records().CloseAndRename(commitlog.StrayDirName(c.from.name))
	if c.check(err) == nil && renamed != "" {
		d.sync.dirChanged()
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Warn(keptCopyWarning, logged.StrayDirectory, "partition", c.from.name, "dir", renamed)
	}
}
