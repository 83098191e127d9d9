package capture

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Break is a change of a table that its topic lacks: see package completeness. The zero value is none.
type Break struct {
	Kinds completeness.Kinds
	// Columns has all columns that it affects, or is nil if it may affect any.
	Columns []string
	// Suspected is for a migration that normally keeps all values, such as a change from int to bigint. The catalog does not show its
	// USING clause, so it is worth a snapshot, but it stops nothing.
	Suspected bool
	// manual says that only the user may start the next snapshot.
	manual bool
}

// Join returns the break that has the effects of two.
func (b Break) Join(other Break) Break {
	joined := Break{Kinds: b.Kinds | other.Kinds, Suspected: b.Suspected || other.Suspected}
	if (b.Kinds == 0 || b.Columns != nil) && (other.Kinds == 0 || other.Columns != nil) {
		joined.Columns = slices.Compact(slices.Sorted(slices.Values(slices.Concat(b.Columns, other.Columns))))
	}
	const maxColumns = 20 // each record has their names
	if len(joined.Columns) > maxColumns {
		joined.Columns = nil
	}
	return joined
}

// breakOf returns the break that a cause stands for, unless more is known.
func breakOf(cause Cause) Break {
	return Break{Kinds: causeKinds[cause]}
}

var causeKinds = map[Cause]completeness.Kinds{
	StoppedCopy:    completeness.Missing,
	SkippedCopy:    completeness.Missing,
	HeldTable:      completeness.Missing,
	ReplacedTable:  completeness.Missing, // its truncate event removes the former rows
	AlteredRows:    completeness.Changed,
	RemovedRows:    completeness.Removed,
	AlteredKey:     completeness.Removed,
	UnloggedChange: completeness.Removed | completeness.Missing,
	MaskedKey:      completeness.Removed | completeness.Missing,
}

// tableFact is what a connector remembers of a table's topic. Its JSON is a stored format.
type tableFact struct {
	// State has the version 0 until the first break.
	State   completeness.State `json:"state"`
	TopicID string             `json:"topic_id,omitempty"`
	// Covered has the open breaks that precede the beginning of the running snapshot, and Later those that follow it.
	Covered completeness.Kinds `json:"covered,omitzero"`
	Later   completeness.Kinds `json:"later,omitzero"`

	// The times are in milliseconds. Began is the beginning of the last whole snapshot, and Served that of the last one that has ended.
	Began  int64 `json:"began,omitempty"`
	Served int64 `json:"served,omitempty"`
	// Suspected is the time of the last Break.Suspected, and Last that of the last break of each kind. A change of it makes a new map.
	Suspected int64                        `json:"suspected,omitempty"`
	Last      map[completeness.Kinds]int64 `json:"last,omitempty"`

	// Manual is the time of the last cause that leaves the next snapshot to the user. A divergence would not do, because: 1. a sink exposes
	// a renamed column, 2. the user corrects it, which ends the divergence, 3. a snapshot reaches a task with the former settings.
	Manual int64 `json:"manual,omitempty"`
	// Created is when the connector has begun this fact. It knows nothing of what came before, as on a former server.
	Created int64 `json:"created,omitempty"`
	// Unwatched is when a task has last begun with settings that make removals no breaks, or with other Settings: see decidingSettings.
	Unwatched int64  `json:"unwatched,omitempty"`
	Settings  string `json:"settings,omitempty"`
	// Partial says that the database withholds rows or deletions of the table. A change of it counts as Unwatched.
	Partial bool `json:"partial,omitempty"`
	// Asked is when Plan has last added a snapshot.
	Asked int64 `json:"asked,omitempty"`
	// Sinks is by connector. A change of it makes a new map.
	Sinks map[string]sinkFact `json:"sinks,omitempty"`
}

// note takes a break at a time.
func (f *tableFact) note(b Break, now int64) {
	if b.Suspected {
		f.Suspected = now
	}
	if b.manual {
		f.Manual = now
	}
	if b.Kinds == 0 {
		return
	}
	if f.Covered != 0 {
		f.Later |= b.Kinds
	}
	open := Break{Kinds: f.State.Open, Columns: f.State.Columns}.Join(b)
	f.State.Open, f.State.Columns, f.State.Version = open.Kinds, open.Columns, now
	last := map[completeness.Kinds]int64{}
	maps.Copy(last, f.Last)
	for kind := completeness.Kinds(1); kind != 0; kind <<= 1 {
		if b.Kinds&kind != 0 {
			last[kind] = now
		}
	}
	f.Last = last
}

// begin takes the beginning of a whole snapshot, and reports whether it begins an epoch.
func (f *tableFact) begin(now int64) bool {
	f.Began = now
	if f.State.Open == 0 || f.Covered != 0 && f.Later == 0 {
		return false
	}
	f.Covered, f.Later = f.State.Open, 0
	f.State.Epoch, f.State.Version = now, now
	return true
}

// end takes the end of a whole snapshot.
func (f *tableFact) end(now int64) {
	f.Served = f.Began
	if f.Covered == 0 {
		return
	}
	if f.Covered&completeness.Removals != 0 {
		f.State.Floor = f.State.Epoch
	}
	f.State.Open, f.State.Version = f.Later, now
	f.Covered, f.Later = 0, 0
	if f.State.Open == 0 {
		f.State.Columns = nil
	}
}

// trackedTable is the state of one table in Breaks.
type trackedTable struct {
	name, topic string // the topic before the connector's transforms
	// fact is what holds once the worker has stored the last position that it was handed.
	fact tableFact
	// unended is the fact without the end of the last snapshot, until that position is stored; otherwise nil. Without it: 1. the last rows
	// of a snapshot are on their way, 2. its end is stored and announced, 3. the worker crashes, 4. readers drop those rows.
	unended *tableFact
	endedAt int64

	written   bool  // the task has handed over a record of it
	listings  int   // see Listed
	looks     int   // see maxQuickLooks
	unsaved   bool  // the stored fact is older
	urgent    bool  // it must be stored before the next batch, and before it is announced
	announced int64 // the version in completeness.Topic

	writer         connect.Header   // zero until the table is named
	unnamed, named []connect.Header // the last argument and result of withWriter

	// need is the time after which a snapshot must begin for the table's copies, and refused the last need for which Plan has had none.
	need, refused int64
	changesOnly   bool // snapshot.mode asks for no snapshots
}

// settled returns the fact that holds even after a crash.
func (t *trackedTable) settled() *tableFact {
	if t.unended != nil {
		return t.unended
	}
	return &t.fact
}

func (t *trackedTable) change(apply func(*tableFact)) {
	apply(&t.fact)
	if t.unended != nil {
		apply(t.unended)
	}
	t.unsaved = true
}

// Breaks records the breaks of a connector's tables as facts, and publishes them. The methods of a nil Breaks do nothing.
// The goroutine of the sessions reports breaks and snapshots, and another one asks and tells the cluster: see breaks_watch.go.
type Breaks[ID comparable] struct {
	task    *Task
	cluster Cluster
	facts   connect.Facts[tableFact]
	// ignored has the kinds that the settings make no break.
	ignored completeness.Kinds
	// settings is the result of decidingSettings.
	settings string
	// describe returns the name and the topic of a table, or "" for one that is not captured. Only the sessions use it.
	describe func(ID) (name, topic string)
	// hadOffset says that the task has begun with one.
	hadOffset bool

	extras   map[[2]string]*extraRows // by duty; only compareSinks uses it
	prunings map[[2]string]*pruning   // likewise
	anyNeed  atomic.Bool              // a table needs a snapshot
	saving   sync.Mutex               // orders the writes of facts, and precedes mu

	mu      sync.Mutex
	stored  map[string]tableFact // at the start, of the tables that no session has met yet
	byName  map[string]*trackedTable
	byTopic map[string]*trackedTable
	clock   int64 // the last result of now
	urgent  bool  // a table may be urgent
	ended   int64 // the latest trackedTable.endedAt

	identity identity                       // zero until Identify has stored it
	upstream *Upstream                      // nil until the task has called Identify
	writers  map[string]completeness.Writer // by the topic after the transforms
}

// LoadBreaks reads the facts of a task, and starts its watch. It returns nil outside a worker. system is that of connect.Facts.
func LoadBreaks[ID comparable](ctx context.Context, t *Task, system string) (_ *Breaks[ID], err error) {
	cluster, ok := ctx.Value(clusterKey{}).(Cluster)
	if !ok {
		return nil, nil
	}
	b, err := newBreaks[ID](ctx, t, cluster, system)
	if err == nil {
		t.Host.Go("watching the topics of tables", b.watch)
		t.Host.Go("comparing tables with sinks", b.compareSinks)
	}
	return b, err
}

func newBreaks[ID comparable](ctx context.Context, t *Task, cluster Cluster, system string) (b *Breaks[ID], err error) {
	b = &Breaks[ID]{task: t, cluster: cluster, facts: connect.Facts[tableFact]{Kind: "breaks", System: system},
		byName: map[string]*trackedTable{}, byTopic: map[string]*trackedTable{}, extras: map[[2]string]*extraRows{},
		prunings: map[[2]string]*pruning{}, writers: map[string]completeness.Writer{}, hadOffset: t.Handed != nil,
		settings: decidingSettings(t.Config)}
	switch {
	case MigrationMode.Get(t.Config) == "ignore":
		b.ignored = ^completeness.Kinds(0)
	case envelope.SkipsDeletions(t.Config): // the user wants to keep the rows that the table no longer has
		b.ignored = completeness.Removals
	}
	if b.stored, err = b.facts.All(ctx); err != nil {
		return nil, err
	}
	if b.identity, _, err = identityFacts.Load(ctx, identitySubject); err != nil {
		return nil, err
	}
	b.clock = breakVersionOf(t.Handed)
	for _, f := range b.stored {
		b.clock = max(b.clock, f.State.Version, f.Began)
		b.writers[f.State.Topic] = max(b.writers[f.State.Topic], f.State.Writer)
	}
	for name, f := range b.stored {
		if t.Handed == nil && f.TopicID != "" { // after a reset of the offsets, the changes since the last one are lost
			f.note(Break{Kinds: (completeness.Removed | completeness.Missing) &^ b.ignored}, b.now())
		}
		if f.Covered != 0 { // the former task may have published an end that was not stored
			f.State.Version, f.Asked = b.now(), 0
		}
		b.stored[name] = f
	}
	return b, nil
}

// now returns the time in milliseconds, or a later one that no call has returned before.
func (b *Breaks[ID]) now() int64 {
	b.clock = max(b.clock+1, time.Now().UnixMilli())
	return b.clock
}

// Attach begins a session, whose position has c. It takes back the ends of snapshots that this position lacks.
func (b *Breaks[ID]) Attach(c *Snapshots[ID], describe func(ID) (name, topic string)) {
	if c.Breaks = b; b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.describe, b.ended = describe, c.BreakVersion
	for _, t := range b.byName {
		if t.unended != nil && t.endedAt > c.BreakVersion {
			t.fact, t.unended = *t.unended, nil
		}
	}
}

// table returns nil for a table that is not captured, or whose transforms choose topics by the content of records, as for an outbox.
// The mutex is held.
func (b *Breaks[ID]) table(id ID) *trackedTable {
	name, topic := b.describe(id)
	t := b.byName[name]
	if t == nil && name != "" {
		fact, known := b.stored[name]
		delete(b.stored, name)
		if destination := b.cluster.Destination(topic); !known || fact.State.Topic != destination {
			fact = tableFact{State: completeness.State{Topic: destination, Table: name}, Created: time.Now().UnixMilli(), Settings: b.settings}
		}
		t = &trackedTable{name: name, topic: topic, fact: fact}
		b.byName[name], b.byTopic[topic] = t, t
		if b.ignored != 0 || fact.Settings != b.settings {
			t.fact.Unwatched, t.fact.Settings, t.unsaved = b.now(), b.settings, fact.TopicID != ""
		}
		if fact.State.Open != 0 { // newBreaks may have changed it
			b.hurry(t)
		}
	}
	if t == nil || t.fact.State.Topic == "" {
		return nil
	}
	if t.writer.Key == "" && b.upstream != nil {
		b.name(t)
	}
	return t
}

// Track takes the captured tables.
func (b *Breaks[ID]) Track(tables iter.Seq[ID]) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for id := range tables {
		b.table(id)
	}
}

// Note records a break.
func (b *Breaks[ID]) Note(table ID, found Break) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if t := b.table(table); t != nil {
		b.note(t, found)
	}
}

func (b *Breaks[ID]) noteUnlessOpen(table ID, found Break) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if t := b.table(table); t != nil && found.Kinds&^b.ignored&^t.fact.State.Open != 0 {
		b.note(t, found)
	}
}

func (b *Breaks[ID]) note(t *trackedTable, found Break) {
	found.Kinds &^= b.ignored
	if Planted("no-breaks") {
		found.Kinds = 0
	}
	if found.Kinds == 0 && !found.Suspected && !found.manual {
		return
	}
	now := b.now()
	t.change(func(f *tableFact) { f.note(found, now) })
	b.hurry(t)
}

func (b *Breaks[ID]) hurry(t *trackedTable) { t.unsaved, t.urgent, b.urgent = true, true, true }

// begin precedes the first row of a snapshot of all rows, and the batch must have no records of the table. If it returns true, an epoch
// begins, and rows that have been read already must be read again. Without that: 1. a chunk is read, 2. a row is inserted into its
// range, and gets a record of the former epoch, 3. the chunk is written, 4. readers drop the row at the snapshot's end.
func (b *Breaks[ID]) begin(j *Job[ID]) (epoch bool) {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.table(j.Table)
	if t == nil {
		return false
	}
	now, shared := b.now(), t.fact.State.Open&completeness.Removals != 0 && b.shares(t)
	t.change(func(f *tableFact) {
		if f.begin(now) {
			f.State.Shared, epoch = f.State.Shared || shared, true
		}
	})
	j.Epoch = t.fact.State.Epoch
	if epoch {
		b.hurry(t)
	}
	return epoch
}

// shares reports whether another table of the connector goes to the topic of a table. One that is no longer captured counts too, because
// its records have the same writer.
func (b *Breaks[ID]) shares(t *trackedTable) bool {
	for _, former := range b.stored {
		if former.State.Topic == t.fact.State.Topic {
			return true
		}
	}
	for _, other := range b.byName {
		if other != t && other.fact.State.Topic == t.fact.State.Topic {
			return true
		}
	}
	return false
}

// end follows the last row of a snapshot of all rows. One that is older than the table's epoch ends no break.
func (b *Breaks[ID]) end(j Job[ID]) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.table(j.Table)
	if t == nil || j.Epoch < t.fact.State.Epoch {
		return
	}
	if t.unended == nil {
		t.unended = new(t.fact)
	}
	t.endedAt = b.now()
	t.fact.end(t.endedAt)
	b.ended = t.endedAt
}

// Stamp precedes each batch, whose position has c. It stores the new breaks, and gives the records of tables their headers.
func (b *Breaks[ID]) Stamp(ctx context.Context, c *Snapshots[ID], records []connect.SourceRecord) error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	urgent := b.urgent
	b.urgent = false
	b.mu.Unlock()
	var err error
	if urgent {
		err = b.saveUrgent(ctx)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.urgent = true
		return err
	}
	b.stamp(records, c.BreakVersion)
	if b.ended > c.BreakVersion {
		c.BreakVersion = b.ended
		b.task.Host.RequestCommit()
	}
	return nil
}

// stamp gives the end of a snapshot only to the last record of its table. handed is the BreakVersion of the previous batch.
func (b *Breaks[ID]) stamp(records []connect.SourceRecord, handed int64) {
	var t *trackedTable
	var topic string
	var earlier map[*trackedTable]connect.Header // for the records before a table's last one
	for i := range slices.Backward(records) {
		r := &records[i]
		if r.Topic != topic {
			topic, t = r.Topic, b.byTopic[r.Topic]
		}
		if t == nil {
			continue
		}
		t.written = true
		if t.writer.Key != "" {
			r.Headers = t.withWriter(r.Headers)
		}
		if t.fact.State.Version == 0 {
			continue
		}
		header, found := earlier[t]
		if !found {
			if earlier == nil {
				earlier = map[*trackedTable]connect.Header{}
			}
			header = headerOf(t.fact.State)
			if earlier[t] = header; t.unended != nil && t.endedAt > handed {
				earlier[t] = headerOf(t.unended.State)
			}
		}
		r.Headers = append(slices.Clip(r.Headers), header)
	}
}

func headerOf(s completeness.State) connect.Header {
	return connect.Header{Key: completeness.Header, Value: connect.String(s.String())}
}

// breakVersionOf returns Snapshots.BreakVersion of an offset.
func breakVersionOf(offset connect.Fields) int64 {
	var own struct {
		Version int64 `json:"break_version"`
	}
	_ = json.Unmarshal([]byte(offset.Text("millrace")), &own) // an offset of Debezium lacks the field
	return own.Version
}

// Committed takes an offset that the worker has stored. It stores the ends of breaks at once, because the task may be stopping.
func (b *Breaks[ID]) Committed(ctx context.Context, offset connect.Fields) {
	if b == nil {
		return
	}
	version := sync.OnceValue(func() int64 { return breakVersionOf(offset) })
	closes := false
	b.mu.Lock()
	for _, t := range b.byName {
		if t.unended != nil && t.endedAt <= version() {
			if t.unended.Covered != 0 || t.need > t.unended.Served {
				b.hurry(t)
				closes = true
			}
			t.unended, t.unsaved = nil, true
		}
	}
	b.mu.Unlock()
	if closes {
		_ = b.saveUrgent(ctx) // the watch tries again
	}
}

func (b *Breaks[ID]) saveUrgent(ctx context.Context) error {
	return b.save(ctx, b.tablesWhere(func(t *trackedTable) bool { return t.urgent }))
}

func (b *Breaks[ID]) save(ctx context.Context, tables []*trackedTable) error {
	for _, t := range tables {
		if err := b.saveTable(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

func (b *Breaks[ID]) saveTable(ctx context.Context, t *trackedTable) error {
	b.saving.Lock()
	defer b.saving.Unlock()
	b.mu.Lock()
	fact, due := *t.settled(), t.unsaved
	b.mu.Unlock()
	if !due {
		return nil
	}
	if err := b.facts.Store(ctx, t.name, fact); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	t.unsaved = !reflect.DeepEqual(fact, *t.settled())
	t.urgent = t.urgent && t.unsaved
	return nil
}

// tablesWhere returns the tables with a known topic that meet a condition, which runs with the mutex.
func (b *Breaks[ID]) tablesWhere(meets func(*trackedTable) bool) (found []*trackedTable) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range b.byName {
		if t.fact.State.Topic != "" && meets(t) {
			found = append(found, t)
		}
	}
	return found
}
