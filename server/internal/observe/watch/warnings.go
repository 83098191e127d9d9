package watch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// lifetimes has how long a warning counts after it was last logged. The other kinds do not expire.
var lifetimes = map[logged.Kind]time.Duration{
	logged.RetriedSoon: time.Minute, logged.RetriedLater: 11 * time.Minute, logged.RetriedHourly: 65 * time.Minute,
	logged.ExpectedIncident: finding.EventRetention,
}

const (
	// An operation is failing after minFailures failures that span minFailing. Elections and restarts cause fewer.
	minFailures = 3
	minFailing  = time.Minute
	// maxStrayLogs bounds the directories that are remembered.
	maxStrayLogs = 100
)

// warningWatch turns the warnings that name an event into findings. It is safe for concurrent use.
type warningWatch struct {
	board *finding.Board
	node  int32
	files vfs.FS

	mu       sync.Mutex
	warnings map[string]warning // by subject
	strays   map[string]string  // the sentences, by directory
}

// warning is the history of one event.
type warning struct {
	kind        logged.Kind
	text        string
	count       int
	first, last time.Time
}

func (x warning) expired(now time.Time) bool {
	lifetime, expires := lifetimes[x.kind]
	return expires && now.Sub(x.last) > lifetime
}

func newWarningWatch(board *finding.Board, node int32, files vfs.FS) *warningWatch {
	w := &warningWatch{board: board, node: node, files: files, warnings: map[string]warning{}, strays: map[string]string{}}
	board.Add(finding.Source{Name: "the warnings in the log", Check: w.check})
	board.Add(finding.Source{Name: "the stray logs", Every: spaceEvery, Check: w.checkStrays})
	return w
}

// take notes a warning that the node logs.
func (w *warningWatch) take(e logged.Event, r slog.Record) {
	subject := finding.NodeSubject(w.node) + "/" + finding.Subject("warning", e.Name)
	text, dir := sentence(w.node, r), ""
	for a := range r.Attrs {
		switch a.Key {
		case "dir":
			dir = a.Value.String()
		case "client", "limit", "example", "reason", "err", "error": // in these warnings, none of them has the data of a record
			text += fmt.Sprintf("; %s %.300s", a.Key, cause(errors.New(a.Value.String())))
		}
	}
	if e.Kind == logged.Incident {
		w.board.Event(finding.NodeWarningLogged, subject, text)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.Kind == logged.StrayLog {
		if len(w.strays) < maxStrayLogs && w.strays[dir] == "" { // the first warning has the cause
			w.strays[dir] = text
		}
		return
	}
	earlier, known := w.warnings[subject]
	if !known || earlier.expired(r.Time) {
		earlier = warning{first: r.Time}
	}
	w.warnings[subject] = warning{kind: e.Kind, text: text, count: earlier.count + 1, first: earlier.first, last: r.Time}
}

func (w *warningWatch) check(_ context.Context, r *finding.Round) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for subject, x := range w.warnings {
		switch {
		case x.expired(time.Now()):
			delete(w.warnings, subject)
		case x.kind == logged.ExpectedIncident:
			r.Note(finding.NodeWarningLogged, subject, x.text)
		case x.kind == logged.IgnoredSetting:
			r.See(finding.NodeSettingIgnored, subject, x.text)
		case x.kind == logged.Unprotected:
			r.See(finding.AccessUnprotected, subject, x.text)
		case x.count >= minFailures && x.last.Sub(x.first) >= minFailing:
			r.See(finding.NodeOperationFailing, subject, x.text)
		}
	}
	return nil
}

// checkStrays reads the disk, so it does not hold the lock that logging needs.
func (w *warningWatch) checkStrays(_ context.Context, r *finding.Round) error {
	w.mu.Lock()
	strays := maps.Clone(w.strays)
	w.mu.Unlock()
	for dir, text := range strays {
		if _, err := w.files.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			r.See(finding.DiskStrayLog, finding.NodeSubject(w.node)+"/"+finding.Subject("dir", dir), text)
			continue
		}
		w.mu.Lock()
		delete(w.strays, dir)
		w.mu.Unlock()
	}
	return nil
}
