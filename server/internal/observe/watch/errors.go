package watch

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// errorWatch is the handler of a node's log. It puts errors on the board, so that none is only in the log, and
// passes the warnings to a warningWatch.
type errorWatch struct {
	slog.Handler
	board    *finding.Board
	node     int32
	warnings *warningWatch
}

// Enabled implements slog.Handler.
func (w errorWatch) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || w.Handler.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (w errorWatch) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn {
		w.report(r)
	}
	if !w.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return w.Handler.Handle(ctx, r)
}

// report raises the finding of a warning or an error, if it has one.
func (w errorWatch) report(r slog.Record) {
	e, declared := logged.Of(r)
	if !declared && r.Level >= slog.LevelError {
		e = libraryError(r.Message)
	}
	switch e.Kind {
	case 0, logged.Reported:
	case logged.Error:
		w.board.Event(finding.NodeErrorLogged, finding.NodeSubject(w.node)+"/"+finding.Subject("error", e.Name), sentence(w.node, r))
	default:
		w.warnings.take(e, r)
	}
}

// libraryError names an error of a library, such as Raft, by its first words, because a library cannot declare an event.
func libraryError(message string) logged.Event {
	const maxWords = 6
	words := strings.FieldsFunc(strings.ToLower(message), func(r rune) bool { return r < 'a' || r > 'z' })
	return logged.Event{Kind: logged.Error, Name: strings.Join(words[:min(len(words), maxWords)], "-")}
}

// sentence has the message, and the attributes that say where. The others may have a client's data.
func sentence(node int32, r slog.Record) string {
	text := fmt.Sprintf("node %d has logged: %s", node, r.Message)
	r.Attrs(func(a slog.Attr) bool {
		switch a.Key {
		case "topic", "partition", "dir", "directory", "file", "setting", "key", "node", "broker", "listener":
			text += fmt.Sprintf("; %s %s", a.Key, a.Value)
		}
		return true
	})
	return text
}

// WithAttrs implements slog.Handler.
func (w errorWatch) WithAttrs(attrs []slog.Attr) slog.Handler {
	w.Handler = w.Handler.WithAttrs(attrs)
	return w
}

// WithGroup implements slog.Handler.
func (w errorWatch) WithGroup(name string) slog.Handler {
	w.Handler = w.Handler.WithGroup(name)
	return w
}

// Logger returns a logger that also reports what it logs as findings of a node.
func Logger(log *slog.Logger, board *finding.Board, node int32, files vfs.FS) *slog.Logger {
	return slog.New(errorWatch{log.Handler(), board, node, newWarningWatch(board, node, files)})
}
