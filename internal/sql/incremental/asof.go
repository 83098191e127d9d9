package incremental

import (
	"container/heap"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// asOfJoin pairs each event with the versions of a table that were valid at its time. It keeps no event, and never revises a pair.
//
// It stores the versions, because compaction may remove one while the view is stopped, before the events that meet it are read. A version
// is freed once its successor begins before all times that events can still have. Its times are in milliseconds.
type asOfJoin struct {
	*core
	*plan.Join
	ledger
	table  *plan.Source
	slots  []int // of the table
	reader *query.VersionReader
	next   *sink

	timelines map[string]*timeline // by the identity of a row
	keys      map[string]*joinKey
	expiries  expiries
	horizon   *window // its closed keys are the times at which no event is expected; nil if versions are kept for ever

	asOfProgress
	saved digest // of the entry that has the progress
	// oldestAsked is the earliest time of an event since the last step. If the history turns out to begin later, its pairs may be wrong.
	oldestAsked int64

	example     Row // the first key of a version
	pair, value Row // reused, as are the next
	key, packed []byte
	met         [][]byte
}

// timeline has the versions of one row.
type timeline struct {
	identity string
	versions query.Timeline[version]
}

type version struct {
	query.Stamp
	row string   // packed
	key *joinKey // nil if no event can meet it: it deletes the row, or its key is null
}

// joinKey is a key of the join that some versions have.
type joinKey struct {
	text        string
	timelines   []keyUse
	newestAsked int64 // no event with this key has had a later time
}

type keyUse struct {
	*timeline
	count int // of its versions with the key
}

const (
	timelineSize = entrySize + 48
	versionSize  = 48 + 16 // with its expiry
	joinKeySize  = entrySize + 48
	keyUseSize   = 16
)

// joinAsOf pairs the rows of a flow with the versions of the source after a join.
func (g *graph) joinAsOf(p *plan.Plan, index int, events flow) flow {
	table, lineage := p.Sources[index+1], p.Lineage.AsOf[index]
	if !events.onlyInserts {
		g.obstacle = "its as-of join takes rows that can change, as those of a group, a table or a plain left join do"
	}
	j := &asOfJoin{core: g.core, Join: p.Joins()[index], ledger: ledger{journal: &g.journal}, table: table, slots: table.Slots(), next: new(sink),
		timelines: make(map[string]*timeline), keys: make(map[string]*joinKey), oldestAsked: unlimited, pair: make(Row, p.Width),
		asOfProgress: asOfProgress{read: make(map[int32]int64), freedBefore: never, newestAsked: never}}
	source := &tableSource{input: g.input(table, Versions), add: j.addRecord, asOf: j}
	source.open = func(feed *query.Feed) { j.reader = feed.Versions(table, p.Width, j) }
	g.tables, g.operators = append(g.tables, source), append(g.operators, j)
	g.store(j, lineage.Canonical)
	g.followTime(j, events.columnOf(lineage.Time))
	g.into(events, j.take)
	events.next, events.isInLane, events.isUnique = j.next, false, false
	return events
}

// followTime lets the join free its versions, if the watermark bounds the column with the time of the events.
func (g *graph) followTime(j *asOfJoin, time column) {
	own := &window{times: time.times, before: never}
	if time.times == nil || !own.hasLateness() {
		g.grows("all versions of the rows of the table " + j.table.Topic)
		return
	}
	j.horizon, g.followsWatermark = own, true
	g.grows("the rows of the table " + j.table.Topic + ", and their versions within the lateness")
}

// addRecord takes each record of the table, from its start.
func (j *asOfJoin) addRecord(r *scan.Record) error {
	isNew := r.Offset >= j.read[r.Partition]
	err := j.reader.Add(r, isNew)
	if isNew && err == nil {
		j.read[r.Partition] = r.Offset + 1
	}
	return err
}

// keyOf computes the key of a row, and reports whether it has one: null equals nothing.
func (j *asOfJoin) keyOf(side int, row Row) (has bool, _ error) {
	j.key, j.value = j.key[:0], j.value[:0]
	for _, eval := range j.Keys[side] {
		v, err := eval(row)
		if err != nil || v.Kind == plan.Null {
			return false, err
		}
		j.key, j.value = v.AppendJoinKey(j.key), append(j.value, v)
	}
	return true, nil
}

// AddVersion implements query.VersionSink.
func (j *asOfJoin) AddVersion(identity, row []byte, stamp query.Stamp) error {
	defer j.account.Reset()
	v := version{Stamp: stamp}
	if row != nil {
		plan.Unpack(row, j.pair, j.slots)
		has, err := j.keyOf(1, j.pair)
		if err != nil {
			return query.UnreadableFor(err)
		}
		if has {
			v.row, v.key = plan.StringOf(row), j.keyNamed(j.key)
		}
		if has && j.example == nil {
			j.example = query.Clone(j.value)
		}
	}
	t := j.timelineOf(identity)
	j.noteIfLate(t, v)
	var replaced []version
	j.retain(t, v) // first, so that its key does not disappear with a version that it replaces
	t.versions.Add(v, func(old version) { replaced = append(replaced, old) })
	for _, old := range replaced {
		j.release(t, old)
	}
	if j.isKept() {
		j.put(v.owner(), t.partOf(v), j.valuesOf(v), digest{})
	}
	j.watch(t)
	return nil
}

// EndRows implements query.VersionSink.
func (j *asOfJoin) EndRows(timestamp int64, has func(key string) bool) error {
	for identity, t := range j.timelines {
		if last := t.versions[len(t.versions)-1]; last.key != nil && !has(identity) {
			last.Timestamp = timestamp
			_ = j.AddVersion([]byte(identity), nil, last.Stamp) // only a row can fail
		}
	}
	return nil
}

func (j *asOfJoin) timelineOf(identity []byte) *timeline {
	t := j.timelines[string(identity)]
	if t == nil {
		t = &timeline{identity: string(identity)}
		j.timelines[t.identity] = t
		j.keep(timelineSize + plan.Allocated(len(identity)))
	}
	return t
}

// keyNamed returns a key for a version, which must then retain it.
func (j *asOfJoin) keyNamed(text []byte) *joinKey {
	k := j.keys[string(text)]
	if k == nil {
		k = &joinKey{text: string(text), newestAsked: j.newestAsked}
		j.keys[k.text] = k
		j.keep(joinKeySize + plan.Allocated(len(text)))
	}
	return k
}

// noteIfLate counts a version that an earlier event may have had to meet, in place of the one that it has met.
func (j *asOfJoin) noteIfLate(t *timeline, v version) {
	isLate := func(other version) bool { return other.key != nil && other.key.newestAsked >= v.Timestamp }
	if isLate(v) || slices.ContainsFunc(t.versions[max(0, t.versions.IndexAt(v.Timestamp-1)):], isLate) {
		j.lateVersions, j.lastLate = j.lateVersions+1, v.Stamp
	}
}

// retain counts a version that a timeline gets.
func (j *asOfJoin) retain(t *timeline, v version) {
	j.keep(versionSize + plan.Allocated(len(v.row)))
	if v.key == nil {
		return
	}
	at := v.key.indexOf(t)
	if at < 0 {
		at, v.key.timelines = len(v.key.timelines), append(v.key.timelines, keyUse{timeline: t})
		j.keep(keyUseSize)
	}
	v.key.timelines[at].count++
}

// indexOf finds a timeline. A new one needs no search, which would be slow for a key that many rows share.
func (k *joinKey) indexOf(t *timeline) int {
	if len(t.versions) == 0 {
		return -1
	}
	return slices.IndexFunc(k.timelines, func(use keyUse) bool { return use.timeline == t })
}

// release is the inverse of retain, and also deletes the entry of the version.
func (j *asOfJoin) release(t *timeline, v version) {
	if j.isKept() {
		j.removeKnown(v.owner(), t.partOf(v), j.valuesOf(v))
	}
	j.keep(-versionSize - plan.Allocated(len(v.row)))
	k := v.key
	if k == nil {
		return
	}
	at := k.indexOf(t)
	if k.timelines[at].count--; k.timelines[at].count > 0 {
		return
	}
	k.timelines = slices.Delete(k.timelines, at, at+1)
	if j.keep(-keyUseSize); len(k.timelines) == 0 {
		delete(j.keys, k.text)
		j.keep(-joinKeySize - plan.Allocated(len(k.text)))
	}
}

// take joins an event.
func (j *asOfJoin) take(row Row, weight int) error {
	copy(j.pair, row)
	if err := j.findVersions(); err != nil {
		return err
	}
	emit := func() error {
		for _, packed := range j.met {
			plan.Unpack(packed, j.pair, j.slots)
			if err := (*j.next)(j.pair, weight); err != nil {
				return err
			}
		}
		return nil
	}
	switch {
	case len(j.met) > 1:
		return j.atomically(emit)
	case len(j.met) == 1 || !j.Outer[0]:
		return emit()
	}
	for _, slot := range j.slots {
		j.pair[slot] = plan.Value{}
	}
	return (*j.next)(j.pair, weight)
}

// findVersions sets met to the rows that the event in pair meets.
func (j *asOfJoin) findVersions() error {
	j.met = j.met[:0]
	at, err := j.AsOf(j.pair)
	if err != nil || at.Kind == plan.Null {
		return err
	}
	timestamp := at.Micros() / 1000
	if err := j.checkTime(timestamp); err != nil {
		return err
	}
	if has, err := j.keyOf(0, j.pair); !has {
		return err
	}
	j.oldestAsked, j.newestAsked = min(j.oldestAsked, timestamp), max(j.newestAsked, timestamp)
	k := j.keys[string(j.key)]
	if k == nil {
		return j.checkTypes()
	}
	k.newestAsked = max(k.newestAsked, timestamp)
	for _, t := range k.timelines {
		i := t.versions.IndexAt(timestamp)
		if i < 0 || t.versions[i].key != k {
			continue
		}
		packed := plan.BytesOf(t.versions[i].row)
		if holds, err := j.Meets(j.table, packed, j.slots, j.pair); err != nil {
			return err
		} else if holds {
			j.met = append(j.met, packed)
		}
	}
	return nil
}

// checkTime returns an error unless the join has all versions that were valid at a time.
func (j *asOfJoin) checkTime(timestamp int64) error {
	start, err := j.reader.Start()
	switch {
	case err != nil:
		return err
	case timestamp < start.Begins:
		fact, remedy := start.Describe(j.reader.Name())
		return fmt.Errorf("it is too early for the as-of join, because %s; %s", fact, remedy)
	case timestamp < j.freedBefore:
		return errLate
	}
	return nil
}

// checkTypes fails if a key without a version cannot have one because of its type.
func (j *asOfJoin) checkTypes() error {
	for i, example := range j.example {
		if err := j.CheckKey(i, j.value[i], example); err != nil {
			return fmt.Errorf("the keys of the join: %w", err)
		}
	}
	return nil
}

func (j *asOfJoin) flush() {
	start, err := j.reader.Start()
	if j.end(err); j.oldestAsked < start.Begins {
		fact, _ := start.Describe(j.reader.Name())
		j.end(fmt.Errorf("%w, because it has turned out that %s", ErrRestart, fact))
	}
}

// closeWindows frees the versions that no event can meet any more. The engine calls it only in a step that is not blocked.
func (j *asOfJoin) closeWindows() {
	j.reader.Settled()
	if j.oldestAsked = unlimited; j.horizon == nil || j.watermark == never {
		return
	}
	j.horizon.advance(j.watermark)
	for len(j.expiries) > 0 && j.expiries[0].at <= j.horizon.before/1000 {
		e := heap.Pop(&j.expiries).(expiry)
		if at, has := e.expires(); !has || at != e.at { // it has a later entry, or needs none
			continue
		}
		j.freedBefore = max(j.freedBefore, e.at)
		j.dropFirst(e.timeline, 1)
		j.watch(e.timeline)
	}
}

// dropFirst removes the oldest versions of a timeline, and the timeline with its last.
func (j *asOfJoin) dropFirst(t *timeline, count int) {
	for _, v := range t.versions[:count] {
		j.release(t, v)
	}
	clear(t.versions[:count])
	if t.versions = t.versions[count:]; len(t.versions) == 0 {
		delete(j.timelines, t.identity)
		j.keep(-timelineSize - plan.Allocated(len(t.identity)))
	}
}

// expires returns the time from which no event needs the oldest version, and reports whether there is one.
func (t *timeline) expires() (int64, bool) {
	switch {
	case len(t.versions) > 1:
		return t.versions[1].Timestamp, true
	case len(t.versions) == 1 && t.versions[0].key == nil:
		return t.versions[0].Timestamp, true
	}
	return 0, false
}

// watch is called after each change of a timeline.
func (j *asOfJoin) watch(t *timeline) {
	if at, has := t.expires(); has && j.horizon != nil {
		heap.Push(&j.expiries, expiry{at, t})
	}
}

// expiries is a heap. A timeline may have outdated and repeated entries in it.
type expiries []expiry

type expiry struct {
	at int64
	*timeline
}

func (h expiries) Len() int           { return len(h) }
func (h expiries) Less(a, b int) bool { return h[a].at < h[b].at }
func (h expiries) Swap(a, b int)      { h[a], h[b] = h[b], h[a] }
func (h *expiries) Push(e any)        { *h = append(*h, e.(expiry)) }
func (h *expiries) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last], *h = expiry{}, (*h)[:last]
	return e
}

// forget removes the past versions of the rows that have had a key. It keeps a current row, which the table still has.
func (j *asOfJoin) forget(matches func(owner string) bool) (removed int) {
	for text, k := range j.keys {
		if !matches(text) {
			continue
		}
		for _, t := range slices.Clone(k.timelines) {
			count := len(t.versions)
			if t.versions[count-1].key != nil {
				count--
			}
			j.dropFirst(t.timeline, count)
			removed += min(count, 1)
		}
	}
	return removed
}
