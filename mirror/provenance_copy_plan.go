package mirror

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// In provenance mode (active-active replication), one transactional producer writes the records of all sources to a region. This file runs
// that producer from its creation until an error. It also watches for new topics and returning sources, and adds them without replacing the
// producer where it can.

// copyPlan has the sources and topics that a region's writer copies. When they change, the next plan is prepared while the writer continues
// with the current one. The writer then keeps its producer and its partition states, so records wait only until the new consumers have
// started.
type copyPlan struct {
	sources, reachable []*sourceFlow           // every source, and those that are reachable
	target             *clusterMetadata        // the target's topics that the flows select
	topicConfigs       map[string]topicConfigs // of the written topics, for max.message.bytes and cleanup.policy
	loaded             []*loadedPartition      // the states of the partitions that are new to the writer
}

func (a *copyPlan) Close() {
	for _, source := range a.sources {
		source.Close()
	}
}

// newCopyPlan lists the topics of the sources, and creates them in the target. The caller closes the result, also after an error.
func (c *provenanceCopier) newCopyPlan(ctx context.Context) (plan *copyPlan, err error) {
	plan = &copyPlan{}
	for _, f := range c.flows {
		source, err := c.openSource(ctx, f)
		if err != nil {
			return plan, err
		}
		plan.sources = append(plan.sources, source)
		if source.clusterMetadata != nil {
			plan.reachable = append(plan.reachable, source)
		}
	}
	if plan.target, err = c.prepare(ctx, plan.sources[0].flow, plan.reachable); err != nil {
		return plan, err
	}
	plan.topicConfigs, _ = describeConfigs(ctx, plan.target.client, plan.writtenTopics()) // regionWriter.limit has a fallback
	c.warnOfCompacted(plan)
	c.metrics.releaseExcept(c.target, plan.target.topics)
	return plan, nil
}

// writtenTopics returns the target's topics that the writer produces to, including the state topic and the offset index.
func (a *copyPlan) writtenTopics() []string {
	return append(a.target.topics.Names(), stateTopic, offsetmap.ProvenanceTopic)
}

// canKeepProducerOf reports whether the producer of an earlier plan can continue with this plan. A producer caches the id, the partition
// count and the batch size limit of each topic, so none of those may have changed.
func (a *copyPlan) canKeepProducerOf(earlier *copyPlan) bool {
	for _, name := range earlier.writtenTopics() {
		was, now := earlier.target.topics[name], a.target.topics[name]
		if was.ID != now.ID || len(was.Partitions) != len(now.Partitions) ||
			earlier.topicConfigs[name].limit(maxMessageBytes) != a.topicConfigs[name].limit(maxMessageBytes) {
			return false
		}
	}
	return true
}

// copyUntilError copies with one producer, until something fails or a topic of the target changes.
func (c *provenanceCopier) copyUntilError(ctx context.Context) error {
	var closing sync.WaitGroup
	defer closing.Wait()
	present, err := c.newCopyPlan(ctx)
	defer func() { present.Close() }()
	if err != nil {
		return err
	}
	w, err := c.fenceAndOpenWriter(ctx, present.target)
	if err != nil {
		return err
	}
	defer w.producer.Close()
	if err := w.load(ctx, present); err != nil {
		return err
	}
	if err := w.publishSelection(ctx, present.sources[0].flow.Flow); err != nil {
		return err
	}
	for {
		if err := w.begin(ctx, present); err != nil {
			return err
		}
		next, err := w.copy(ctx, present)
		if err != nil {
			return err
		}
		closing.Go(present.Close)
		present = next
		c.refusals.resume()
	}
}

// begin takes over the new partitions of a copy plan, and starts a consumer for each reachable source.
func (w *regionWriter) begin(ctx context.Context, plan *copyPlan) error {
	copier := w.copier
	if err := w.adopt(ctx, plan); err != nil {
		return err
	}
	err := parallel.Each(ctx, plan.reachable, parallel.Requests, func(ctx context.Context, source *sourceFlow) (err error) {
		source.starts, source.ends, err = listBounds(ctx, source.admin, source.topics.Names()...)
		return err
	})
	if err != nil {
		return err
	}
	clear(w.waiting)
	for tp, state := range w.partitions {
		if len(state.Read) == 0 {
			state.chooseFirstSource(tp, plan.reachable)
		} else if state.firstSource != (provenance.Source{}) {
			state.reviseFirstSource(tp, plan.reachable)
		}
	}
	for _, source := range plan.reachable {
		if err := copier.subscribe(ctx, w, source); err != nil {
			return err
		}
	}
	if len(w.unsaved)+len(w.pending) > 0 {
		if err := w.transact(ctx, nil); err != nil {
			return err
		}
	}
	for _, source := range plan.reachable {
		if !slices.Contains(copier.started, source.alias) {
			copier.started = append(copier.started, source.alias)
			copier.onStart(source.alias, copier.target)
		}
	}
	return nil
}

// copy copies the records of the current plan until the next plan is ready, and returns that next plan.
func (w *regionWriter) copy(ctx context.Context, present *copyPlan) (*copyPlan, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel(nil)
	queue, ready := make(chan fetchedChunk, queueSlots), make(chan *copyPlan)
	for _, source := range present.reachable {
		running.Go(func() { cancel(w.copier.read(ctx, source, queue)) })
	}
	running.Go(func() {
		if err := w.ids.AwaitChange(ctx, w.producer); err != nil {
			// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
			w.copier.log.Warn("a topic was deleted or recreated in the target cluster (region); the flows to that cluster restart",
				"error", err)
			cancel(errRestartCopying)
		}
	})
	running.Go(func() {
		if err := w.prepareNext(ctx, present, ready); err != nil {
			cancel(err)
		}
	})
	for {
		select {
		case next := <-ready:
			return next, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case first := <-queue:
			switch err := w.drain(ctx, first, queue); {
			case err == nil:
			case w.batches.Outgrown():
				return nil, errRestartCopying
			case errors.Is(err, context.Canceled) && ctx.Err() != nil:
				return nil, context.Cause(ctx)
			default:
				return nil, err
			}
		}
	}
}

// prepareNext waits until the current plan is outdated. It then makes the next plan, and sends it to ready.
func (w *regionWriter) prepareNext(ctx context.Context, present *copyPlan, ready chan<- *copyPlan) error {
	w.copier.awaitChange(ctx, present)
	if ctx.Err() != nil {
		return nil
	}
	w.copier.settingsSynced = false // the current plan is still being copied, so a sync of the settings delays no record
	next, err := w.copier.newCopyPlan(ctx)
	if err == nil && !next.canKeepProducerOf(present) {
		err = errRestartCopying
	}
	if err == nil {
		err = w.load(ctx, next)
	}
	if err == nil {
		select {
		case ready <- next:
			return nil
		case <-ctx.Done():
		}
	}
	next.Close()
	return err
}

// awaitChange returns when topics or sources have changed, when refused topics are due for another attempt, or when ctx ends.
func (c *provenanceCopier) awaitChange(ctx context.Context, plan *copyPlan) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	for _, source := range plan.sources {
		watching.Go(func() { cancel(source.watch(ctx, plan.sources[0].flow, plan.target)) })
		if source.stateReadErr != nil {
			// Verdict: harmless.
			c.log.Warn("the mirror cannot read its internal state topic in a source cluster (from), so that cluster's new topics are "+
				"not mirrored yet. Topics that are already mirrored continue",
				"from", source.alias, "error", source.stateReadErr)
			watching.Go(func() { cancel(source.awaitReadableState(ctx)) })
		}
	}
	select {
	case <-ctx.Done():
	case <-omittedTopicsRetryTimer(plan.reachable):
	}
}
