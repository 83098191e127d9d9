package mirror

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// This file defines how far a flow has copied each partition, in a form that is the same however the flow stores it. It also defines gaps,
// which are ranges of records that the target will never get. Status reports and failovers are computed from both.

// Gap is a range of offsets whose records the target does not have, and that the flow will not copy.
type Gap struct {
	connect.TopicPartition // in the source
	First, Last            int64
	Copied                 bool // the target has lost the copies; otherwise the source deleted the records before they were copied
}

func (g Gap) String() string {
	if g.Copied {
		return fmt.Sprintf("%s: the target has lost the copies of offsets %d to %d", g.TopicPartition, g.First, g.Last)
	}
	return fmt.Sprintf("%s: offsets %d to %d were deleted before they were copied", g.TopicPartition, g.First, g.Last)
}

// progress says how far a flow has copied each partition, as stored in the flow's target.
type progress struct {
	next         map[connect.TopicPartition]int64 // the offset that is copied next; a partition that has not begun has no entry
	arrivedBelow map[connect.TopicPartition]int64 // provenance mode: the source's own records below this have arrived, by any flow
	queued       map[connect.TopicPartition]bool  // provenance mode: the partition waits until another source has been read
	index        offsetmap.Index                  // maps source offsets to target offsets, and records the skipped gaps
	cluster      string                           // the source's cluster id, under which the index has the gaps

	beforeRestore map[connect.TopicPartition]positionBeforeRestore // for topics that were restored from a backup: the position before that

	unlisted []string // topics that the flow has read, and that the source does not list now
}

// gapSkipTimes returns when the flow skipped each gap. The keys have First set to 0, because a gap's first offset changes if some of its
// records turn out to be copied.
func (p progress) gapSkipTimes() map[Gap]time.Time {
	times := map[Gap]time.Time{}
	for key, blocks := range p.index {
		if key != offsetmap.GapKey(key.TopicPartition, p.cluster) {
			continue
		}
		for _, block := range blocks {
			times[Gap{TopicPartition: key.TopicPartition, Last: block.First.SourceOffset + block.First.Len - 1}] = time.Unix(block.Written, 0)
		}
	}
	return times
}

// positionBeforeRestore is a flow's position in a topic before that topic was replaced by a restore from a backup.
type positionBeforeRestore struct {
	id   string // the topic id before the restore
	next int64
}

// parseSourceOffsetKey parses the key of a Connect source offset of the source connector:
// ["MirrorSourceConnector",{"cluster":"A","partition":0,"topic":"t"}].
func parseSourceOffsetKey(key []byte) (tp connect.TopicPartition, ok bool) {
	f, ok := parseConnectOffsetKey("MirrorSourceConnector", key)
	return connect.TopicPartition{Topic: f.Text("topic"), Partition: int32(f.Int("partition"))}, ok
}

// parseConnectOffsetKey parses the key of a Connect source offset, and returns its source partition if it belongs to the named connector.
func parseConnectOffsetKey(connector string, key []byte) (connect.Fields, bool) {
	var parts []json.RawMessage
	var name string
	if json.Unmarshal(key, &parts) != nil || len(parts) != 2 || json.Unmarshal(parts[0], &name) != nil || name != connector {
		return nil, false
	}
	f, err := connect.ParseFields(parts[1])
	return f, err == nil
}

// isRestoreOf reports whether the topic with this id was restored from a backup of the topic original, or both were restored from backups
// of a third topic.
func isRestoreOf(id, original string) bool {
	a, _ := base64.StdEncoding.DecodeString(id) // an invalid id fails the length check below
	b, _ := base64.StdEncoding.DecodeString(original)
	size := len(kafka.TopicID{})
	return id != original && len(a) == size && len(b) == size && copyrules.Related(kafka.TopicID(a), kafka.TopicID(b))
}
