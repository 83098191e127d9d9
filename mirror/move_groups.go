package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
)

// onlyForwardTag is the private field only_forward of OffsetCommit. Without it: 1. the mirror reads a group's offset, 2. a consumer
// without a membership, or `mirror promote`, commits a later one, 3. the mirror's commit takes the group back. Apache Kafka skips it.
const onlyForwardTag = 20001

// moveGroups commits offsets for groups that have no members, where they are beyond those that the groups have.
func moveGroups(ctx context.Context, client *kgo.Client, to map[string]kadm.Offsets) (moved []string, err error) {
	admin := kadm.NewClient(client)
	there, err := admin.ListGroups(ctx)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, group := range slices.Sorted(maps.Keys(to)) {
		if g, is := there[group]; is && g.State != "Empty" && g.State != "Dead" {
			continue
		}
		have, err := admin.FetchOffsets(ctx, group)
		if err == nil {
			forward := kadm.Offsets{}
			for _, o := range to[group].Sorted() {
				now, is := have.Lookup(o.Topic, o.Partition)
				if is { // another process may have moved the group since the offset was found out
					o.Metadata = laterVector(now.Metadata, o.Metadata)
				}
				if !is || now.At < o.At || now.At == o.At && now.Metadata != o.Metadata {
					forward.Add(o)
				}
			}
			if len(forward.Sorted()) == 0 {
				continue
			}
			err = commitForward(ctx, client, group, forward)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("group %s: %w", group, err))
			continue
		}
		moved = append(moved, group)
	}
	return moved, errors.Join(errs...)
}

// commitForward commits offsets, unless the group has come further meanwhile. It leaves out an offset that has the id of another topic,
// so that a topic that was just created again does not get the old one's offset.
func commitForward(ctx context.Context, client *kgo.Client, group string, offsets kadm.Offsets) error {
	names := slices.Sorted(maps.Keys(offsets))
	topics, err := live.Describe(ctx, client, names...)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = group
	request.UnknownTags.Set(onlyForwardTag, []byte{1})
	var errs []error
	for _, name := range names {
		now := topics[name]
		topic := kmsg.OffsetCommitRequestTopic{Topic: name, TopicID: now.ID}
		for _, o := range offsets[name] {
			switch {
			case now.Err != nil:
				errs = append(errs, now.Err)
			case cursor.Differ(o.TopicID, now.ID):
				errs = append(errs, kerr.UnknownTopicID)
			default:
				topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{
					Partition: o.Partition, Offset: o.At, LeaderEpoch: o.LeaderEpoch, Metadata: &o.Metadata,
				})
			}
		}
		if len(topic.Partitions) > 0 {
			request.Topics = append(request.Topics, topic)
		}
	}
	if len(request.Topics) == 0 {
		return cmp.Or(errs...)
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			errs = append(errs, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return cmp.Or(errs...)
}
