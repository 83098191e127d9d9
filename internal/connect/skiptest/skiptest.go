// Package skiptest counts, for tests, the records that the tasks of a connector report as skipped.
package skiptest

import (
	"context"
	"sync/atomic"

	"github.com/millrace-io/millrace/connect"
)

// Count is a number of skipped records.
type Count struct{ atomic.Int64 }

// Watch counts for a task that is not open yet.
func (c *Count) Watch(t *connect.TaskContext) {
	*t = connect.NewSourceContext(t.Log, t.Connector, t.Task, &host{task: *t, count: c}).TaskContext
}

// Source returns a class whose tasks are watched.
func (c *Count) Source(class connect.Source) connect.Source {
	open := class.Open
	class.Open = func(ctx context.Context, config connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
		c.Watch(&t.TaskContext)
		return open(ctx, config, t)
	}
	return class
}

type host struct {
	connect.SourceHost
	task  connect.TaskContext
	count *Count
}

func (h *host) Go(what string, f func(context.Context) error) { h.task.Go(what, f) }
func (h *host) Event(what string, args ...any)                { h.task.Event(what, args...) }
func (h *host) Skipped(records int, _ string)                 { h.count.Add(int64(records)) }
