package watch

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/finding"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// errorsWithCodes begin the messages whose conditions have findings of their own, which go when the condition does.
var errorsWithCodes = []string{
	// disk.failed, disk.full, disk.stalled
	"a log directory is offline", "log directory failed and is offline", "disk full: ", "a sync of the disk hangs", "a write to a log hangs",
	"no other broker can take over", "resigning all partition leaderships", "resigning the partition leaderships of a log directory",
	// replica.damaged, disk.damage_found
	"a log is damaged below", "files of a log were deleted from outside the broker", "a replica could not be created", "log segments are missing",
	"a log segment is corrupt", "the scrubber found damage", "the scrubber cannot read a log", "the scrubber has aborted its checksum scan",
	// tier.*
	"object storage fails", "a corrupt segment cannot be uploaded to object storage", "a tiered segment is corrupt", "object storage lacks records",
	"cannot rebuild the index of a tiered segment", "this broker has no object storage",
	// partition.compaction_stalled, coordinator.stalled, group.dead_letters_lost, node.tls_unusable
	"a log cannot be compacted", "a coordinator could not load its partition", "writing records to the dead-letter queue",
	"the new TLS settings cannot be used",
}

// errorWatch is the handler of a node's log. It puts every other error on the board, so that none is only in the log, and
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
	switch {
	case r.Level < slog.LevelWarn:
	case r.Level < slog.LevelError:
		w.warnings.take(r)
	case !slices.ContainsFunc(errorsWithCodes, func(start string) bool { return strings.HasPrefix(r.Message, start) }):
		w.board.Event(finding.NodeErrorLogged, finding.NodeSubject(w.node)+"/"+finding.Subject("error", errorName(r.Message)), sentence(w.node, r))
	}
	if !w.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return w.Handler.Handle(ctx, r)
}

// errorWords is how many words of its message name an error.
const errorWords = 6

func errorName(message string) string {
	for _, released := range releasedNames {
		if strings.HasPrefix(message, released.start) {
			return released.name
		}
	}
	words := strings.FieldsFunc(strings.ToLower(message), func(r rune) bool { return r < 'a' || r > 'z' })
	return strings.Join(words[:min(len(words), errorWords)], "-")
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
