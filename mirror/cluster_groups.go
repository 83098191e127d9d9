package mirror

import (
	"cmp"
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// Consumer groups have committed offsets, and share groups (KIP-932) have start offsets, which need other requests. This file reads both
// kinds into one form, so that the rest of the mirror treats them alike. It also writes start offsets.

func hasMembers(g kadm.ListedGroup) bool {
	return g.Group != "" && g.State != "Empty" && g.State != "Dead"
}

func commitsOffsets(g kadm.ListedGroup) bool {
	return g.ProtocolType == "consumer" || g.ProtocolType == "streams" || g.ProtocolType == ""
}

func isShareGroup(g kadm.ListedGroup) bool { return g.ProtocolType == groups.Share }

// hasOffsets reports whether a group has committed offsets or start offsets, unlike a group of Connect workers.
func hasOffsets(g kadm.ListedGroup) bool { return commitsOffsets(g) || isShareGroup(g) }

// fetchOffsets returns the committed offsets of groups, or the start offsets of those for which share is true.
func fetchOffsets(ctx context.Context, client *kgo.Client, names []string, share func(group string) bool) kadm.FetchOffsetsResponses {
	var consumers []string
	var shareGroups []*groups.Group
	for _, name := range names {
		if share(name) {
			shareGroups = append(shareGroups, &groups.Group{Name: name, Type: groups.Share})
		} else {
			consumers = append(consumers, name)
		}
	}
	all := kadm.FetchOffsetsResponses{}
	concurrently(
		func() { maps.Copy(all, kadm.NewClient(client).FetchManyOffsets(ctx, consumers...)) },
		func() { groups.FetchOffsets(ctx, client, shareGroups...) },
	)
	for _, g := range shareGroups {
		fetched := kadm.OffsetResponses{}
		for tp, o := range g.Offsets {
			// The leader epoch is that of the share coordinator's last write, and not that of the record before the offset.
			start := kadm.Offset{Topic: tp.Topic, Partition: tp.Partition, At: reconcile.NoOffset, LeaderEpoch: -1}
			if o.At != nil {
				start.At = *o.At
			}
			fetched.Add(kadm.OffsetResponse{Offset: start, Err: o.Err})
		}
		all[g.Name] = kadm.FetchOffsetsResponse{Group: g.Name, Fetched: fetched, Err: g.OffsetsErr}
	}
	return all
}

// alterStartOffsets sets start offsets of a share group. The broker refuses that while the group has members.
func alterStartOffsets(ctx context.Context, client *kgo.Client, group string, offsets kadm.Offsets) error {
	return kafkaerr.Settled(ctx, func() error { // the first request creates the topic of the share coordinator
		altered, err := kadm.NewClient(client).AlterShareGroupOffsets(ctx, group, offsets)
		altered.EachError(func(_ string, _ int32, refused error) { err = cmp.Or(err, refused) })
		return err
	})
}
