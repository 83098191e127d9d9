package scrub

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A pass over a large disk takes weeks. If each start began with the first log, a node that is restarted more often would never check its
// last ones. So the scrubber saves how far it has got in the order of the logs' names, and the next pass begins after that log.
//
// The file is advisory: it is written without fsync, and a pass begins with the first log if it is missing or names no log.

// positionFile has one line with the name of a log, such as "orders-3".
const positionFile = "millrace-scrub-position"

// saveEveryBytes is how many bytes the scrubber checks between two writes of positionFile, so that many small logs do not
// cause a write each.
const saveEveryBytes = 1 << 20

// position tracks how far one pass has got. The pass may check a log ahead of its turn, which does not move the position past logs
// that are still unchecked.
type position struct {
	dir *logdir.Dir
	// remaining are the logs after the position, in the order of their names. checked marks those among them that are done.
	remaining []*logdir.Log
	checked   map[*logdir.Log]bool
	// savedAt is Scrubber.CheckedBytes at the last write of the file.
	savedAt int64
	// saves counts the writes of the file in this pass.
	saves int
}

// resume returns the position at which a pass begins. The pass starts after the saved log, and wraps around to the logs
// up to that one.
func resume(dir *logdir.Dir, checkedBytes int64) *position {
	logs, first := dir.Logs(), 0
	if text, err := vfs.ReadFile(dir.FS(), dir.File(positionFile)); err == nil {
		saved := strings.TrimSpace(string(text))
		first = slices.IndexFunc(logs, func(l *logdir.Log) bool { return l.Name().String() == saved }) + 1
	}
	return &position{dir: dir, remaining: slices.Concat(logs[first:], logs[:first]), checked: map[*logdir.Log]bool{}, savedAt: checkedBytes}
}

// begin notes that the check of a log begins. The first large log of a pass is saved as if it were done, so a restart during its check
// moves it to the end of the next pass. Otherwise a log that takes longer than the time between restarts would keep all others unchecked.
func (p *position) begin(l *logdir.Log, checkedBytes int64) {
	if p.saves == 0 && l == p.remaining[0] && l.Records().Size() >= saveEveryBytes {
		p.save(l, checkedBytes)
	}
}

// advance notes that a log is done, and saves the position if it has moved.
func (p *position) advance(done *logdir.Log, checkedBytes int64) {
	p.checked[done] = true
	var last *logdir.Log
	for len(p.remaining) > 0 && p.checked[p.remaining[0]] {
		last = p.remaining[0]
		p.remaining = p.remaining[1:]
		delete(p.checked, last)
	}
	if last != nil && checkedBytes-p.savedAt >= saveEveryBytes {
		p.save(last, checkedBytes)
	}
}

// save makes the next pass begin after a log.
func (p *position) save(last *logdir.Log, checkedBytes int64) {
	p.saves++
	p.savedAt = checkedBytes
	if err := vfs.WriteFile(p.dir.FS(), p.dir.File(positionFile), []byte(last.Name().String()+"\n")); err != nil {
		p.dir.Logger().Debug("the position of the scrubber was not saved", "dir", p.dir.Path, "err", err)
	}
}
