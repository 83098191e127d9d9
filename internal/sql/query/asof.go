package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// asOfJoiner pairs each row with the versions of a table that were valid at its time.
type asOfJoiner struct {
	*joiner
	table *input
	start HistoryStart
	early tally // the rows from before it

	byIdentity map[string]*Timeline[version]
	timelines  []*Timeline[version]            // in the order of their first records
	byKey      map[string][]*Timeline[version] // those of which a version has this key of the join
	bytes      int
}

type version struct {
	Stamp
	row []byte // see VersionSink
}

// What a timeline takes with its entries, and a version in a slice that has grown.
const timelineSize, versionSize = 2*entrySize + listSize, 96

// joinAsOf hands out the joined rows of some inputs, of which the last is the table of an as-of join.
func (q *Query) joinAsOf(ctx context.Context, inputs []*input, row Row, next func(Row) error) error {
	last := len(inputs) - 1
	table := inputs[last]
	j := &asOfJoiner{joiner: q.newJoiner(ctx, q.plan.Joins()[last-1], 1, table.Slots()), table: table,
		byIdentity: make(map[string]*Timeline[version]), byKey: make(map[string][]*Timeline[version])}
	j.next = next
	defer func() { q.release(j.bytes) }()
	if err := j.readVersions(row); err != nil {
		return err
	}
	for _, t := range j.timelines {
		for _, v := range *t {
			if err := cmp.Or(j.index(t, v, row), q.tick(ctx)); err != nil {
				return err
			}
		}
	}
	err := q.readAll(ctx, inputs[:last], row, j.probe)
	if j.early.count > 0 {
		table.lost = append(table.lost, j.problem())
	}
	return err
}

func (j *asOfJoiner) readVersions(row Row) error {
	l := j.newLatest(j.table, row)
	reader := newVersionReader(l, j)
	err := j.scanTable(j.ctx, j.table, func(r *scan.Record) error { return reader.add(r, true, l.add) })
	if reader.isCompacted = j.table.compacted; err == nil {
		err = reader.findStart()
	}
	l.report(l.dropGone())
	for _, k := range l.all {
		l.remove(k)
	}
	j.release(l.indexSize + keptSize*len(l.all))
	if j.start = reader.start; j.table.compacted {
		cleanup, _ := CleanupOf(j.ctx, j.cfg.Client, j.table.name) // without the permission, the lag is 0, which promises least
		j.start.NotBefore(min(reader.newest, time.Now().UnixMilli()-cleanup.MinCompactionLagMs), Compacted)
	}
	return err
}

// AddVersion implements VersionSink.
func (j *asOfJoiner) AddVersion(key, row []byte, stamp Stamp) error {
	t, size := j.byIdentity[string(key)], versionSize+plan.Allocated(len(row))
	if t == nil {
		t = new(Timeline[version])
		j.byIdentity[string(key)], j.timelines, size = t, append(j.timelines, t), size+timelineSize+plan.Allocated(len(key))
	}
	t.Add(version{stamp, row}, func(v version) { size -= versionSize + plan.Allocated(len(v.row)) })
	return j.keepIn(&j.bytes, size)
}

// EndRows implements VersionSink.
func (j *asOfJoiner) EndRows(timestamp int64, has func(key string) bool) error {
	for key, t := range j.byIdentity {
		if last := (*t)[len(*t)-1]; last.row != nil && !has(key) {
			last.Timestamp = timestamp
			if err := j.AddVersion([]byte(key), nil, last.Stamp); err != nil {
				return err
			}
		}
	}
	return nil
}

// index makes a timeline known by the key of a version. The versions of one timeline come one after the other.
func (j *asOfJoiner) index(t *Timeline[version], v version, row Row) error {
	if v.row == nil {
		return nil
	}
	plan.Unpack(v.row, row, j.slots)
	j.at = recordPosition{j.table, v.Partition, v.Offset}
	if has, err := j.keyOf(1, row); !has {
		return err
	}
	if j.example == nil {
		j.example = Clone(j.values)
	}
	timelines := j.byKey[string(j.key)]
	if slices.Contains(timelines[max(0, len(timelines)-1):], t) {
		return nil
	}
	j.byKey[string(j.key)] = append(timelines, t)
	return j.keepIn(&j.bytes, entrySize+listSize+plan.Allocated(len(j.key)))
}

var errEarly = errors.New("the row is earlier than the history")

// candidates returns the time of a row, and the timelines that have had its key.
func (j *asOfJoiner) candidates(row Row) (timestamp int64, _ []*Timeline[version], _ error) {
	at, err := j.AsOf(row)
	if err != nil || at.Kind == plan.Null {
		return 0, nil, j.fail(err)
	}
	if timestamp = at.Micros() / 1000; timestamp < j.start.Begins {
		return 0, nil, errEarly
	}
	if has, err := j.keyOf(0, row); !has {
		return 0, nil, err
	}
	timelines := j.byKey[string(j.key)]
	if timelines == nil {
		err = j.checkTypes()
	}
	return timestamp, timelines, err
}

func (j *asOfJoiner) probe(row Row) error {
	timestamp, timelines, err := j.candidates(row)
	if err == errEarly {
		j.early.add(j.at, err)
		return nil
	}
	if err != nil {
		return err
	}
	matched := false
	for _, t := range timelines {
		if at := t.IndexAt(timestamp); at >= 0 {
			holds, err := j.Meets(j.table.Source, (*t)[at].row, j.slots, row)
			if err = j.fail(err); holds {
				matched, err = true, j.next(row)
			}
			if err != nil {
				return err
			}
		}
		if err := j.tickInTime(j.ctx); err != nil {
			return err
		}
	}
	if matched || !j.Outer[0] {
		return nil
	}
	for _, slot := range j.slots {
		row[slot] = plan.Value{}
	}
	return j.next(row)
}

// problem returns the sentence about the rows from before the history.
func (j *asOfJoiner) problem() string {
	example := ""
	if first := j.early.at; first.in != nil && first.in.inner == nil {
		example = ", such as " + first.String()
	}
	fact, remedy := j.start.Describe(j.table.tableName())
	return sentence(fmt.Errorf("%s. The join leaves out the rows that are earlier (%s)%s; %s", fact, amount.Grouped(j.early.count), example, remedy))
}
