package view

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

const (
	// A Poll returns at most so many records, and stops adding them at so many bytes.
	pollRecords, pollBytes = 1000, 1 << 20
	// reserveStep is the minimum by which a reservation grows.
	reserveStep = 1 << 20
)

// rerun runs the query again for each refresh, and has the worker write the difference.
type rerun struct {
	*shard
	choice Choice
	memory *connect.Reservation

	// compared has the extents of the source topics and of the view's topic from before the last complete comparison. Any later write changes
	// them, even one by this task or a former task. So the view skips a refresh only if nothing has been written since a comparison.
	compared map[string]Extent
	// breaks is the sum of the versions that were announced for the sources then. A break or its end may come without a record.
	breaks int64

	pending  []change
	unstored bool // the last refresh has not been handed to the worker
}

func (s *shard) newRerun(reason string) *rerun {
	return &rerun{shard: s, memory: s.host.NewReservation(),
		choice: Choice{Plan: PlanRerun, Reason: reason, Grows: "the rows of the result, and those that the query keeps, during a refresh"}}
}

func (r *rerun) close() { r.memory.Release() }

func (r *rerun) advance(ctx context.Context, began time.Time) (done bool, _ error) {
	created, err := r.openTopic(ctx)
	if !created && err == nil {
		err = r.refresh(ctx, began)
	}
	if err != nil {
		r.memory.Release()
		return false, pause{err}
	}
	return !created, nil
}

// refresh finds the changes to write. After an error there are none.
func (r *rerun) refresh(taskCtx context.Context, began time.Time) error {
	ctx, cancel := context.WithTimeout(taskCtx, r.Timeout)
	defer cancel()
	extents, err := r.extents(ctx)
	if err != nil {
		return err
	}
	announced, err := completeness.Announced(ctx, r.client, r.Topics...)
	if err != nil {
		return err
	}
	var breaks int64
	for _, a := range announced {
		breaks += a.Version
	}
	if !r.outline.Clock && maps.Equal(extents, r.compared) && breaks == r.breaks {
		r.last.At, r.unstored = began, true
		return nil
	}
	cfg := r.config(began)
	cfg.Skip, cfg.Reserve = skipping(nil, r.skipped), func(bytes int64) error { return r.reserve(ctx, bytes) }
	d, err := r.Compare(taskCtx, cfg, r.last)
	if err != nil {
		return err
	}
	if err := r.claimTopic(d, extents[r.Name].ID); err != nil {
		return err
	}
	sources := maps.Clone(extents)
	delete(sources, r.Name)
	for _, s := range d.sources {
		if sources[s.Topic].ID != s.ID.String() {
			return fmt.Errorf("the topic %s was deleted and created again during the refresh", s.Topic)
		}
	}
	if err := r.checkSizes(ctx, d.changes); err != nil {
		return err
	}
	r.breaks = breaks
	r.compared, r.notes, r.pending, r.unstored = extents, d.Notes, d.changes, true
	r.last = &Refresh{At: began, TookMs: time.Since(began).Milliseconds(), Rows: d.Rows, Written: d.Missing + d.Changed, Deleted: d.Extra,
		Read: d.Read, Memory: d.Memory, MemoryLimit: int64(r.memory.Max()), Sources: sources, Choice: r.choice, windows: windowsOf(d.sources),
		inference: d.inference}
	return nil
}

// extents returns those of the view's topic and of its sources, which must be the ones that the view has read before.
func (s *shard) extents(ctx context.Context) (map[string]Extent, error) {
	extents, err := Extents(ctx, s.client, append([]string{s.Name}, s.Topics...)...)
	if topic := s.last.Replaced(extents); topic != "" {
		return nil, fmt.Errorf("the topic %s was deleted and created again, so it may lack rows. Once it has them all, accept it with %s",
			topic, s.resetCommands())
	}
	return extents, err
}

// claimTopic takes a comparison, which has refused rows that no view has written. So only a topic without rows can belong to someone else.
func (s *shard) claimTopic(d *Difference, id string) error {
	if hadRows := d.Rows-d.Missing+d.Extra > 0; !hadRows && !s.ownsTopic(id) {
		return s.errNotOwned()
	}
	s.topicID = id
	return nil
}

// checkSizes refuses a refresh of which the topic would take only a part.
func (r *rerun) checkSizes(ctx context.Context, changes []change) error {
	if len(changes) == 0 {
		return nil
	}
	limit := limitOf(ctx, r.client, r.Name)
	var producer *kgo.Client
	for _, c := range changes {
		large, err := r.tooLarge(ctx, c, limit)
		if err != nil {
			return err
		}
		if large == nil {
			continue
		}
		if producer == nil {
			if producer, err = r.worker.Producer(); err != nil {
				return err
			}
			defer producer.Close()
		}
		if live.LimitFor(producer, large.record, limit) == limit { // the producer does not compress it enough
			return large
		}
	}
	return nil
}

// reserve grows the reservation to at least so many bytes.
func (r *rerun) reserve(ctx context.Context, bytes int64) error {
	more := int(bytes) - r.memory.Bytes()
	if more <= 0 {
		return nil
	}
	return r.memory.Reserve(ctx, max(more, min(reserveStep, r.memory.Max()-r.memory.Bytes())))
}

// nextRecords returns some of the pending changes.
func (r *rerun) nextRecords() (records []connect.SourceRecord) {
	for size := 0; len(r.pending) > 0 && len(records) < pollRecords && size < pollBytes; r.pending = r.pending[1:] {
		c := r.pending[0]
		records, size = append(records, connect.SourceRecord{Record: r.recordOf(c), From: r.from}), size+len(c.key)+len(c.value)
	}
	if len(r.pending) == 0 {
		r.pending, r.unstored = nil, false
		r.memory.Release()
	}
	return records
}
