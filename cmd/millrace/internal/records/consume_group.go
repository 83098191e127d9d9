package records

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/offsets"
)

// groupReader reads as a member of a group: the partitions that the group gives it, from the offsets that the
// group has committed. It commits what it has printed, so that every record is printed at least once.
type groupReader struct {
	*reader
	group   string
	from    offsets.Position // where the group has no offset
	follow  bool
	commits bool
	warn    func(format string, args ...any)

	mu     sync.Mutex
	joined bool           // we have received an assignment, possibly an empty one
	mine   map[int32]bool // the partitions that we have
}

// checkGroup checks that the other flags fit --group, and sets auto.offset.reset from --from.
func (o *consumeOptions) checkGroup(cmd *cobra.Command, from offsets.Position) error {
	for _, name := range []string{"partition", "to"} {
		if cmd.Flags().Changed(name) {
			return command.Usagef("--group and --%s do not go together: the group says what its members read", name)
		}
	}
	switch {
	case from.Kind == offsets.Start:
		o.Properties = append(o.Properties, "auto.offset.reset=earliest")
	case from.Kind == offsets.End:
		o.Properties = append(o.Properties, "auto.offset.reset=latest")
	default:
		return command.Usagef("with --group, --from is start or end: where the group begins that has no offsets yet; `millrace group reset` sets others")
	}
	return nil
}

// options makes the client a member of the group.
func (g *groupReader) options(p dial.Properties, topic string) ([]kgo.Opt, error) {
	options, err := p.Group(g.group)
	g.commits = !strings.EqualFold(p["enable.auto.commit"], "false")
	return append(options, kgo.ConsumeTopics(topic), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, given map[string][]int32) { g.has(given[topic], true) }),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, taken map[string][]int32) {
			g.commit(ctx, client)
			g.has(taken[topic], false)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, lost map[string][]int32) { g.has(lost[topic], false) })), err
}

// has records that partitions were assigned or revoked.
func (g *groupReader) has(partitions []int32, have bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.joined = g.joined || have
	for _, p := range partitions {
		if have {
			g.mine[p] = true
		} else {
			delete(g.mine, p)
		}
	}
}

// commit commits what was printed. A failure is only a warning, because the group then reads those records again.
func (g *groupReader) commit(ctx context.Context, client *kgo.Client) {
	if !g.commits {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	if err := client.CommitMarkedOffsets(ctx); err != nil {
		g.warn("the offsets of group %s could not be committed, so its members read some records again: %v", g.group, faults.Explain(err))
	}
}

// read prints records until our partitions are at the end that they had when we got them, there are enough
// records, or it is interrupted.
func (g *groupReader) read(ctx context.Context) error {
	g.next = make(map[int32]int64)
	defer func() { g.commit(ctx, g.Client) }()
	for {
		polled, err := g.poll(ctx, 0, g.follow)
		if err != nil {
			return err
		}
		fetches := polled.Fetches
		enough, err := g.printAll(fetches)
		if err != nil || enough {
			return err
		}
		if e, failed := g.fatal(polled); failed {
			return fmt.Errorf("reading %s in group %s: %w", g.topic, g.group, faults.Explain(e.Err))
		}
		if !g.follow {
			if done, err := g.atEnds(ctx, fetches.NumRecords() == 0); done || err != nil && !g.outages.explains(err) {
				return err
			}
		}
		g.Client.AllowRebalance()
	}
}

// printAll prints records and marks them for the next commit; it reports whether there are enough now.
func (g *groupReader) printAll(fetches kgo.Fetches) (enough bool, err error) {
	var printed []*kgo.Record
	for records := fetches.RecordIter(); !records.Done() && !enough; {
		record := records.Next()
		if !record.Attrs.IsControl() {
			if err := g.print(record); err != nil {
				return false, fmt.Errorf("cannot write the records: %w", err)
			}
			g.printed++
			enough = g.printed == g.most
		}
		printed = append(printed, record)
		g.next[record.Partition] = record.Offset + 1
	}
	if err := g.out.Flush(); err != nil {
		return false, fmt.Errorf("cannot write the records: %w", err)
	}
	g.Client.MarkCommitRecords(printed...)
	return enough, nil
}

// atEnds reports whether nothing is left to read. It looks up the ends of newly assigned partitions. If
// the last poll returned nothing, it skips offsets whose records are gone.
func (g *groupReader) atEnds(ctx context.Context, nothing bool) (bool, error) {
	g.mu.Lock()
	joined, mine := g.joined, make([]int32, 0, len(g.mine))
	for p := range g.mine {
		mine = append(mine, p)
	}
	g.mu.Unlock()
	if !joined {
		return false, nil
	}
	if err := g.learn(ctx, mine); err != nil {
		return false, err
	}
	if nothing {
		if err := g.skipGaps(ctx); err != nil {
			return false, err
		}
	}
	return !slices.ContainsFunc(mine, func(p int32) bool { return g.next[p] < g.last[p] }), nil
}

// learn looks up the first and the last offset of newly assigned partitions. It forgets revoked ones, because
// another member will have read from them by the time they come back.
func (g *groupReader) learn(ctx context.Context, mine []int32) error {
	fresh := make([]int32, 0, len(mine))
	next, last := make(map[int32]int64, len(mine)), make(map[int32]int64, len(mine))
	for _, p := range mine {
		if read, ok := g.next[p]; ok {
			next[p] = read
		}
		if end, ok := g.last[p]; ok {
			last[p] = end
		} else {
			fresh = append(fresh, p)
		}
	}
	g.next, g.last = next, last
	if len(fresh) == 0 {
		return nil
	}
	spans, err := g.Leaders(g.committed).Spans(ctx, offsets.Partitions(g.topic, fresh...))
	if err != nil {
		return err
	}
	begin, err := g.Leaders(g.committed).Find(ctx, g.from, spans)
	if err != nil {
		return err
	}
	var committed kadm.OffsetResponses
	if err := faults.Settled(ctx, func() (err error) {
		committed, err = g.Admin.FetchOffsets(ctx, g.group)
		return err
	}); err != nil {
		return fmt.Errorf("the offsets of group %s: %w", g.group, faults.Explain(err))
	}
	for tp, s := range spans {
		p := tp.Partition
		if o, ok := committed.Lookup(g.topic, p); ok && o.Err == nil && o.At >= 0 {
			begin[tp] = o.At
		}
		g.next[p], g.last[p] = max(begin[tp], s.Start, g.next[p]), s.End // records may have come before we look
	}
	return nil
}
