package streams

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const sampleInterval = 100 * time.Millisecond

// planWatermarks creates a watermark for each repartition topic that is read in timestamp order.
func (i *instance) planWatermarks() {
	i.watermarks, i.sampled = map[string]*watermark{}, map[int]bool{}
	for _, source := range i.top.orderedSources() {
		upstream, writers := i.top.upstreamOf(source), i.top.writersOf(source)
		w := &watermark{topic: i.name(source.topic, true), upstream: i.topicsOf(upstream...), inputs: i.topicsOf(i.top.sourcesOf(writers...)...),
			stateful: writesFromState(writers), idle: i.config.UpstreamIdle, maxWait: i.maxWait(), skewWait: i.skewWait(source),
			lateness: i.top.latenessOf(source), peers: i.topicsOf(i.top.peersOf(source)...), feeders: map[kafka.TopicPartition]*feeder{}}
		w.throttled = !i.top.isCyclic(writers[0].group) || !slices.ContainsFunc(upstream, func(n *node) bool { return n.internal })
		if i.config.Idle >= 0 && i.top.isCyclic(source.group) {
			w.slack = i.top.slackOf(source)
		}
		if stores := i.top.unorderedStores(source); len(stores) > 0 {
			// Verdict: harmless.
			i.app.warn(w.topic, "streams: a subtopology feeds itself through a repartition topic, so its records cannot be processed in "+
				"timestamp order. During a backlog, joins can see newer table rows, and windows can drop records as late; see docs/use/streams-time.md#limits", "repartition", w.topic, "stores", stores)
		}
		i.watermarks[w.topic], i.sampled[source.group], i.sampled[writers[0].group] = w, true, true
	}
}

// followWatermarks samples the progress of the application from when a task asks for it until all input is processed. An idle
// application sends no requests.
func (i *instance) followWatermarks(ctx context.Context) error {
	for {
		select {
		case <-i.demand:
			i.sampleUntilSettled(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

func (i *instance) sampleUntilSettled(ctx context.Context) {
	last, moved := &sample{}, map[*watermark]time.Time{}
	for ctx.Err() == nil {
		s, err := i.sample(ctx, last)
		if err != nil {
			if retry.Sleep(ctx, 5*sampleInterval) == nil {
				// Verdict: harmless.
				i.app.warn("", "streams: the offsets of the upstream tasks cannot be fetched; will retry. Records of repartition topics "+
					"wait meanwhile, because those offsets are needed to process them in timestamp order", "cause", err)
			}
			continue
		}
		last = s
		settled := true
		for _, w := range i.watermarks {
			before := w.latest.Load()
			g := w.advance(s)
			settled = settled && g.settled == s
			if moved[w].IsZero() || g.watermark != before.watermark || g.settled != before.settled {
				moved[w] = s.at
			}
			i.logWaits(w, g, s.at.Sub(moved[w]))
		}
		if retry.Sleep(ctx, sampleInterval) != nil {
			return
		}
		select {
		case <-i.demand:
		default:
			if settled {
				return
			}
		}
	}
}

// sample asks the cluster for the progress of the subtopologies that read or write ordered topics.
func (i *instance) sample(ctx context.Context, last *sample) (*sample, error) {
	s := &sample{at: time.Now(), partitions: map[kafka.TopicPartition]progress{}}
	internal, external, err := i.sampledPartitions(ctx)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(internal, external)
	committed, err := i.checkpoints(ctx, all, lastCommitted)
	if err != nil {
		return nil, err
	}
	// A committed result may lie behind another writer's open transaction, so repartition topics end at their high watermark.
	ends, err := listOffsets(ctx, offsets.Leaders{Client: i.client}, internal, kafka.TimestampLatest)
	if err != nil {
		return nil, err
	}
	sourceEnds, err := i.offsetsAt(ctx, external, kafka.TimestampLatest)
	if err != nil {
		return nil, err
	}
	maps.Copy(ends, sourceEnds)
	for _, tp := range all {
		p, known := last.partitions[tp]
		p.internal, p.end = i.sources[tp.Topic].internal, ends[tp]
		p.clock, p.time = max(committed[tp].clock, 0), max(committed[tp].time, 0)
		if at := max(committed[tp].offset, i.vacantTo[tp]); !known || at != p.position || at >= p.end {
			p.position, p.checked = at, s.at
		}
		if s.at.Sub(p.checked) > i.vacancyInterval(tp, p) {
			p.checked = time.Now()
			if i.vacant(ctx, span{TopicPartition: tp, next: p.position, end: p.end}) {
				p.position, i.vacantTo[tp] = p.end, p.end
			}
		}
		s.partitions[tp] = p
	}
	return s, nil
}

// vacancyInterval returns how long a position may be stalled before the sampler checks whether retention or compaction has left
// nothing to commit. That costs a fetch, and partitions ahead of the watermark often do not advance because they are paused.
func (i *instance) vacancyInterval(tp kafka.TopicPartition, p progress) time.Duration {
	for _, w := range i.watermarks {
		if g := w.latest.Load(); g != nil && p.clock <= g.watermark && slices.Contains(w.upstream, tp.Topic) {
			return 2 * time.Second
		}
	}
	return 30 * time.Second
}

// sampledPartitions returns the partitions that a sample covers, including those that were added since the start.
func (i *instance) sampledPartitions(ctx context.Context) (internal, external []kafka.TopicPartition, err error) {
	topics := slices.DeleteFunc(slices.Collect(maps.Keys(i.sources)), func(topic string) bool { return !i.sampled[i.sources[topic].group] })
	found, err := i.admin.ListTopics(ctx, topics...) // the client caches the answer for some seconds
	for _, topic := range topics {
		partitions := partitionsOf(topic, max(i.partitions[topic], int32(len(found[topic].Partitions))))
		if i.sources[topic].internal {
			internal = append(internal, partitions...)
		} else {
			external = append(external, partitions...)
		}
	}
	return internal, external, err
}

func partitionsOf(topic string, count int32) (all []kafka.TopicPartition) {
	for p := range count {
		all = append(all, kafka.TopicPartition{Topic: topic, Partition: p})
	}
	return all
}
