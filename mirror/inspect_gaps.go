package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// A gap is a range of source offsets whose records the target will never have. Either the source deleted them before they were copied, or
// the target has lost the copies. This file finds gaps from the flow's stored progress, and from the offset index, which maps source
// offsets to target offsets and also records the gaps that the flow has skipped.

// gaps returns the gaps that a flow has skipped, and those that it has yet to reach. starts are the source's log start offsets. A gap is
// reported until the target's retention has also deleted the records around it.
func (s *session) gaps(ctx context.Context, metadata *clusterMetadata, stored progress, starts kadm.ListedOffsets) (gaps []Gap, err error) {
	targetStarts, ends, err := s.targetBounds(ctx, metadata)
	if err != nil {
		return nil, err
	}
	var maybeEmpty []Gap // compaction may have left no record in these
	starts.Each(func(start kadm.ListedOffset) {
		tp, remote := connect.TopicPartition{Topic: start.Topic, Partition: start.Partition}, s.remote(start.Topic)
		copies := offsetmap.Key{TopicPartition: tp} // unused in provenance mode, which copies lost records again
		// The index has one entry for each recorded gap. Its First field has the missing source offsets.
		next, begun := stored.next[tp]
		for _, key := range []offsetmap.Key{offsetmap.GapKey(tp, stored.cluster), offsetmap.LostKey(tp)} {
			for _, block := range stored.index[key] {
				gap := Gap{tp, block.First.SourceOffset, block.First.SourceOffset + block.First.Len - 1, key == offsetmap.LostKey(tp)}
				if !gap.Copied && block.Epoch == offsetmap.TopicIDHash(offsetmap.IDText(metadata.topics[tp.Topic].ID)) {
					next = max(next, gap.Last+1)
				}
				// A task that was killed resumes at its stored position, which may be before records that it has copied.
				// So the gap is narrowed to the offsets for which the index has no copy.
				recopied := false
				for _, sequence := range offsetmap.AscendingSequences(stored.index[copies]) {
					switch i := offsetmap.SearchBySourceOffset(sequence, gap.Last); {
					case i < 0 || sequence[i].Epoch != block.Epoch:
					case gap.Copied: // the lost records are copied again from this sequence on, so only the earlier ones remain a gap
						gap.Last, recopied = sequence[0].First.SourceOffset-1, true
					default:
						copied := sequence[i].RunAtOrBefore(gap.Last)
						gap.First = max(gap.First, copied.SourceOffset+copied.Len)
					}
				}
				if first, _ := targetStarts.Lookup(remote, tp.Partition); gap.First > gap.Last || first.Offset > block.First.TargetOffset {
					continue
				}
				if !recopied || gap.First < start.Offset {
					gaps = append(gaps, gap)
				} else {
					maybeEmpty = append(maybeEmpty, gap)
				}
			}
		}
		end, has := ends.Lookup(remote, tp.Partition) // a missing remote topic ends at offset 0
		if lost := stored.index.LostFrom(copies, end.Offset).First; lost.Len > 0 && (!has || end.Err == nil) {
			gaps = append(gaps, Gap{tp, lost.SourceOffset, lost.SourceOffset + lost.Len - 1, true})
		}
		if next = max(next, stored.arrivedBelow[tp]); begun && next < start.Offset {
			gaps = append(gaps, Gap{tp, next, start.Offset - 1, false})
		}
	})
	gaps = append(gaps, metadata.withoutEmptyGaps(ctx, maybeEmpty)...)
	purges := s.source.purgeDetector(metadata.topics.Names())
	gaps = slices.DeleteFunc(gaps, func(gap Gap) bool {
		purged, failed := purges.isPurge(ctx, gap)
		err = cmp.Or(err, failed)
		return purged || gap.Copied && s.rerouted // if a transform routes the copies, the index has offsets of other topics
	})
	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.First, b.First))
	})
	return gaps, err
}

// withoutEmptyGaps removes the gaps in which the source is known to have no record. The gaps must not begin before the source's log start
// offset.
func (m *clusterMetadata) withoutEmptyGaps(ctx context.Context, gaps []Gap) []Gap {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	parallel.Do(len(gaps), parallel.Requests, func(i int) {
		gap := gaps[i]
		first, err := m.sample(ctx, gap.Topic, scan.Range{Partition: gap.Partition, From: gap.First, To: gap.Last + 1}, scan.Committed)
		if first == nil && err == nil {
			gaps[i] = Gap{}
		}
	})
	return slices.DeleteFunc(gaps, func(gap Gap) bool { return gap == Gap{} })
}

// targetBounds returns the log start offsets and high watermarks of the remote topics of a source's topics. It leaves out the remote topics
// that do not exist.
func (s *session) targetBounds(ctx context.Context, metadata *clusterMetadata) (starts, ends kadm.ListedOffsets, err error) {
	var remotes []string
	for name := range metadata.topics {
		remotes = append(remotes, s.remote(name))
	}
	slices.Sort(remotes)
	remotes = slices.Compact(remotes)
	var err1, err2 error
	concurrently(
		func() { starts, err1 = s.target.admin.ListStartOffsets(ctx, remotes...) },
		func() { ends, err2 = s.target.admin.ListEndOffsets(ctx, remotes...) },
	)
	for _, listed := range ends {
		if err := listed[-1].Err; err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) { // the partition -1 has the error of the whole topic
			err2 = err
		}
	}
	if err := cmp.Or(err1, err2); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", s.Target, err)
	}
	return starts, ends, nil
}
