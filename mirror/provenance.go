package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// Provenance mode is active-active replication in which a topic has the same name in every region (cluster). A header on each copy names
// the record's origin, so that no region gets a record twice. This file has the main loop of its copier, which waits to be elected as the
// region's only writer, copies from all sources, and restarts after each error.

// provenanceCopier copies records into one region with one transactional producer. Each transaction has copies from all sources and the new
// progress of their partitions, so a restart continues exactly at the stored progress. The copier adds new topics, and sources that become
// available again, without a restart.
type provenanceCopier struct {
	target  string // the alias of the region
	flows   []Flow // the flows into the target
	layout  *Layout
	open    opener // connects to the clusters of a flow
	log     *slog.Logger
	metrics *flowMetrics
	onStart func(source, target string) // is called once for each flow, when it has begun to copy

	elected  atomic.Bool      // this process is the region's elected writer
	stateIDs live.IDs         // the topic ids of the state topic and the offset index
	started  []string         // the sources for which onStart was called
	warned   sync.Map         // the keys of the warnings that warn has already logged
	large    live.LargeTopics // the topics whose records need large batches
	refusals refusedTopics    // the topics that are paused after an error
	// settingsSynced says that the topics' configurations and ACLs were replicated since the last failure. Without it, a restart for one
	// deleted topic would compare the settings of all topics again while the records wait.
	settingsSynced bool
}

// sourceFlow is one source cluster of a provenance copier, with the consumer that reads it.
type sourceFlow struct {
	*clusterMetadata // the source's topics that are copied; nil while the source is unavailable
	flow             *session
	pipeline         *pipeline                                  // the flow's message handlers and transforms
	reader           *live.Reader                               // the consumer; nil until subscribe has run
	logs             map[connect.TopicPartition]*provenance.Log // parses the provenance headers of each partition
	starts, ends     kadm.ListedOffsets                         // the source's log start and last stable offsets when copying began
	omitsTopics      bool                                       // a topic is left out, because the target refuses it or the pipeline fails
	stateReadErr     error                                      // why the source's state topic is unreadable; new topics wait meanwhile
}

// errRestartCopying tells the copier to list the topics and sources again, because they have changed or a record needs a producer
// with larger batches. It does not count as a failure.
var errRestartCopying = errors.New("topics or upstreams have changed")

// run mirrors until ctx ends. It returns an error only if the whole process should stop, which is when another process already writes to
// the region with a properties file that has none of this process's topics.
func (c *provenanceCopier) run(ctx context.Context) error {
	for ctx.Err() == nil {
		switch err := c.open.with(c.flows[0], func(s *session) error { return c.serve(ctx, s) }); {
		case errors.Is(err, errWriterCopiesOtherTopics):
			return err
		case err != nil:
			// Verdict: harmless.
			c.log.Error("this mirror process cannot write to the target cluster (region), so it copies no records to that cluster",
				"error", err)
			return nil
		}
	}
	return nil
}

// serve takes part in the election, and mirrors whenever this process is the region's writer. It returns when ctx ends, or when the
// region's state topic or offset index is deleted or truncated.
func (c *provenanceCopier) serve(ctx context.Context, s *session) error {
	for backoff := retry.Between(time.Second, 10*time.Second); ctx.Err() == nil; {
		var err error
		if c.stateIDs, err = s.makeStateTopics(ctx); err == nil {
			break
		}
		// Verdict: harmless.
		c.log.Warn("cannot create the mirror's internal topics in the target cluster; will retry", "error", err)
		backoff.Wait(ctx)
	}
	ctx, unwatch := s.target.watchInternalTopics(ctx, c.log, c.stateIDs)
	defer unwatch()
	ctx, cancel := context.WithCancel(ctx)
	refused := make(chan error, 1)
	go func() {
		defer cancel()
		refused <- c.watchWriterSelection(ctx, s)
	}()
	err := s.target.whileElected(ctx, c.lead)
	cancel()
	return errors.Join(err, <-refused)
}

// lead copies records and runs the jobs of all flows until ctx ends.
func (c *provenanceCopier) lead(ctx context.Context) {
	c.elected.Store(true)
	c.log.Info("this process is now the active mirror for the target cluster")
	var jobs sync.WaitGroup
	for _, f := range c.flows {
		jobs.Go(func() { c.runJobs(ctx, f) })
	}
	c.write(ctx)
	jobs.Wait()
	c.elected.Store(false)
	c.log.Info("this process is no longer the active mirror for the target cluster (region), and has stopped copying records to that " +
		"cluster")
}

// write copies records until ctx ends. After an error it starts again from the stored progress.
func (c *provenanceCopier) write(ctx context.Context) {
	c.refusals, c.settingsSynced = refusedTopics{}, false
	for backoff := retry.Between(time.Second, 10*time.Second); ctx.Err() == nil; {
		began := time.Now()
		err := c.copyUntilError(ctx)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errRestartCopying) {
			c.refusals.resume()
			continue
		}
		if topic := c.refusals.note(err); topic != "" {
			// Verdict: stops: The copy is withheld or paused, and the status says so.
			c.log.Error(refusedTopic, "topic", topic, "error", err)
			continue
		}
		c.settingsSynced = false
		if time.Since(began) > time.Minute {
			backoff.Reset()
		}
		// Verdict: harmless.
		c.log.Warn("mirroring to the target cluster (region) failed; will retry from the last committed offsets", "error", err)
		backoff.Wait(ctx)
	}
}

// runJobs runs a flow's periodic jobs, which replicate configurations, ACLs and group offsets, until ctx ends.
func (c *provenanceCopier) runJobs(ctx context.Context, f Flow) {
	for backoff := retry.Between(time.Second, time.Minute); ctx.Err() == nil; backoff.Wait(ctx) {
		if err := c.open.with(f, func(s *session) error { return c.maintain(ctx, s) }); err != nil {
			// Verdict: harmless.
			c.log.Error("the mirror cannot replicate topic configs and consumer group offsets from a source cluster (from) to the "+
				"target cluster (region); will retry", "from", f.Source, "error", err)
		}
	}
}

// openSource connects to a flow's clusters, and lists the source's topics to copy. An unavailable source is not an error: the result then
// has no metadata. The caller closes the result.
func (c *provenanceCopier) openSource(ctx context.Context, f Flow) (*sourceFlow, error) {
	s, err := c.open(f)
	if err != nil {
		return nil, err
	}
	source := &sourceFlow{flow: s, logs: map[connect.TopicPartition]*provenance.Log{}}
	if source.pipeline, err = newPipeline(s.Flow, s.log); err != nil {
		s.Close()
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(s.config))
	defer cancel()
	metadata, err := s.selectedTopics(ctx)
	if errors.Is(err, errSourceStateUnreadable) {
		source.stateReadErr = err
	} else if err != nil {
		// Verdict: harmless.
		c.log.Warn("a source cluster is unavailable, so the flow from that cluster (from) to the target cluster (region) waits until it "+
			"returns", "from", f.Source, "error", err)
		return source, nil
	}
	source.clusterMetadata = metadata
	for topic, reason := range metadata.excluded {
		// Verdict: stops: The copy is withheld or paused, and the status says so.
		c.warn(f.Source+" "+topic+" "+reason, "a topic is not copied to the target cluster", "from", f.Source, "topic", topic, "reason", reason)
	}
	return source, nil
}

func (in *sourceFlow) Close() {
	if in.reader != nil {
		in.reader.Close()
	}
	in.pipeline.Close()
	in.flow.Close()
}

// fingerprint summarizes the cluster id and each topic's name, id and partition count. A new copy plan is needed when any of those changes.
func (m *clusterMetadata) fingerprint() string {
	if m == nil {
		return "away"
	}
	var b strings.Builder
	fmt.Fprint(&b, m.clusterID)
	for _, t := range m.topics.Sorted() {
		fmt.Fprint(&b, " ", t.Topic, t.ID, len(t.Partitions))
	}
	return b.String()
}

// watch returns errRestartCopying when the source becomes available again, or when the topics of either cluster change. target is the
// listing of the target that the session first has made.
func (in *sourceFlow) watch(ctx context.Context, first *session, target *clusterMetadata) error {
	s := in.flow
	interval, refreshEnabled := time.Duration(keyRefreshEvery.Get(s.config))*time.Second, keyRefreshTopics.Get(s.config)
	// Poll often if the source is about to change: its own mirror may have yet to create topics, and Connect workers may start or stop at
	// any time.
	expectsChange := in.clusterMetadata == nil || refreshEnabled && len(s.serviceTopics.workers) > 0
	for _, t := range target.topics {
		expectsChange = expectsChange || refreshEnabled && len(in.topics[t.Topic].Partitions) < len(t.Partitions)
	}
	incomplete := false // the target's listing lacks partitions, as when its broker did not know all new topics yet
	if in.clusterMetadata != nil {
		for name, t := range in.topics {
			incomplete = incomplete || len(target.topics[name].Partitions) < len(t.Partitions)
		}
	}
	changed := func(was *clusterMetadata, list func(context.Context) (*clusterMetadata, error)) bool {
		ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(s.config))
		defer cancel()
		now, err := list(ctx)
		return err == nil && now.fingerprint() != was.fingerprint() // an unavailable cluster does not count as changed
	}
	ofTarget := func(ctx context.Context) (*clusterMetadata, error) { return first.matchingTopics(ctx, first.target) }
	for last := time.Now(); retry.Sleep(ctx, min(interval, 3*time.Second)) == nil; {
		due := refreshEnabled && time.Since(last) >= interval
		if (due || expectsChange) && changed(in.clusterMetadata, s.selectedTopics) || (due || incomplete) && changed(target, ofTarget) {
			return errRestartCopying
		}
		if due && incomplete && in.growthDue(ctx, target) {
			return errRestartCopying
		}
		if due {
			last = time.Now()
		}
	}
	return nil
}

// growthDue reports whether the target is the primary region, and lacks partitions that the mirror may now add to it.
func (in *sourceFlow) growthDue(ctx context.Context, target *clusterMetadata) bool {
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(in.flow.config))
	defer cancel()
	smaller := slices.DeleteFunc(target.topics.Names(), func(topic string) bool {
		return len(target.topics[topic].Partitions) >= len(in.topics[topic].Partitions)
	})
	due, _ := in.flow.growableTopics(ctx, smaller, target.topics) // after an error, the next refresh tries again
	return in.flow.targetIsPrimary() && len(due) > 0
}
