package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/scan"
)

// checkTimeout is how long Check waits for the instance to reach the end of its topic.
const checkTimeout = 5 * time.Second

// Check returns the error that keeps a started instance from working, or nil. It asks the topic's leader for the log end offset, because a
// reader that gets no records cannot tell that it is behind. position is how far the instance has read.
func (r *Registry) Check(ctx context.Context) (position int64, obstacle error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	j := r.log
	tail := scan.Tail{Client: j.tails, Topic: j.topic, Isolation: scan.Uncommitted}
	_, err := tail.Sync(ctx, j)
	j.mu.Lock()
	defer j.mu.Unlock()
	switch _, deleted := errors.AsType[*scan.Missing](err); {
	case deleted:
		obstacle = errors.New("its topic was deleted, and the schemas are only in memory")
	case err != nil:
		obstacle = fmt.Errorf("it cannot read its topic to the end: %w", kafkaerr.Explain(err))
	case j.rewritten != nil:
		obstacle = errors.New("its schemas are only in memory, and the new topic does not take them")
	case r.leader.Load().url == "" && !r.cfg.Follower:
		obstacle = fmt.Errorf("it waits for its group %s to elect a leader", r.cfg.Group)
	}
	return j.next, obstacle
}

// Topic returns the name of the topic with the schemas.
func (r *Registry) Topic() string { return r.cfg.Topic }
