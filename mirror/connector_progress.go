package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// To report the lag, a command must know how far MirrorSourceConnector has copied each partition, without asking the running process. This
// file reads that from two topics in the target: Connect's source offsets, and the offset index, which maps source offsets to target
// offsets. The index is written more often, so the higher of the two positions counts.

// connectorProgress returns the next offset to copy in each partition. It removes the heartbeat topics from metadata.
func (s *session) connectorProgress(ctx context.Context, metadata *clusterMetadata) (stored progress, err error) {
	s.dropHeartbeats(ctx, metadata)
	stored.next = map[connect.TopicPartition]int64{}
	stored.beforeRestore = map[connect.TopicPartition]positionBeforeRestore{}
	gone := map[connect.TopicPartition]bool{} // the stored offset belongs to a deleted topic of the same name
	positions, err := s.target.table(ctx, s.positionsTopic())
	for _, key := range slices.Sorted(maps.Keys(positions)) { // a position under the alias replaces one under an empty alias
		if tp, ok := parseSourceOffsetKey([]byte(key)); ok {
			delete(stored.next, tp)
			delete(stored.beforeRestore, tp)
			delete(gone, tp)
			if at, err := connect.ParseFields(positions[key]); err == nil && at != nil {
				id, now := at.Text("topicID"), offsetmap.IDText(metadata.topics[tp.Topic].ID)
				gone[tp] = id != "" && id != now
				switch next := at.Int("offset") + 1; {
				case isRestoreOf(now, id):
					stored.beforeRestore[tp] = positionBeforeRestore{id, next}
				case gone[tp]:
					stored.next[tp] = 0
				default:
					stored.next[tp] = next
				}
			}
		}
	}
	if err != nil {
		return stored, err
	}
	stored.index, err = s.readIndex(ctx) // it may be ahead of Connect's source offsets
	for indexKey, blocks := range stored.index {
		block := blocks[len(blocks)-1]
		// Besides copied ranges, the index has special keys for lost copies, and for the offset at which a failback began.
		if indexKey == offsetmap.LostKey(indexKey.TopicPartition) {
			continue
		}
		if indexKey == offsetmap.FailbackStartKey(indexKey.TopicPartition) {
			if first := stored.index.FirstToCopy(indexKey.TopicPartition, metadata.topics[indexKey.Topic].ID); first > 0 {
				stored.next[indexKey.TopicPartition] = max(stored.next[indexKey.TopicPartition], first)
			}
			continue
		}
		if block.Epoch == offsetmap.TopicIDHash(offsetmap.IDText(metadata.topics[indexKey.Topic].ID)) || block.Epoch == 0 &&
			!gone[indexKey.TopicPartition] {
			stored.next[indexKey.TopicPartition] = max(stored.next[indexKey.TopicPartition], block.Last.SourceOffset+block.Last.Len)
		}
	}
	if err != nil {
		return stored, err
	}
	for tp := range stored.next {
		if _, listed := metadata.topics[tp.Topic]; !listed && s.selectsTopic(tp.Topic, false) {
			stored.unlisted = append(stored.unlisted, tp.Topic)
		}
	}
	return stored, s.noteDeletedCopies(ctx, stored.index)
}

// noteDeletedCopies finds the index blocks that belong to a deleted target topic, and moves them to the partition's LostKey. It compares
// topic ids, because offsets alone do not show such a loss if other producers have filled the new topic beyond the end of the deleted one.
func (s *session) noteDeletedCopies(ctx context.Context, index offsetmap.Index) error {
	var keys []offsetmap.Key
	var remotes []string
	for key := range index {
		if key.Origin == "" {
			keys, remotes = append(keys, key), append(remotes, s.remote(key.Topic))
		}
	}
	now, err := s.target.describe(ctx, remotes)
	for i, key := range keys {
		known := index[offsetmap.LostKey(key.TopicPartition)]
		rest, cut := index.Since(key, func(block *offsetmap.Block) bool {
			// If offsets have already revealed the loss of a topic, the first blocks of the new topic may still carry the old id, because a
			// task refreshes its ids only periodically.
			shown := slices.ContainsFunc(known, func(lost *offsetmap.Block) bool { return lost.TargetID == block.TargetID })
			return block.TargetID.Differs(offsetmap.TargetID(now[remotes[i]].ID)) && !shown
		})
		if cut {
			deleted := offsetmap.Index{key: index[key][:len(index[key])-len(rest[key])]}
			index[offsetmap.LostKey(key.TopicPartition)], index[key] = offsetmap.Push(slices.Clip(known), deleted.LostFrom(key, 0)), rest[key]
		}
	}
	return err
}

// awaitFirstPositions waits until a flow with auto.offset.reset=latest has stored its starting offsets. Until then the flow could skip
// newly produced records, so it does not count as running.
func (s *session) awaitFirstPositions(ctx context.Context) error {
	reset, _ := clientProperties(s.config, "source", "consumer").Over(consumerDefaults).Reset() // the task fails with the error
	if !keyEnabled.Get(s.config) || s.isLinkFailback() || reset != kgo.NewOffset().AtEnd() {
		return nil
	}
	warnAt := time.Now().Add(pingSeconds * time.Second)
	for backoff := retry.Between(250*time.Millisecond, 5*time.Second); ; {
		err := s.checkPositions(ctx)
		if err == nil {
			return nil
		}
		if time.Now().After(warnAt) {
			warnAt = time.Now().Add(time.Minute)
			// Verdict: harmless.
			s.log.Warn("the flow has not stored its first positions (the source offsets at which it starts). With "+
				"auto.offset.reset=latest, records produced in the meantime may never be mirrored. Check that the mirror can read the "+
				"source cluster and write to the target cluster", "error", err)
		}
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}

// checkPositions returns an error unless each partition has a stored position.
func (s *session) checkPositions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	metadata, err := s.selectedTopics(ctx)
	if err != nil {
		return err
	}
	stored, err := s.connectorProgress(ctx, metadata)
	metadata.topics.EachPartition(func(p kadm.PartitionDetail) {
		tp := connect.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		if _, begun := stored.next[tp]; !begun && err == nil {
			err = fmt.Errorf("%s has no position", tp)
		}
	})
	return err
}
