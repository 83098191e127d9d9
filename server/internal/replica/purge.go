package replica

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/verifyproto"
	"github.com/millrace-io/millrace/kafka"
)

// maxLeftovers bounds the paths that one log directory adds to an answer.
const maxLeftovers = 100

// purgeCompacted answers a verifyproto.PurgeAsk. It wipes the journals of all directories, since a replica may have moved.
func (m *Manager) purgeCompacted(ctx context.Context, id kafka.TopicID, query verifyproto.PurgeAsk) (*verifyproto.Purged, error) {
	topic := m.image.Load().TopicByID(id)
	if topic == nil {
		return nil, verifyproto.Refuse(kafka.UnknownTopicID, "node %d does not know the topic", m.nodeID)
	}
	for _, d := range m.dirs {
		if query.DryRun || d.Offline() {
			continue
		}
		if _, err := d.SaveStarts(); err != nil { // a segment stays until a start above it is saved
			return nil, err
		}
	}
	result := &verifyproto.Purged{Compacted: map[int32]int64{}}
	for i := range int32(len(topic.Partitions)) {
		p, err := m.find("", id, i)
		if err != nil || !p.disk.Online() {
			continue
		}
		// The offset is read first: a pass raises it after it has replaced its segments.
		result.Compacted[i] = p.log.CompactedBelow(p.disk.FirstDirty())
		if query.DryRun {
			continue
		}
		// Compaction skips the segments that lie wholly below the log start offset. With this limit, no other segment is deleted.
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
