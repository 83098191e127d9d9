package mirror

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

// newWriter returns a writer of the mirror's own topics. It takes the results of a function that translates options.
func newWriter(options []kgo.Opt, err error) (*live.Writer, error) {
	if err != nil {
		return nil, err
	}
	return live.NewWriter(live.WriterConfig{Options: append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))})
}

// whileKept returns a context that ends when a cluster deletes or replaces one of the mirror's own topics, so that its user starts
// again and creates them. The later topics need not exist yet. stop ends the watch.
func (r *Runner) whileKept(ctx context.Context, alias string, ids live.IDs, later ...string) (_ context.Context, stop func(), err error) {
	client, err := r.open(alias, "admin")
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		if err := ids.AwaitChange(ctx, client, later...); err != nil {
			r.log().Warn("a topic of the mirror is lost; its flows start again", "cluster", alias, "error", err)
		}
	})
	return ctx, func() { cancel(); watching.Wait(); client.Close() }, nil
}

// whilePairKept is whileKept for the topics of a pair's worker and its connectors.
func (r *Runner) whilePairKept(ctx context.Context, source, target string) (_ context.Context, stop func(), err error) {
	props := r.Layout.worker(source, target)
	topics := map[string][]string{target: {props["offset.storage.topic"], props["config.storage.topic"], props["status.storage.topic"]}}
	flows, _ := r.Layout.Flows() // Parse has returned the errors
	for _, f := range flows {
		if f.Source == source && f.Target == target {
			topics[target] = append(topics[target], f.policy.offsetIndex(source), f.policy.checkpoints(source))
			alias, syncs := r.Layout.syncs(f)
			topics[alias] = append(topics[alias], syncs)
		}
	}
	ctx, stopTarget, err := r.whileKept(ctx, target, nil, topics[target]...)
	if err != nil || len(topics[source]) == 0 {
		return ctx, stopTarget, err
	}
	ctx, stopSource, err := r.whileKept(ctx, source, nil, topics[source]...)
	if err != nil {
		stopTarget()
		return nil, nil, err
	}
	return ctx, func() { stopSource(); stopTarget() }, nil
}

// syncs returns the cluster that has the offset syncs of a flow, and their topic.
func (l *Layout) syncs(f Flow) (alias, topic string) {
	if l.get(f.Source, f.Target, "offset-syncs.topic.location", "source") == "target" {
		return f.Target, f.policy.offsetSyncs(f.Source)
	}
	return f.Source, f.policy.offsetSyncs(f.Target)
}
