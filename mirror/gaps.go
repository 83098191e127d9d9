package mirror

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
)

// Gap is a range of offsets that the source deleted before a flow copied them. The target will never have their records.
type Gap struct {
	connect.TopicPartition // in the source
	First, Last            int64
}

func (g Gap) String() string {
	return fmt.Sprintf("%s: offsets %d to %d were deleted before they were copied", g.TopicPartition, g.First, g.Last)
}

// gapPlace is the place of a partition's gaps in the index. Neither log shows a gap that a flow has passed, so the flow stores it as a
// block of one run: the missing offsets, and the end of the target at that time. The origin has no slash, unlike that of copies.
func gapPlace(tp connect.TopicPartition, sourceCluster string) place {
	return place{tp, "gap:" + url.PathEscape(sourceCluster)}
}

// record returns the block of a gap in the source topic with this id. The copies are in the topic remote of the target. cluster is the
// id of the source for a mesh, and "" for a flow that has an index of its own.
func (g Gap) record(ctx context.Context, target *kadm.Client, indexTopic, remote, cluster, id string) (*kgo.Record, error) {
	ends, err := target.ListEndOffsets(ctx, remote)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return nil, err
	}
	end, _ := ends.Lookup(remote, g.Partition)
	b := block{gapPlace(g.TopicPartition, cluster), generation(id), []run{{g.First, end.Offset, g.Last + 1 - g.First}}}
	key, value := b.encode()
	return &kgo.Record{Topic: indexTopic, Key: key, Value: value}, nil
}

// progress is what a flow has stored in its target.
type progress struct {
	next    map[connect.TopicPartition]int64 // the offset that is copied next; no entry: the flow has not begun the partition
	held    map[connect.TopicPartition]int64 // of a mesh: the source's own records before it have arrived, perhaps by other flows
	index   index
	cluster string // in the places of its gaps
}

// gaps returns the gaps that a flow has passed, and those that it is about to meet. starts are those of the source. A gap counts until
// the target has deleted the records around it, too.
func (r *Runner) gaps(ctx context.Context, f Flow, u *upstream, p progress, starts kadm.ListedOffsets) (gaps []Gap, err error) {
	type passedGap struct {
		Gap
		down int64
	}
	var passed []passedGap
	var remotes []string
	starts.Each(func(start kadm.ListedOffset) {
		tp := connect.TopicPartition{Topic: start.Topic, Partition: start.Partition}
		next, begun := p.next[tp]
		for _, b := range p.index[gapPlace(tp, p.cluster)] {
			g := Gap{tp, b.first.up, b.first.up + b.first.n - 1}
			if b.epoch == generation(idText(u.topics[tp.Topic].ID)) {
				next = max(next, g.Last+1)
			}
			// A task that was killed resumes at its stored position, which may be before records that it has copied.
			p.index.each(place{TopicPartition: tp}, 0, func(epoch int32, copied run) {
				if epoch == b.epoch && copied.up <= g.Last {
					g.First = max(g.First, copied.up+copied.n)
				}
			})
			if g.First <= g.Last {
				passed, remotes = append(passed, passedGap{g, b.first.down}), append(remotes, f.remote(tp.Topic))
			}
		}
		if next = max(next, p.held[tp]); begun && next < start.Offset {
			gaps = append(gaps, Gap{tp, next, start.Offset - 1})
		}
	})
	if len(passed) > 0 {
		client, err := r.open(f.Target, "admin")
		if err != nil {
			return nil, err
		}
		defer client.Close()
		slices.Sort(remotes)
		kept, err := kadm.NewClient(client).ListStartOffsets(ctx, slices.Compact(remotes)...)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Target, err)
		}
		for _, g := range passed {
			if start, _ := kept.Lookup(f.remote(g.Topic), g.Partition); start.Offset <= g.down { // also if the start is not known
				gaps = append(gaps, g.Gap)
			}
		}
	}
	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.First, b.First))
	})
	return gaps, nil
}
