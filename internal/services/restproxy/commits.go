package restproxy

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// committed returns the offsets of a group.
func (p *Proxy) committed(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	var all kadm.OffsetResponses
	err := kafkaerr.Settled(ctx, func() (err error) {
		all, err = p.groupAdmin().FetchOffsets(ctx, group)
		return err
	})
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	return all, err
}

// finish tells the consumer that the client has processed all records that it was given. Before the first request for records, it leaves
// out the positions that equal the group's committed offsets, since the instance has only inherited them. The caller holds i.work.
func (i *instance) finish() {
	if i.stage == reading {
		i.consumer.FinishAll(cursor.Every)
	} else {
		i.consumer.FinishAll(cursor.Moved)
	}
}

// mark makes the positions eligible for the automatic commit, because the client has sent a new request since it got their records. The
// caller holds i.work.
func (i *instance) mark() {
	i.settle()
	if i.policy.Commits == cursor.Automatic {
		i.finish()
	}
}

// commitPositions commits the current positions of the instance. The caller holds i.work.
func (i *instance) commitPositions(ctx context.Context) error {
	if i.consumer == nil {
		return nil
	}
	i.settle()
	return i.outlastRebalance(ctx, func() error {
		if i.consumer.Unstored() != nil {
			_ = i.consumer.ResolvePositions(ctx) // Unstored has the error, if it lasts
		}
		before := i.consumer.Unstored() // of positions that finish leaves out, and a lookup may return meanwhile
		i.finish()
		return cmp.Or(i.consumer.Commit(ctx), before, i.consumer.Unstored())
	})
}

// commitNamed commits offsets that the client has named. The caller holds i.work.
func (i *instance) commitNamed(ctx context.Context, offsets map[cursor.Partition]live.Named) error {
	if i.stage == removed {
		return noInstance()
	}
	if i.consumer == nil {
		if err := i.open(); err != nil {
			return err
		}
		defer i.leave(false)
	}
	err := i.outlastRebalance(ctx, func() error { return i.consumer.CommitNamed(ctx, offsets) })
	if err != nil || i.stage == reading {
		return err
	}
	for p := range offsets { // Java's consumer looks for the group's offsets at its first poll, so it would begin at these
		i.consumer.Reload(p)
	}
	return nil
}

// outlastRebalance repeats the commit of a member for a while, as long as its group rebalances. The caller holds i.work.
func (i *instance) outlastRebalance(ctx context.Context, commit func() error) error {
	for deadline := time.Now().Add(2 * requestTimeout); ; {
		err := commit()
		if i.joined == nil || !cursor.Rebalancing(err) || time.Now().After(deadline) || retry.Sleep(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}
