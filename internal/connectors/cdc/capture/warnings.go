package capture

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
)

// Warnings is the log of the code that makes records. It keeps the last warning of each kind for the task's report.
type Warnings struct {
	slog.Handler
	last map[string]slog.Record // by message
}

// Enabled implements slog.Handler. The report does not depend on the level of the worker's log.
func (w Warnings) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }

// Handle implements slog.Handler.
func (w Warnings) Handle(ctx context.Context, r slog.Record) error {
	w.last[r.Message] = r.Clone()
	if !w.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return w.Handler.Handle(ctx, r)
}

func (w Warnings) findings() (all []string) {
	for _, message := range slices.Sorted(maps.Keys(w.last)) {
		var details []string
		for a := range w.last[message].Attrs {
			details = append(details, fmt.Sprintf("%s: %.300s", a.Key, a.Value))
		}
		all = append(all, fmt.Sprintf("Warning: %s (%s). The worker's log has each case.", message, strings.Join(details, ", ")))
	}
	return all
}
