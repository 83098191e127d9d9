package incremental

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// ranking keeps the rows of each partition in order, and emits the first of them. Over inserts it keeps only those.
type ranking struct {
	*core
	ledger
	plan   *plan.Plan
	sorter *plan.Sorter // finds two rows equal only if they are the same
	next   *sink
	window *windowChoice

	offset, limit int64 // the rows at the indexes from offset and below limit are emitted
	hasPeers      bool  // and so are the rows with the keys of the last
	onlyInserts   bool

	keyIndexes  []int        // of distinct on
	functions   *plan.Window // that are computed for the emitted rows, or nil
	partitionBy []plan.Derivation

	byKey            map[string]*partition
	changed, unsaved []*partition
	examples         Row // for each key of the order, a value that is not null

	key, bytes []byte // reused
	values     Row    // reused
}

type partition struct {
	key    string
	rows   sortedRows
	window int64
	// last is the row at the limit, or nil if the limit is not known to be reached. A row after it changes nothing that is emitted.
	last    *rankedRow
	trimmed int // the length after the last trim

	overflow  *overflow // nil for none; only over changes
	minSorted int       // rows that do not go there

	// misfits counts the packed rows that could not be compared with the others. They wait until they, or those, are retracted.
	misfits map[string]int

	shown   []string // the packed rows that are emitted
	failure string   // or why they could not be computed

	numbered uint64       // the greatest number of a row
	dropped  []*rankedRow // whose entries are still there

	isChanged, isUnsaved, isRemoved bool
}

const partitionSize = 224

func (o *ranking) take(row Row, weight int) error {
	o.keyOf(row)
	p := o.byKey[string(o.key)]
	window := int64(math.MaxInt64)
	if p == nil {
		if window = o.windowOf(row); o.window.isStored && o.window.isClosed(window) {
			return o.late()
		}
	}
	if err := o.checkInsertion(p, row); err != nil || o.isTrial || o.limit == 0 {
		return err
	}
	if p == nil {
		p = o.create(window)
	}
	if o.takeOverflow(p, row, weight) {
		return nil
	}
	isBeyond := p.last != nil && o.isAfter(row, p.last)
	if isBeyond && o.onlyInserts {
		return nil
	}
	if !isBeyond || p.misfits != nil || o.spellingOf(row) != 0 {
		o.touch(p)
	}
	if weight < 0 && !isBeyond {
		p.last = nil
	}
	if r, err := o.count(p, row, weight); r != nil {
		r.isUnsaved = true
	} else if o.onlyInserts {
		return err
	} else {
		o.countMisfit(p, string(plan.AppendValues(nil, row...)), weight)
	}
	if !o.onlyInserts {
		o.spill(p, row)
	} else if p.rows.length > 2*p.trimmed {
		o.trim(p)
	}
	if !p.isUnsaved && o.isKept() {
		p.isUnsaved, o.unsaved = true, append(o.unsaved, p)
	}
	return nil
}

func (o *ranking) isAfter(row Row, last *rankedRow) bool {
	o.sorter.Reset()
	if o.hasPeers {
		return o.sorter.CompareKeys(row, last.values) > 0 && o.sorter.Err() == nil
	}
	return o.sorter.Compare(row, last.values) > 0 && o.sorter.Err() == nil
}

// checkInsertion refuses a row that cannot be compared with the others, if it can never be retracted.
func (o *ranking) checkInsertion(p *partition, row Row) error {
	if !o.onlyInserts {
		return nil
	}
	for i, key := range o.sorter.Order {
		if v, example := &row[key.Output], o.examples[i].Kind; v.Kind != example && v.Kind != plan.Null && example != plan.Null {
			if err := key.Check(*v, o.examples[i]); err != nil {
				return fmt.Errorf("order by: %w", err)
			}
		}
	}
	if p == nil {
		return nil
	}
	if o.sorter.Reset(); o.isTrial {
		p.rows.find(row, nil, o.sorter)
	}
	return cmp.Or(o.sorter.Err(), o.plan.Merged(o.spellingOf(p.rows.blocks[0][0].values), o.spellingOf(row)))
}

func (o *ranking) spellingOf(row Row) (spelling uint64) {
	for _, at := range o.keyIndexes {
		spelling = 31*spelling + plan.Spelling(row[at:at+1]...)
	}
	return spelling
}

// create makes the partition with the key in o.key.
func (o *ranking) create(window int64) *partition {
	p := &partition{key: string(o.key), window: window}
	o.byKey[p.key] = p
	o.keep(entrySize + partitionSize + plan.Allocated(len(p.key)) + o.window.watch(window, p.key))
	return p
}

// count adds a weight to a row of a partition. It returns nil and changes nothing if the row is a misfit.
func (o *ranking) count(p *partition, row Row, weight int) (*rankedRow, error) {
	o.sorter.Reset()
	o.bytes = plan.AppendValues(o.bytes[:0], row...)
	at, r := p.rows.find(row, o.bytes, o.sorter)
	if err := o.sorter.Err(); err != nil || p.misfits != nil || r == nil && weight < 0 {
		if weight > 0 && err != nil || p.misfits[string(o.bytes)] > 0 {
			return nil, err
		}
		if weight < 0 && (err != nil || r == nil) { // values that were never compared with each other can hide it
			at, r = p.rows.scan(o.bytes)
		}
	}
	if r == nil {
		r = &rankedRow{packed: string(o.bytes)}
		r.values = plan.UnpackString(make(Row, 0, len(row)), r.packed)
		p.rows.insert(at, r)
		o.keep(r.size())
		for i, key := range o.sorter.Order {
			if o.examples[i].Kind == plan.Null {
				o.examples[i] = r.values[key.Output]
			}
		}
	}
	if r.count += weight; r.count == 0 {
		p.rows.remove(at)
		o.keep(-r.size())
	}
	return r, nil
}

func (o *ranking) countMisfit(p *partition, packed string, weight int) {
	if p.misfits == nil {
		p.misfits = make(map[string]int)
	}
	o.countPacked(p.misfits, packed, weight)
	if o.touch(p); len(p.misfits) == 0 {
		p.misfits = nil
	}
}

// retryMisfits returns the error of the first that still cannot be compared.
func (o *ranking) retryMisfits(p *partition) error {
	for _, packed := range slices.Sorted(maps.Keys(p.misfits)) {
		count := p.misfits[packed]
		o.countMisfit(p, packed, -count)
		if r, err := o.count(p, plan.UnpackString(nil, packed), count); r == nil {
			o.countMisfit(p, packed, count)
			return err
		}
	}
	return nil
}

func (o *ranking) touch(p *partition) {
	if !p.isChanged {
		p.isChanged, o.changed = true, append(o.changed, p)
	}
}

// visit calls a function with each row before the limit and the number of its copies there. It sets p.last, and returns the number of calls.
func (o *ranking) visit(p *partition, each func(r *rankedRow, copies int)) (rows int) {
	left := o.limit
	p.last = nil
	for r := range p.rows.all() {
		if left <= 0 && !(o.hasPeers && o.sorter.CompareKeys(r.values, p.last.values) == 0) {
			break
		}
		copies := int64(r.count)
		if !o.hasPeers {
			copies = min(copies, left)
		}
		each(r, int(copies))
		if left, rows = left-copies, rows+1; left <= 0 {
			p.last = r
		}
	}
	return rows
}

// trim drops the rows after the limit, which can never return if no row is retracted.
func (o *ranking) trim(p *partition) {
	for p.trimmed = o.visit(p, func(*rankedRow, int) {}); p.rows.length > p.trimmed; {
		o.dropLast(p)
	}
}

func (o *ranking) dropLast(p *partition) {
	r := p.rows.removeLast()
	if o.keep(-r.size()); r.number > 0 {
		p.dropped = append(p.dropped, r)
	}
}

// compute returns the packed rows that a partition emits.
func (o *ranking) compute(p *partition) (packed []string, err error) {
	if p.overflow != nil {
		if o.visit(p, func(*rankedRow, int) {}); p.last == nil || p.misfits != nil {
			o.sortOverflow(p)
		}
	}
	if o.onlyInserts {
		o.trim(p)
	} else if err := cmp.Or(o.retryMisfits(p), o.checkSpellings(p)); err != nil {
		p.last = nil
		return nil, err
	}
	var rows []Row
	o.visit(p, func(r *rankedRow, copies int) {
		for range copies {
			if packed = append(packed, r.packed); o.functions != nil {
				rows = append(rows, slices.Clone(r.values))
			}
		}
	})
	if o.functions == nil {
		return packed[min(o.offset, int64(len(packed))):], nil
	}
	tick := func() error {
		o.account.Reset()
		return nil
	}
	if err := o.functions.Compute(rows, plan.Budget{Keep: func(int) error { return nil }, Tick: tick}); err != nil {
		return nil, err
	}
	for i, row := range rows {
		o.bytes = plan.AppendValues(o.bytes[:0], row...)
		packed[i] = string(o.bytes)
	}
	return packed, nil
}

func (o *ranking) checkSpellings(p *partition) error {
	if p.rows.length == 0 {
		return nil
	}
	first := o.spellingOf(p.rows.blocks[0][0].values)
	for r := range p.rows.all() {
		if first == 0 {
			break
		}
		if err := o.plan.Merged(first, o.spellingOf(r.values)); err != nil {
			return err
		}
	}
	return nil
}

func (o *ranking) flush() {
	for _, p := range o.changed {
		if p.isRemoved {
			continue
		}
		rows, err := o.compute(p)
		p.isChanged = false
		o.account.Reset()
		if o.show(p, rows, err); p.rows.length == 0 {
			o.drop(p)
		}
	}
	o.changed = emptied(o.changed)
}

// show emits the difference between some packed rows and those that a partition has emitted.
func (o *ranking) show(p *partition, rows []string, err error) {
	if p.failure != "" {
		o.failures.add(p.failure, -1, position{})
	}
	if p.failure = ""; err != nil {
		p.failure = err.Error()
		o.failures.add(p.failure, 1, position{})
	}
	before := p.shown
	o.keep(o.shownSize(rows) - o.shownSize(before))
	p.shown = rows
	for len(rows) > 0 && len(before) > 0 && rows[0] == before[0] {
		rows, before = rows[1:], before[1:]
	}
	var unchanged map[string]int
	if len(rows)+len(before) > 2 {
		unchanged = make(map[string]int, len(before))
		for _, packed := range before {
			unchanged[packed]++
		}
	}
	for _, packed := range rows {
		if unchanged[packed] > 0 {
			unchanged[packed]--
		} else {
			o.emitPacked(packed, 1)
		}
	}
	for _, packed := range before {
		if unchanged == nil {
			o.emitPacked(packed, -1)
		} else if copies := unchanged[packed]; copies > 0 {
			delete(unchanged, packed)
			o.emitPacked(packed, -copies)
		}
	}
}

func (o *ranking) emitPacked(packed string, weight int) {
	o.values = plan.UnpackString(o.values[:0], packed)
	o.emit(*o.next, o.values, weight)
}

func (o *ranking) shownSize(rows []string) int {
	size := len(rows) * sliceSize
	for i := 0; o.functions != nil && i < len(rows); i++ { // otherwise they are the bytes of the kept rows
		size += plan.Allocated(len(rows[i]))
	}
	return size
}

func (o *ranking) closeWindows() {
	for _, e := range o.window.closed() {
		o.hasClosed = true
		o.drop(o.byKey[e.key])
	}
}

// drop frees a partition without retracting its rows.
func (o *ranking) drop(p *partition) {
	for p.rows.length > 0 {
		o.dropLast(p)
	}
	if p.overflow != nil {
		for packed, count := range p.overflow.rows {
			o.countPacked(p.overflow.rows, packed, -count)
		}
	}
	o.removeDropped(p)
	delete(o.byKey, p.key)
	o.keep(o.window.unwatch(p.window, p.key) - entrySize - partitionSize - plan.Allocated(len(p.key)) - o.shownSize(p.shown))
	p.isRemoved = true
}
