package query

import (
	"bytes"
	"fmt"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// history finds out whether a table lacks rows because the first records of its topic were deleted. Compaction does not move the log
// start offset, so a start above 0 means retention or DeleteRecords. The rows are all there again after a truncate event, or after a
// snapshot of the whole table.
type history struct {
	// trimmed has the partitions whose start is deleted, and the timestamp of the first record that was read of each.
	trimmed   map[int32]*trimmedStart
	begins    []snapshotMark
	lastEnd   *snapshotMark
	truncated bool
}

type trimmedStart struct {
	read      bool
	timestamp int64
}

type snapshotMark struct {
	table             string
	partition         int32
	offset, timestamp int64
}

// maxBegins is how many beginnings of snapshots are remembered. The latest ones prove the most.
const maxBegins = 64

func newHistory(in *input) *history {
	h := &history{trimmed: make(map[int32]*trimmedStart)}
	for _, r := range in.ranges {
		if r.From > 0 && !in.partial {
			h.trimmed[r.Partition] = new(trimmedStart)
		}
	}
	return h
}

// add looks at each record of the topic.
func (h *history) add(r *scan.Record) {
	if len(h.trimmed) == 0 {
		return
	}
	if start := h.trimmed[r.Partition]; start != nil && !start.read {
		*start = trimmedStart{true, r.Timestamp}
	}
	if table, has := headerText(r.Headers, envelope.SnapshotBeginHeader); has {
		h.begins = append(h.begins[max(0, len(h.begins)+1-maxBegins):], snapshotMark{table, r.Partition, r.Offset, r.Timestamp})
	}
	if table, has := headerText(r.Headers, envelope.SnapshotEndHeader); has {
		if end := (snapshotMark{table, r.Partition, r.Offset, r.Timestamp}); h.lastEnd == nil || h.lastEnd.precedes(end) {
			h.lastEnd = &end
		}
	}
}

// headerText returns a header of change data capture. JsonConverter puts it in quotes.
func headerText(headers []record.RecordHeader, key string) (text string, has bool) {
	for _, h := range headers {
		if string(h.Key) == key {
			value := h.Value
			if from, to, enveloped := decode.Payload(value); enveloped {
				value = value[from:to]
			}
			return string(bytes.Trim(value, `"`)), true
		}
	}
	return "", false
}

func (m snapshotMark) precedes(other snapshotMark) bool {
	if m.partition == other.partition {
		return m.offset <= other.offset
	}
	return m.timestamp <= other.timestamp
}

// hasSnapshot reports whether all records of some snapshot are left. Another partition than that of its first record must still have
// an older record, because nothing else shows that it has lost none of the snapshot.
func (h *history) hasSnapshot(owns func(table string) bool) bool {
	for _, begin := range h.begins {
		whole := h.lastEnd != nil && begin.table == h.lastEnd.table && begin.precedes(*h.lastEnd) && owns(begin.table)
		for partition, start := range h.trimmed {
			whole = whole && (partition == begin.partition || start.read && start.timestamp < begin.timestamp)
		}
		if whole {
			return true
		}
	}
	return false
}

// problems returns a sentence if rows may be missing. owns reports whether the topic has only the records of a table.
func (h *history) problems(in *input, owns func(table string) bool) []string {
	if h.truncated || h.hasSnapshot(owns) {
		return nil
	}
	for _, r := range in.ranges {
		if h.trimmed[r.Partition] != nil {
			return []string{fmt.Sprintf("The records before %s were deleted, so %s lacks the rows that have not changed since. "+
				"For a topic of change data capture, `millrace capture copy` sends all rows again, "+
				"which completes the result unless the table is empty. "+
				"To accept the rows that are left, write %[2]s with (history = 'partial').", recordPosition{in, r.Partition, r.From}, in.tableName())}
		}
	}
	return nil
}
