package logdir

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// mayGoOffline has the failures after which a log or the directory may be offline. They are those of doc.go, under the same names.
var mayGoOffline = map[string]func(f failure, cause error) bool{
	"An I/O error":  func(f failure, _ error) bool { return f.err == "EIO" },
	"A failed sync": func(f failure, _ error) bool { return f.err == "ENOSPC" && f.op&(vfs.OpSync|vfs.OpSyncDir) != 0 },
	"A change half done": func(f failure, cause error) bool {
		return f.outlastsReserve() && f.op&(vfs.OpRename|vfs.OpTruncate) != 0 && halfDone.MatchString(cause.Error())
	},
	"A stray log": func(f failure, cause error) bool {
		return f.outlastsReserve() && f.op == vfs.OpRename && strings.Contains(cause.Error(), " as a stray log: ")
	},
	"A new log": func(f failure, cause error) bool { return f.outlastsReserve() && cause == errNotCreated },
}

var (
	halfDone      = regexp.MustCompile(`: (truncate|name a compacted segment|append): `)
	errNotCreated = errors.New("a log was not created")
)

func (f failure) outlastsReserve() bool { return f.err == "ENOSPC" && f.lasts != once }

// judgeOffline fails the test unless the failure is a reason for the node to be offline.
func (x *trial) judgeOffline(cause error) {
	if x == nil || cause == nil {
		return
	}
	for _, applies := range mayGoOffline {
		if x.hasFailed() && applies(x.failure, cause) {
			return
		}
	}
	x.life.t.Errorf("the node is offline: %v\n%s", cause, x.life.node.logs)
}

// offline returns why a log takes no records, or nil.
func (l *life) offline() (cause error) {
	if l.node.d.Offline() {
		return *l.node.d.failure.Load()
	}
	for _, tp := range l.names() {
		r := l.replica(tp)
		if r.log == nil {
			cause = errNotCreated // unless another log has a cause
			continue
		}
		if !r.Usable() {
			return fmt.Errorf("%s is not usable", tp)
		}
		if err := r.log.Err(); err != nil {
			return err
		}
	}
	return cause
}
