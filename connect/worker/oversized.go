package worker

import (
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/task"
)

// lasting is an error that a restart does not heal before mended returns true.
type lasting struct {
	error
	mended func() bool
}

func (l lasting) Unwrap() error { return l.error }

// judgeSize keeps a source from restarting into a row or a record that is too large. Each try would read it again, write the records
// since the last position again, and show the task as running meanwhile.
func (r *run) judgeSize(err error, props map[string]string) error {
	if errors.Is(err, connect.ErrTooLarge) {
		return permanent{fmt.Errorf("%w. The task stays failed until it is restarted or its configuration changes", err)}
	}
	topic, size, refused := task.RefusedAsTooLarge(err)
	if !refused {
		return err
	}
	ask := r.w.clients.limit(props)
	limit := ask(r.ctx, topic)
	if limit == 0 || limit >= size { // it is unknown, or not the cause
		return err
	}
	return lasting{err, func() bool { return limitChanged(limit, ask(r.ctx, topic)) }}
}

// limitChanged compares two look-ups of a topic's limit. One that has failed gives 0, which says nothing about the limit.
func limitChanged(before, now int32) bool { return now != 0 && now != before }
