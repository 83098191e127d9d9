package incremental

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// An as-of join has an entry for each version:
//
//	owner   the key of the join; empty if no event can meet the version
//	part    partition │ offset │ the identity of the row     (the numbers are varints)
//	values  timestamp, and if it has an owner the columns of the row
//
// Its entry without owner and part has the fields of query.HistoryStart (Reason, Begins, Floor, IsKnown), the numbers of asOfProgress,
// and then a partition and its next offset for each entry of read.

// asOfProgress is what an as-of join stores beside its versions.
type asOfProgress struct {
	read        map[int32]int64 // by partition of the table, the first offset that the versions lack
	freedBefore int64           // an earlier event may need a version that is freed
	newestAsked int64           // the latest time of an event

	lateVersions int64 // that have arrived after an event which they may concern
	lastLate     query.Stamp
}

func (v version) owner() string {
	if v.key == nil {
		return ""
	}
	return v.key.text
}

func (t *timeline) partOf(v version) string {
	var numbers [2 * binary.MaxVarintLen64]byte
	return string(binary.AppendVarint(binary.AppendVarint(numbers[:0], int64(v.Partition)), v.Offset)) + t.identity
}

func (j *asOfJoin) valuesOf(v version) []byte {
	j.packed = append(plan.AppendValues(j.packed[:0], plan.IntegerOf(v.Timestamp)), v.row...)
	return j.packed
}

// save writes the progress. A version is written when it arrives.
func (j *asOfJoin) save() {
	start, _ := j.reader.Start() // flush has had the error
	var isKnown int64
	if start.IsKnown {
		isKnown = 1
	}
	numbers := []int64{start.Begins, start.Floor, isKnown, j.freedBefore, j.newestAsked, j.lateVersions, int64(j.lastLate.Partition), j.lastLate.Offset}
	for _, partition := range slices.Sorted(maps.Keys(j.read)) {
		numbers = append(numbers, int64(partition), j.read[partition])
	}
	j.packed = plan.AppendValues(j.packed[:0], plan.TextOf(start.Reason))
	for _, n := range numbers {
		j.packed = plan.AppendValues(j.packed, plan.IntegerOf(n))
	}
	j.saved = j.put("", "", j.packed, j.saved)
}

func (j *asOfJoin) load(owner, part string, values Row, sum digest) error {
	if part == "" {
		j.saved = sum
		return j.loadProgress(values)
	}
	partition, first := binary.Varint([]byte(part))
	offset, second := binary.Varint([]byte(part[max(0, first):]))
	columns := len(j.slots)
	if owner == "" {
		columns = 0
	}
	if first <= 0 || second <= 0 || len(values) != 1+columns || !isInteger(values[0]) {
		return errDamaged
	}
	v := version{Stamp: query.Stamp{Timestamp: values[0].Int64(), Offset: offset, Partition: int32(partition)}}
	if owner != "" {
		v.row, v.key = string(plan.AppendValues(j.packed[:0], values[1:]...)), j.keyNamed([]byte(owner))
	}
	if owner != "" && j.example == nil {
		plan.Unpack(plan.BytesOf(v.row), j.pair, j.slots)
		if has, _ := j.keyOf(1, j.pair); has {
			j.example = query.Clone(j.value)
		}
	}
	t := j.timelineOf([]byte(part[first+second:]))
	j.retain(t, v)
	t.versions.Insert(v)
	j.watch(t)
	return nil
}

func (j *asOfJoin) loadProgress(values Row) error {
	const fixed = 8
	if len(values) < 1+fixed || (len(values)-1-fixed)%2 != 0 || values[0].Kind != plan.Text {
		return errDamaged
	}
	var n []int64
	for _, v := range values[1:] {
		if !isInteger(v) {
			return errDamaged
		}
		n = append(n, v.Int64())
	}
	j.reader.Resume(query.HistoryStart{Reason: values[0].String(), Begins: n[0], Floor: n[1], IsKnown: n[2] != 0})
	j.freedBefore, j.newestAsked, j.lateVersions, j.lastLate = n[3], n[4], n[5], query.Stamp{Partition: int32(n[6]), Offset: n[7]}
	for pair := range slices.Chunk(n[fixed:], 2) {
		j.read[int32(pair[0])] = pair[1]
	}
	for _, k := range j.keys { // those that were loaded before this entry
		k.newestAsked = j.newestAsked
	}
	return nil
}

// HistoryFrom says that compaction has removed records of an input with the role Versions, which the state lacks, and that it has left those
// from a time on. An earlier event is then a bad record.
func (e *Engine) HistoryFrom(input int, t time.Time) {
	for _, table := range e.tables {
		if table.input == input && table.asOf != nil {
			table.asOf.reader.Compacted(t.UnixMilli())
		}
	}
}

// LateVersions returns a sentence for each as-of join whose table has had a record after an event that should have met it.
func (e *Engine) LateVersions() (sentences []string) {
	for _, table := range e.tables {
		// The events have met the versions that the table had, and only a replay can give other rows.
		if j := table.asOf; j != nil && j.lateVersions > 0 {
			sentences = append(sentences, fmt.Sprintf("Records of %s have arrived after an event with a later time (%s), last at offset %d of "+
				"partition %d. They apply only to the events that were read after them, so the query may give other rows than the view has.",
				j.table.Topic, amount.Grouped(j.lateVersions), j.lastLate.Offset, j.lastLate.Partition))
		}
	}
	return sentences
}
