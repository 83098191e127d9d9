package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// A promotion (a failover to a region) waits only for the records below a cutoff, which is each source's end offsets when it began. This
// file examines the records that have arrived beyond the cutoff, to find producers that were not stopped. A record's provenance header says
// whether a client wrote it or a mirror copied it, and from where:
//
//	the record is                                             the promotion
//	a copy from the promoted region                           ignores it
//	a copy from a region with its own flow into that region   ignores it, because that flow has its own cutoff
//	a copy from another region, as in a ring                  waits for it too, unless that region's clients keep writing
//	an original: it has no valid provenance header            reports LateRecords

// LateRecords says that the clients of a source have written to a partition during a promotion.
type LateRecords struct {
	Source string
	connect.TopicPartition
	End     int64 // the end offset of the partition when the promotion began
	Offsets int64 // how many offsets were added since then, including copies and transaction markers
	// Blocks says that these records prevent the failover. It is false if the clients of the source are expected to keep writing.
	Blocks bool
}

func (l LateRecords) String() string {
	return fmt.Sprintf("clients of %s have written to %s since it ended at offset %d", l.Source, l.TopicPartition, l.End)
}

// beyondCutoff is what a partition has beyond its cutoff.
type beyondCutoff struct {
	connect.TopicPartition
	log           provenance.Log // parses the provenance headers of this partition
	next          int64          // the next offset that the flow copies
	highWatermark int64
	originals     bool  // clients have written records beyond the cutoff
	copies        int64 // how many copies beyond the cutoff the promoted region still needs
	until         int64 // the offset after the last of those copies
}

// readBeyondCutoff examines the records beyond a flow's cutoff. It raises the cutoff past the copies for which needed is true, and counts
// those copies in the flow's status. needed gets the cluster id of a copy's origin.
func (f *promotedFlow) readBeyondCutoff(ctx context.Context, needed func(cluster string) bool) error {
	metadata, err := f.selectedTopics(ctx)
	if err != nil {
		return err
	}
	stored, err := f.progress(ctx, metadata)
	if err != nil {
		return err
	}
	topics := slices.DeleteFunc(metadata.topics.Names(), copyrules.OfCanary) // a canary does not fail over
	topics = slices.DeleteFunc(topics, f.missesPromotedRegion)
	now, err := f.cutoff.list(ctx, metadata, topics, stored)
	if err != nil {
		return err
	}
	found, err := parallel.Map(ctx, topics, parallel.Requests, func(ctx context.Context, topic string) (map[int32]*beyondCutoff, error) {
		partitions := map[int32]*beyondCutoff{}
		var ranges []scan.Range
		for n, high := range now[topic] {
			tp := connect.TopicPartition{Topic: topic, Partition: n}
			end := f.cutoff.partitions[tp]
			l := &beyondCutoff{TopicPartition: tp, log: provenance.Log{Source: metadata.originOf(topic), Topic: topic, Partition: n},
				next: stored.next[tp], highWatermark: high.Offset}
			partitions[n] = l
			from := end.requiredEnd
			if f.provenance { // the partition state shows whether the flow has copied originals, so only the uncopied records are read
				from = max(from, l.next)
				l.originals = stored.arrivedBelow[tp] > end.initialEnd && stored.arrivedBelow[tp] != end.arrivedBelow
			}
			ranges = append(ranges, scan.Range{Partition: n, From: from, To: high.Offset})
		}
		// A forgotten producer may be inside a transaction, so uncommitted records count.
		log := scan.Tail{Client: metadata.client, Topic: topic, Isolation: scan.Uncommitted, Leaders: metadata.topics[topic]}
		return partitions, log.Read(ctx, ranges, func(part scan.Part) error {
			l := partitions[part.Partition]
			l.examine(part, needed)
			if l.originals && !f.provenance { // in connector mode, all further records are originals too
				return scan.ErrSkipPartition
			}
			return nil
		})
	})
	if err != nil {
		return fmt.Errorf("reading the latest records of %s: %w", f.Source, err)
	}
	for _, partitions := range found {
		for _, l := range partitions {
			f.noteBeyondCutoff(l)
		}
	}
	return nil
}

func (l *beyondCutoff) examine(part scan.Part, needed func(cluster string) bool) {
	for _, r := range part.Records {
		switch origin, copied := l.log.Origin(provenanceHeader(r), r.ProducerID, provenance.Position{}); {
		case !copied:
			l.originals = true
		case r.Offset >= l.next && needed(origin.Cluster):
			l.copies++
			l.until = r.Offset + 1
		}
	}
}

func (f *promotedFlow) noteBeyondCutoff(l *beyondCutoff) {
	end := f.cutoff.partitions[l.TopicPartition]
	if l.originals {
		f.late[l.TopicPartition] = LateRecords{Source: f.Source, TopicPartition: l.TopicPartition, End: end.initialEnd,
			Offsets: max(l.highWatermark-end.initialEnd, 1)}
	}
	end.requiredEnd = max(end.requiredEnd, l.until)
	f.cutoff.partitions[l.TopicPartition] = end
	f.status.Records += l.copies
	f.behind = f.behind || l.copies > 0
}

// readBeyondCutoffs examines the records beyond the cutoffs of all sources that have responded.
func (p *promotion) readBeyondCutoffs(ctx context.Context) {
	target, err := p.flows[0].target.list(ctx)
	covered := p.coveredOrigins(target)
	away := p.lacksSource()
	needed := func(cluster string) bool {
		indirect := p.indirectRegions()
		if region, known := indirect[cluster]; known {
			return !slices.Contains(p.StillWriting, region)
		}
		return !away || len(indirect) < len(p.indirect) // otherwise only a source that is unavailable can have this id
	}
	p.eachFlow(ctx, func(ctx context.Context, f *promotedFlow) {
		if f.status.Err == nil {
			f.status.Err = f.withQuotaCause(cmp.Or(err, f.readBeyondCutoff(ctx, func(cluster string) bool {
				return !covered[f][cluster] && needed(cluster)
			})))
		}
	})
}

// coveredOrigins returns, for each flow, the ids of the clusters whose records the promoted region does not need from that flow. Those are
// the promoted region itself, and the regions with a direct flow or a shorter route. target is the promoted region, or nil if it has not
// responded.
func (p *promotion) coveredOrigins(target *clusterMetadata) map[*promotedFlow]map[string]bool {
	covered := map[*promotedFlow]map[string]bool{}
	for _, f := range p.flows {
		covered[f] = map[string]bool{}
		if target != nil {
			covered[f][target.clusterID] = true
		}
		for _, other := range p.flows {
			if other.cutoff.source != nil && (other.direct() || len(other.onward) < len(f.onward)) {
				covered[f][other.cutoff.source.clusterID] = true
			}
		}
	}
	return covered
}

// lowerUpstreamCutoffs keeps the promotion from waiting for an upstream flow whose remaining records the promoted region does not need. A
// ring also carries the promoted region's own records onward, so such a flow would otherwise block the promotion while its mirror is
// stopped. After an error the cutoffs are unchanged.
func (p *promotion) lowerUpstreamCutoffs(ctx context.Context) {
	lags := func(f *promotedFlow) bool { return !f.direct() && f.status.Err == nil && f.status.Records > 0 }
	if !slices.ContainsFunc(p.flows, lags) {
		return
	}
	target, err := p.flows[0].target.list(ctx)
	if err != nil {
		return
	}
	covered := p.coveredOrigins(target)
	p.eachFlow(ctx, func(ctx context.Context, f *promotedFlow) {
		if lags(f) {
			f.lowerCutoff(ctx, covered[f])
		}
	})
	p.eachFlow(ctx, p.measure)
}

// lowerCutoff lowers a partition's cutoff to the flow's position if all records between them are copies from the covered clusters.
func (f *promotedFlow) lowerCutoff(ctx context.Context, covered map[string]bool) {
	metadata, waits := f.cutoff.source, f.status.nextRecords
	needed := make([]bool, len(waits))
	parallel.Do(len(waits), parallel.Requests, func(i int) {
		w := waits[i]
		origins := provenance.Log{Source: metadata.originOf(w.Topic), Topic: w.Topic, Partition: w.Partition}
		log := scan.Tail{Client: metadata.client, Topic: w.Topic, Isolation: scan.Uncommitted, Leaders: metadata.topics[w.Topic]}
		rest := scan.Range{Partition: w.Partition, From: w.offset, To: f.cutoff.partitions[w.TopicPartition].requiredEnd}
		err := log.Read(ctx, []scan.Range{rest}, func(part scan.Part) error {
			for _, r := range part.Records {
				if origin, copied := origins.Origin(provenanceHeader(r), r.ProducerID, provenance.Position{}); !copied || !covered[origin.Cluster] {
					needed[i] = true
					return scan.ErrSkipPartition
				}
			}
			return nil
		})
		needed[i] = needed[i] || err != nil
	})
	for i, w := range waits {
		if !needed[i] {
			end := f.cutoff.partitions[w.TopicPartition]
			end.requiredEnd = w.offset
			f.cutoff.partitions[w.TopicPartition] = end
		}
	}
}

// aliasesByClusterID returns the aliases of the sources of some flows by their cluster ids. It leaves out those that do not answer.
func (r *Runner) aliasesByClusterID(ctx context.Context, flows []Flow) map[string]string {
	var mu sync.Mutex
	aliases := map[string]string{}
	parallel.Do(len(flows), parallel.Requests, func(i int) {
		_ = r.with(flows[i], func(s *session) error {
			metadata, err := s.source.list(ctx)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				aliases[metadata.clusterID] = s.Source
			}
			return err
		})
	})
	return aliases
}

// lateRecords returns the late records of all flows. If a source is unavailable and StillWriting is empty, they do not block: only that
// source's clients fail over, and the clients of the other regions have no reason to stop.
func (p *promotion) lateRecords() (all []LateRecords) {
	unplanned := len(p.StillWriting) == 0 && p.lacksSource()
	for _, f := range p.flows {
		for _, l := range f.late {
			l.Blocks = !unplanned && !slices.Contains(p.StillWriting, l.Source)
			all = append(all, l)
		}
	}
	slices.SortFunc(all, func(a, b LateRecords) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}
