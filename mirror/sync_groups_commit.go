package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file commits translated group offsets in the target, for many groups concurrently. A client may commit at the same time, and its
// commit must stand. So the offsets are fetched once more just before the commit, and a Millrace broker is told to refuse a commit that
// would move the group back.

// onlyForwardTag is Millrace's tagged field only_forward of OffsetCommit. It keeps the mirror's commit from undoing a later offset that a
// client has committed since the mirror's read. Apache Kafka ignores it.
const onlyForwardTag = 20001

// offsetMove is a group's offset in one partition, with the decision how to change it in the target.
type offsetMove struct {
	*groupPosition
	move reconcile.Move
}

// moveGroups commits groups concurrently, beginning where the last sync pass ran out of time. It returns those that it has moved.
func (g *groupSync) moveGroups(ctx context.Context, moves map[string][]offsetMove) (moved []string) {
	names := slices.Sorted(maps.Keys(moves))
	first, _ := slices.BinarySearch(names, g.resumeAt)
	names = slices.Concat(names[first:], names[:first])
	committed, late := make([]bool, len(names)), make([]bool, len(names))
	parallel.Do(len(names), parallel.Requests, func(i int) {
		committed[i] = moveGroup(ctx, g.target.groupClient.Client(), names[i], moves[names[i]])
		late[i] = ctx.Err() != nil
	})
	// A group whose coordinator does not respond is late too, so the next sync pass begins after the last group that has finished.
	for i := 1; i < len(names); i++ {
		if late[i] && !late[i-1] {
			g.resumeAt = names[i]
		}
	}
	for i, name := range names {
		if committed[i] {
			moved = append(moved, name)
		}
	}
	return moved
}

// moveGroup commits the translated offsets of one group, and reports whether it has committed any. Each position gets its new offset or an error.
// The offsets are fetched once more, so that a client's change since the decision stands.
func moveGroup(ctx context.Context, client *kgo.Client, group string, moves []offsetMove) (moved bool) {
	moves = slices.DeleteFunc(moves, func(m offsetMove) bool {
		if m.share { // a start offset has no metadata
			m.metadata = ""
		} else if m.move == reconcile.Forward {
			m.metadata = offsetmap.LaterCuts(m.to.Offset, m.offer.Resume, offsetmap.LaterVector(m.to.Metadata, m.metadata))
		}
		return m.to.err != nil || m.to.At == m.offer.Resume && m.to.Metadata == m.metadata
	})
	if len(moves) == 0 {
		return false
	}
	names := map[string]bool{}
	for _, m := range moves {
		names[m.to.Topic] = true
	}
	share := moves[0].share
	var have kadm.FetchOffsetsResponse
	var topics map[string]live.Topic
	var undescribed error
	concurrently(
		func() { have = fetchOffsets(ctx, client, []string{group}, func(string) bool { return share })[group] },
		func() { topics, undescribed = live.Describe(ctx, client, slices.Sorted(maps.Keys(names))...) },
	)
	err := cmp.Or(undescribed, have.Err)
	byMove := map[reconcile.Move][]*groupPosition{}
	for _, m := range moves {
		switch now, err := offsetIn(have.Fetched, err, m.to.partition()); {
		case err != nil:
			m.to.err = err
		case now.At != m.to.At || now.Metadata != m.to.Metadata:
			m.to.err = errEntryContended
		case share && cursor.Differ(m.to.TopicID, topics[m.to.Topic].ID): // the request names no topic id
			m.to.err = errTargetLacksTopic
		default:
			byMove[m.move] = append(byMove[m.move], m.groupPosition)
		}
	}
	for move, positions := range byMove {
		var offsets kadm.Offsets
		for _, p := range positions {
			offsets.Add(kadm.Offset{Topic: p.to.Topic, TopicID: p.to.TopicID, Partition: p.to.Partition, At: p.offer.Resume,
				LeaderEpoch: -1, Metadata: p.metadata})
		}
		var err error
		if share {
			err = alterStartOffsets(ctx, client, group, offsets)
		} else {
			err = commitOffsets(ctx, client, group, offsets, topics, move)
		}
		moved = moved || err == nil
		for _, p := range positions {
			p.to.err = err
			if err == nil {
				p.to.At = p.offer.Resume
			}
		}
	}
	return moved
}

// commitOffsets commits offsets for a group without members. It leaves out an offset whose topic id is no longer current, so that a topic
// that was just recreated does not get its predecessor's offset.
func commitOffsets(ctx context.Context, client *kgo.Client, group string, offsets kadm.Offsets, topics map[string]live.Topic,
	move reconcile.Move) error {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = group
	if move == reconcile.Forward {
		request.UnknownTags.Set(onlyForwardTag, []byte{1})
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(offsets)) {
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
