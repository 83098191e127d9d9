package query

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// versions keeps the past rows of a table, for an as-of join.
type versions struct {
	byKey map[*kept]*timeline
	all   []*timeline // in the order of their first records
	bytes int
	start historyStart
}

// timeline has the versions of one key in ascending order of time. Each is valid until the next begins.
type timeline struct {
	versions []version
	end      int64 // the time of the truncate event that removed the key, or math.MaxInt64
}

// version is a record of a table.
type version struct {
	values    []byte // as in kept
	lacking   string // a field whose value the record lacks, or ""
	timestamp int64
	offset    int64
	partition int32
}

// What a timeline with its entries in versions takes, and a version in a slice that has grown.
const timelineSize, versionSize = 96, 128

// readVersions reads a table with its past.
func (q *Query) readVersions(ctx context.Context, in *input, row Row) (*versions, error) {
	l := q.newLatest(in, row)
	l.versions = &versions{byKey: make(map[*kept]*timeline)}
	err := q.scanTable(ctx, in, func(r *scan.Record) error {
		l.versions.start.add(r)
		return l.add(r)
	})
	l.report(l.dropGone())
	for _, k := range l.all {
		if t := l.versions.byKey[k]; t != nil && k.values == nil { // a snapshot may have lacked the row
			t.versions[len(t.versions)-1].values = nil
		}
		l.remove(k)
		q.release(keptSize)
	}
	q.release(l.indexSize)
	l.versions.byKey = nil
	if err == nil {
		l.versions.start.settle(ctx, l)
	}
	return l.versions, err
}

// keepVersion keeps what a record has made of its key. It replaces the earlier records of its partition that are not stamped earlier,
// because no time can see them any more.
func (l *latest) keepVersion(k *kept) error {
	if l.versions == nil {
		return nil
	}
	v := version{values: k.values, timestamp: k.timestamp, offset: k.offset, partition: k.partition}
	if lacking := l.absences.rows[k]; lacking != nil {
		v.lacking = slices.Max(lacking)
	}
	size, t := versionSize+plan.Allocated(len(v.values)), l.versions.byKey[k]
	if t == nil {
		t = &timeline{end: math.MaxInt64}
		l.versions.byKey[k], l.versions.all, size = t, append(l.versions.all, t), size+timelineSize
	}
	at := len(t.versions)
	for at > 0 && t.versions[at-1].timestamp > v.timestamp {
		at--
	}
	later := slices.DeleteFunc(t.versions[at:], func(other version) bool { return other.partition == v.partition })
	t.versions = slices.Insert(t.versions[:at+len(later)], at, v)
	return l.keepIn(&l.versions.bytes, size)
}

// truncate ends all rows at a time, except those of other sources. It does nothing for nil.
func (v *versions) truncate(timestamp int64, isForeign func(*kept) bool) {
	if v == nil {
		return
	}
	for k, t := range v.byKey {
		if !isForeign(k) {
			t.end = timestamp
			delete(v.byKey, k)
		}
	}
	v.start.truncated = timestamp
}

// lackingSince counts the versions that lack a value, and were still valid after a time.
func (v *versions) lackingSince(table *input, timestamp int64) *substitutes {
	s := new(substitutes)
	for _, t := range v.all {
		for i, version := range t.versions {
			if version.lacking == "" || t.validUntil(i) <= timestamp {
				continue
			}
			if s.count++; s.count == 1 {
				s.first, s.field = recordPosition{table, version.partition, version.offset}, version.lacking
			}
		}
	}
	return s
}

// validUntil returns the time at which the version at an index ends.
func (t *timeline) validUntil(index int) int64 {
	if index+1 < len(t.versions) {
		return min(t.end, t.versions[index+1].timestamp)
	}
	return t.end
}

// historyStart finds the time from which the records of a table show all versions of its rows. Times are in milliseconds.
type historyStart struct {
	begins int64 // 0 for a table without records
	reason string

	records             int64
	oldest, newest      int64
	inFirstSnapshot     bool  // the oldest record begins a snapshot
	firstEnd, latestEnd int64 // of the snapshots
	truncated           int64 // the time of the last truncate event
}

func (h *historyStart) add(r *scan.Record) {
	_, begins := headerText(r.Headers, envelope.SnapshotBeginHeader)
	if h.records++; h.records == 1 || r.Timestamp < h.oldest {
		h.oldest, h.inFirstSnapshot = r.Timestamp, false
	}
	h.inFirstSnapshot = h.inFirstSnapshot || begins && r.Timestamp == h.oldest
	h.newest = max(h.newest, r.Timestamp)
	if _, ends := headerText(r.Headers, envelope.SnapshotEndHeader); ends {
		if h.firstEnd == 0 || r.Timestamp < h.firstEnd {
			h.firstEnd = r.Timestamp
		}
		h.latestEnd = max(h.latestEnd, r.Timestamp)
	}
}

// settle decides the beginning, after the last record.
func (h *historyStart) settle(ctx context.Context, l *latest) {
	notBefore := func(applies bool, at int64, reason string) {
		if applies && at > h.begins {
			h.begins, h.reason = at, reason
		}
	}
	in, trimmed := l.in, len(l.history.trimmed) > 0
	notBefore(true, h.oldest, "its first record")
	notBefore(h.inFirstSnapshot, h.firstEnd, "the end of its snapshot")
	notBefore(trimmed || !in.partial && in.breaks.HasFloor(), h.latestEnd, "the end of the snapshot that completed it")
	notBefore(trimmed && h.latestEnd == 0, h.truncated, "its truncate event")
	if in.compacted {
		cleanup, _ := CleanupOf(ctx, l.cfg.Client, in.name) // without the permission, the lag is 0, which promises least
		notBefore(true, min(h.newest, time.Now().UnixMilli()-cleanup.MinCompactionLagMs),
			"compaction may have removed older versions; min.compaction.lag.ms keeps them longer")
	}
}

// problem returns the sentence about the rows whose time lies before the beginning.
func (h *historyStart) problem(table *input, count int64, first recordPosition) string {
	example := ""
	if first.in != nil && first.in.inner == nil {
		example = ", such as " + first.String()
	}
	return fmt.Sprintf("The history of %s begins at %s (%s). The join leaves out the rows that are earlier (%d)%s. "+
		"To accept that, add the condition that their time is >= '%[2]s'.", table.tableName(), timeText(h.begins), h.reason, count, example)
}
