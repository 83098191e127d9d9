package replica

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// After compaction has removed records, their bytes can still exist in replaced segments that await deletion, and in the journal (the
// log directory's write-ahead log). This file removes those bytes on request, and reports the other places that may still have them.

// maxLeftovers bounds the paths that one log directory adds to the response.
const maxLeftovers = 100

// purgeCompacted handles a verifyproto.PurgeRequest for a topic. It deletes the topic's replaced segments at once, and wipes the journals
// of all log directories, because a replica may have moved between them. It returns how far each partition is compacted, and the
// paths that may still have records of the topic.
func (m *Manager) purgeCompacted(ctx context.Context, id kafka.TopicID, query verifyproto.PurgeRequest) (*verifyproto.Purged, error) {
	topic := m.image.Load().TopicByID(id)
	if topic == nil {
		return nil, verifyproto.Refuse(kafka.UnknownTopicID, "node %d does not know the topic", m.nodeID)
	}
	for _, d := range m.dirs {
		if query.DryRun || d.Offline() {
			continue
		}
		if _, err := d.SaveLogStartOffsets(); err != nil { // a segment is not deleted until a log start offset above it is saved
			return nil, err
		}
	}
	result := &verifyproto.Purged{Compacted: map[int32]int64{}}
	for i := range int32(len(topic.Partitions)) {
		p, err := m.find("", id, i)
		if err != nil || !p.disk.Online() {
			continue
		}
		// The offset is read before the deletion, because a cleaner pass raises it only after it has replaced its segments.
		result.Compacted[i] = p.log.CompactedBelow(p.disk.FirstDirty())
		if query.DryRun {
			continue
		}
		// Compaction skips the segments that lie wholly below the log start offset. Retain deletes those segments, and no others,
		// because its limit is the log start offset.
		_, err = p.log.Retain(time.Now(), p.log.StartOffset())
		if err := cmp.Or(err, p.log.UnlinkRetired(), p.log.Err()); err != nil {
			return nil, fmt.Errorf("delete the replaced segments of %s: %w", p.tp(), err)
		}
	}
	for _, d := range m.dirs {
		if d.Offline() {
			result.Offline = append(result.Offline, d.Path)
			continue
		}
		if !query.DryRun {
			if err := d.WipeJournal(ctx); err != nil {
				return nil, err
			}
		}
		paths, err := d.UncompactedPaths(topic.Name, id)
		if err != nil {
			return nil, err
		}
		result.Leftovers = append(result.Leftovers, paths[:min(len(paths), maxLeftovers)]...)
	}
	return result, nil
}
