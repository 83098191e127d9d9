package group

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
)

// timestampsTimeout bounds the wait for records: every partition has one, but its leader may be down.
const timestampsTimeout = 10 * time.Second

// openWithReader opens the cluster, and also returns the options for timestampsAt, with the command's consumer properties.
func openWithReader(cmd *cobra.Command, c *command.Connection) (cl *command.Cluster, reader []kgo.Opt, err error) {
	cl, err = c.Open(cmd, func(p dial.Properties) (_ []kgo.Opt, err error) {
		reader, err = p.Consumer()
		return nil, err
	})
	if err != nil {
		return nil, nil, err
	}
	return cl, slices.Concat(cl.Client.Opts(), reader, groups.TimestampReader()), nil
}

// timestampsAt is groups.TimestampsAt with a new consumer.
func timestampsAt(ctx context.Context, reader []kgo.Opt, offsets map[kafka.TopicPartition]int64) (map[kafka.TopicPartition]groups.Stamp, error) {
	if len(offsets) == 0 {
		return nil, nil
	}
	consumer, err := transport.NewClient(reader...)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	bounded, cancel := context.WithTimeout(ctx, timestampsTimeout)
	defer cancel()
	return groups.TimestampsAt(bounded, consumer, offsets), ctx.Err()
}

// lagsTimeout bounds the wait for coordinators and leaders in totalLags.
const lagsTimeout = 10 * time.Second

// totalLags returns the totals of groups by name. It describes them too, because a group that has never committed has only its members' topics.
func totalLags(ctx context.Context, cl *command.Cluster, all []*groups.Group) map[string]groups.Measured {
	ctx, cancel := context.WithTimeout(ctx, lagsTimeout)
	defer cancel()
	var describing sync.WaitGroup
	running := slices.DeleteFunc(slices.Clone(all), (*groups.Group).Idle)
	describing.Go(func() { groups.Describe(ctx, cl.Client, running...) })
	groups.FetchOffsets(ctx, cl.Client, all...)
	describing.Wait()
	return groups.Measure(ctx, cl.Admin, offsets.Leaders{Client: cl.Client}, all...)
}

// warnOfUncounted says that the figures of a group are incomplete, if they are.
func warnOfUncounted(cmd *cobra.Command, group string, total groups.Measured) {
	if total.Uncounted > 0 {
		// Verdict: harmless.
		command.Warn(cmd, fmt.Sprintf("group %s may have more unread records in %s whose offsets are unavailable",
			command.Printable(group), command.Plural(total.Uncounted, "partition")))
	}
}

// unreadTimeout bounds how long warnOfUnread delays a deletion while a broker is down.
const unreadTimeout = 3 * time.Second

// warnOfUnread says how many records the groups that are about to be deleted have not read.
func warnOfUnread(cmd *cobra.Command, cl *command.Cluster, names []string) {
	ctx, cancel := context.WithTimeout(cmd.Context(), unreadTimeout)
	defer cancel()
	var all []*groups.Group
	if effects.SeesAllGroups(ctx, cl.Client) {
		all, _ = cl.Groups(ctx) // the deletion reports its own errors
		all = slices.DeleteFunc(all, func(g *groups.Group) bool { return !g.Idle() || !slices.Contains(names, g.Name) })
	} else {
		for _, name := range names { // only share groups need another request for their offsets
			all = append(all, &groups.Group{Name: name, Type: groups.Classic})
		}
	}
	lags := totalLags(ctx, cl, all)
	for _, name := range command.SortedKeys(lags) {
		if total := lags[name]; total.HasLag && total.Unread() > 0 {
			// Verdict: harmless.
			command.Warn(cmd, fmt.Sprintf("group %s has up to %s, which consumers with auto.offset.reset=latest will skip",
				name, command.Plural(total.Unread(), "unread record")))
		}
		warnOfUncounted(cmd, name, lags[name])
	}
}
