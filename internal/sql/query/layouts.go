package query

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/format"
)

// layouts notices, for a strict query, that a column which the statement names was dropped or renamed. A field that a record lacks is
// null, so a filter on it would remove rows that exist. There are three signs:
//
//   - The newest row lacks the column.
//   - A row lacks it, and has a field that the newest row with the column lacks. That may be the column under another name.
//   - A row lacks it, and has a later schema than the newest row with the column, which an old producer has then written.
//
// These signs are ignored if each use of the column is in a coalesce with its other name. Any other row that lacks a column is older than
// that column, and null is its value.
type layouts struct {
	all     []*layout
	numbers map[string]uint16 // by signature: 1 plus the index in all
	last    uint16            // the number for the row that was added last, or 0 if that proves nothing
	size    int               // of all fields

	signature []byte // reused
}

// layout is what the rows with one schema, or with the same fields, have in common.
type layout struct {
	schemaID int // 0 if the rows name none
	fields   []plan.Field
	newest   map[int32]position // by partition
	kept     bool               // a row of the table or of the stream has it
}

type position struct{ offset, timestamp int64 }

// The limits of the layouts of one topic, and what a field takes without its name.
const maxLayouts, maxLayoutBytes, fieldSize = 1000, 16 << 20, 80

var errManyLayouts = errors.New("the rows have too many different sets of fields; read the keys of a map with ->>")

func newLayouts() *layouts { return &layouts{numbers: make(map[string]uint16)} }

// checkedDepth returns down to which depth the fields of a value are fixed. Plain JSON may leave out any field, also with a JSON Schema,
// and so may the JSON in a column of a database.
func checkedDepth(in *input, value plan.Datum) int {
	switch {
	case !in.Value || value.Bytes == nil || value.Err != nil:
		return 0
	case in.captured:
		return 1
	case in.NamesNested() && value.After().Err == nil:
		return 2
	case value.Form == plan.Filled, value.Form == plan.Schema && in.language != format.JSON:
		return math.MaxInt
	}
	return 0
}

// add looks at the record that decodeColumns has just returned. It may decode that again, so it comes before Fill.
func (l *layouts) add(in *input, raw *record.Record, r *plan.Record) error {
	l.last = 0
	depth := checkedDepth(in, r.Value)
	if depth == 0 {
		return nil
	}
	l.signature = binary.AppendVarint(l.signature[:0], int64(in.schemaID))
	if r.Value.Form == plan.Filled { // it shows only the fields that the statement names
		l.signature = binary.AppendVarint(l.signature, int64(r.Value.Targets.Number))
	}
	in.Fields(r.Value, depth, func(f plan.Field) {
		if !f.Absent && (f.Named || in.schemaID == 0) {
			l.signature = append(append(append(l.signature, f.Parent...), f.Name...), 0)
		} else if f.Absent {
			l.signature = append(l.signature, 0)
		}
	})
	if l.last = l.numbers[string(l.signature)]; l.last == 0 {
		if len(l.all) == maxLayouts || l.size > maxLayoutBytes {
			return errManyLayouts
		}
		added := &layout{schemaID: in.schemaID, newest: make(map[int32]position), kept: !in.Latest}
		whole := in.unwrapped(in.decode(r.Partition, raw, in.Key, true)) // with the fields that the statement does not read
		in.Fields(whole.Value, depth, func(f plan.Field) {
			f.Name = strings.Clone(f.Name)
			added.fields, l.size = append(added.fields, f), l.size+fieldSize+2*len(f.Name)
		})
		l.all = append(l.all, added)
		l.last = uint16(len(l.all))
		l.numbers[string(l.signature)] = l.last
	}
	l.all[l.last-1].newest[r.Partition] = position{r.Offset, r.Timestamp}
	return nil
}

// keep takes the rows of a table after its last record.
func (l *layouts) keep(all []*kept) {
	if len(l.all) < 2 { // only a row with another layout than the newest can matter
		return
	}
	for _, one := range l.all {
		one.kept = false
	}
	for _, k := range all {
		if k.values != nil && k.layout > 0 {
			l.all[k.layout-1].kept = true
		}
	}
}

func (l *layouts) problems(in *input) []string {
	checked := make(map[plan.Field]bool)
	newest, _ := newestOf(in, l.all)
	if newest == nil {
		return nil
	}
	for _, one := range slices.Concat([]*layout{newest}, l.all) { // what the newest row lacks is the better explanation
		for _, f := range one.fields {
			if !f.Absent || checked[f] {
				continue
			}
			checked[f] = true
			if problem := l.problem(in, f); problem != "" {
				return []string{problem + fmt.Sprintf(" If rows may lack it, write %.80s->>'%.40s'.", objectOf(f), f.Name)}
			}
		}
	}
	return nil
}

// objectOf returns how a statement names the object that has a field.
func objectOf(f plan.Field) string {
	if f.Parent == "" {
		return "value"
	}
	return strings.TrimSuffix(f.Parent, ".")
}

// problem evaluates a column that some rows lack.
func (l *layouts) problem(in *input, absent plan.Field) string {
	present, column := absent, absent.Parent+absent.Name
	present.Absent = false
	with, without := l.having(present), l.having(absent)
	reference, _ := newestOf(in, with)
	newest, at := newestOf(in, slices.Concat(with, without))
	without = slices.DeleteFunc(without, func(one *layout) bool {
		// Within one schema, only the key of a map or the member of a union comes and goes.
		optional := one.schemaID != 0 && slices.ContainsFunc(with, func(other *layout) bool { return other.schemaID == one.schemaID })
		return optional || reference != nil && in.Coalesces(absent, one.beyond(reference))
	})
	if slices.Contains(without, newest) {
		return fmt.Sprintf("The newest row, at %s, has no column %.40q. If the column was dropped, change the query. "+
			"If it was renamed, read both names with coalesce wherever the query uses it.", at, column)
	}
	for _, one := range without {
		if !one.kept {
			continue
		}
		if other := otherName(in, one, reference, present); other != "" {
			remedy := "Read both names with coalesce wherever the query uses one."
			if in.captured {
				remedy = "Read both names with coalesce wherever the query uses one, or send all rows again with `millrace capture copy`."
			}
			return fmt.Sprintf("Some rows of %s have no column %.40q, but a column %.40q, which may be its earlier name or its later one. %s",
				in.name, column, absent.Parent+other, remedy)
		}
		if reference.schemaID != 0 && one.schemaID > reference.schemaID {
			return fmt.Sprintf("The rows of %s with the later schema %d have no column %.40q. If the column was dropped, change the query.",
				in.name, one.schemaID, column)
		}
	}
	return ""
}

func (l *layouts) having(f plan.Field) []*layout {
	return slices.DeleteFunc(slices.Clone(l.all), func(one *layout) bool { return !slices.Contains(one.fields, f) })
}

// newestOf returns the layout of the newest row, or nil if there is none. Offsets decide within a partition, and times between partitions.
func newestOf(in *input, some []*layout) (newest *layout, at recordPosition) {
	last := make(map[int32]*layout)
	for _, one := range some {
		for partition, p := range one.newest {
			if other := last[partition]; other == nil || p.offset > other.newest[partition].offset {
				last[partition] = one
			}
		}
	}
	for _, partition := range slices.Sorted(maps.Keys(last)) {
		if p := last[partition].newest[partition]; newest == nil || p.timestamp > newest.newest[at.partition].timestamp {
			newest, at = last[partition], recordPosition{in, partition, p.offset}
		}
	}
	return newest, at
}

// beyond returns a test for the fields that a layout has and another lacks.
func (l *layout) beyond(other *layout) func(plan.Field) bool {
	only := make(map[plan.Field]bool, len(l.fields))
	for _, f := range l.fields {
		only[f] = !f.Absent
	}
	for _, f := range other.fields {
		delete(only, f)
	}
	return func(f plan.Field) bool { return only[f] }
}

// otherName returns a field of a layout that may be a column of the reference under another name, or "". A field that the statement
// reads in place of a different column is known to be the name of that one.
func otherName(in *input, one, reference *layout, column plan.Field) string {
	added, removed := one.beyond(reference), reference.beyond(one)
	isDifferent := func(f plan.Field) bool { return f != column && removed(f) }
	for _, f := range one.fields {
		if f.Parent == column.Parent && added(f) && !in.Coalesces(f, isDifferent) {
			return f.Name
		}
	}
	return ""
}
