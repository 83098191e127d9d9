package capture

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Lineage remembers the tables of a connector that hides something, so that it recognizes copies of what is hidden:
//
//   - A new table with exactly the column names of a table with hidden columns inherits their masks and exclusions.
//   - A new table with those of an excluded table, and of no published one, is withheld until the user asks for its snapshot.
//   - A new column inherits from a hidden column whose value it has. The writers find those: Lineage is their envelope.Inheritance.
//
// It is stored as facts, so it survives a reset. A nil Lineage belongs to a connector that hides nothing, and recognizes nothing.
// Other goroutines than the task's may only use the methods of envelope.Inheritance.
type Lineage struct {
	config connect.Config
	frame  *envelope.Frame
	facts  connect.Facts[lineageShard]

	version atomic.Int64
	mu      sync.Mutex
	shards  [lineageShards]lineageShard
	changed [lineageShards]bool // since the last Flush
}

// The tables are divided among some facts by the hashes of their names. One fact would be too large for a record, and a fact for each
// table would take thousands of writes at the first start.
const lineageShards, maxShardTables = 32, 1500

// lineageShard has tables by their names. Its JSON is a stored format.
type lineageShard map[string]*knownTable

// knownTable is what a Lineage knows of a table. Its JSON is a stored format.
type knownTable struct {
	Shape    uint32 `json:"shape"` // a hash of the column names
	Withheld bool   `json:"withheld,omitempty"`
	// Dropped tables stay while there is space, because the log may still have their changes, and a copy may outlive its original.
	Dropped bool `json:"dropped,omitempty"`
	// Published has the columns that the table had when it was first captured, and those of which a record has had a value since.
	// It also has their Outline.IDs, by which they stay published after a rename.
	Published NameSet           `json:"published,omitempty"`
	Donors    map[string]string `json:"donors,omitempty"` // by heir

	logged []string          // its columns in the last description that the log has had
	ids    map[string]uint32 // of its columns that are not hidden, by their names in the last description
}

// Outline has the names of a table and of its columns.
type Outline struct {
	Schema, Name string
	Columns      []string
	// IDs has a hash for each column that a rename does not change, or 0. It is nil for a database that reports renames to ColumnRenamed.
	IDs []uint32
	Age Age
}

// Age is what a database's package knows about the past of a table.
type Age int

// The ages.
const (
	AgeUnknown Age = iota // the table is new if the Lineage does not know its name
	AgeNew                // it may have the name of an earlier table, so it is also new if it has other columns than that
	AgeOld                // it is never taken for a copy, as when it has been published
)

func (t Outline) String() string { return t.Schema + "." + t.Name }

func (t Outline) shape() uint32 { return HashName(slices.Sorted(slices.Values(t.Columns))...) }

// FormerNames returns the names under which a setting may have hidden a column of a table before a rename.
type FormerNames func(table, column string) []string

// LoadLineage reads the lineage of a connector, and gives it to the frame. system is that of connect.Facts.
func LoadLineage(ctx context.Context, c connect.Config, frame *envelope.Frame, system string) (*Lineage, error) {
	if !frame.Excludes() {
		return nil, nil
	}
	l := &Lineage{config: c, frame: frame, facts: lineageFacts(system)}
	stored, err := l.facts.All(ctx)
	if err != nil {
		return nil, err
	}
	for i := range l.shards {
		l.shards[i] = lineageShard{}
		maps.Copy(l.shards[i], stored[fmt.Sprint(i)])
	}
	frame.Inheritance = l
	return l, nil
}

func lineageFacts(system string) connect.Facts[lineageShard] {
	return connect.Facts[lineageShard]{Kind: "lineage", System: system}
}

// forgetLineage is for a connector that hides nothing. It publishes tables and columns without noting that, so the facts would be wrong
// when it gets a mask again.
func forgetLineage(ctx context.Context, system string) error {
	stored, err := lineageFacts(system).All(ctx)
	for subject := range stored {
		if err := lineageFacts(system).Forget(ctx, subject); err != nil {
			return err
		}
	}
	return err
}

// Flush stores what has changed. It must precede the records that depend on that.
func (l *Lineage) Flush(ctx context.Context) error {
	if l == nil {
		return nil
	}
	for i, shard := range l.shards { // only this goroutine changes them
		if !l.changed[i] {
			continue
		}
		if err := l.facts.Store(ctx, fmt.Sprint(i), shard); err != nil {
			return err
		}
		l.changed[i] = false
	}
	return nil
}

func shardOf(table string) int { return int(HashName(table) % lineageShards) }

func (l *Lineage) find(table string) *knownTable { return l.shards[shardOf(table)][table] }

// Survey takes the tables of the catalog, including the excluded ones, and returns those that must be withheld. A new table is compared
// only with the tables that were known before, so the tables of the first survey are no copies.
func (l *Lineage) Survey(tables []Outline, former FormerNames) (withheld []Outline) {
	if l == nil {
		return nil
	}
	existing, verdicts := map[string]bool{}, make([]*copyVerdict, len(tables))
	var byShape map[uint32][]string
	for i, t := range tables {
		existing[t.String()] = true
		if l.isNew(t) {
			if byShape == nil {
				byShape = l.byShape()
			}
			verdicts[i] = l.classify(t, byShape[t.shape()], former)
		}
	}
	for _, shard := range l.shards {
		for name := range shard {
			if !existing[name] {
				l.Dropped(name)
			}
		}
	}
	for i, t := range tables {
		if l.record(t, verdicts[i]) {
			withheld = append(withheld, t)
		}
	}
	return withheld
}

// Defined takes a table as the catalog has it after DDL, and reports whether it must be withheld.
func (l *Lineage) Defined(t Outline, former FormerNames) (withheld bool) {
	if l == nil {
		return false
	}
	var verdict *copyVerdict
	if l.isNew(t) {
		verdict = l.classify(t, l.byShape()[t.shape()], former)
	}
	return l.record(t, verdict)
}

// Logged takes a table as the log describes it, which may be older than the catalog, and reports whether it must be withheld.
func (l *Lineage) Logged(t Outline, former FormerNames) (withheld bool) {
	if l == nil {
		return false
	}
	if l.find(t.String()) == nil || l.isNew(t) {
		l.Defined(t, former)
	}
	known := l.find(t.String())
	if known == nil {
		return false
	}
	l.identify(t)
	for _, column := range known.logged { // an heir may have been renamed
		if donor := known.Donors[column]; donor != "" && !slices.Contains(t.Columns, column) {
			for _, successor := range t.Columns {
				if !slices.Contains(known.logged, successor) && l.Unpublished(t.String(), successor) {
					l.Inherit(t.String(), successor, donor)
				}
			}
		}
	}
	known.logged = t.Columns
	return known.Withheld && t.Age != AgeOld
}

// identify makes a column published under both its name and its id, if it is under one of them.
func (l *Lineage) identify(t Outline) {
	if t.IDs == nil || !l.frame.HasProtections() || !l.frame.Captures(t.Schema, t.Name) {
		return
	}
	ids := map[string]uint32{}
	for i, id := range t.IDs {
		if id != 0 && l.frame.HidingName(t.String()+"."+t.Columns[i]) == "" {
			ids[t.Columns[i]] = id
		}
	}
	l.change(t.String(), func(known *knownTable) (changed bool) {
		known.ids = ids
		for column, id := range ids {
			if known.Published.Has(id) != known.Published.Has(HashName(column)) {
				known.Published, changed = known.Published.With(id).With(HashName(column)), true
			}
		}
		return changed
	})
}

// ColumnRenamed keeps a published column published, so that it is not taken for a new one.
func (l *Lineage) ColumnRenamed(table, from, to string) {
	if l.frame.HidingName(table+"."+from) != "" {
		return
	}
	l.change(table, func(known *knownTable) bool {
		published := known.Published.Has(HashName(from))
		if published {
			known.Published = known.Published.With(HashName(to))
		}
		return published
	})
}

// Knows reports whether a table is known to exist.
func (l *Lineage) Knows(table string) bool {
	known := l.find(table)
	return known != nil && !known.Dropped
}

// Dropped notes that a table no longer exists.
func (l *Lineage) Dropped(table string) {
	l.change(table, func(known *knownTable) bool {
		existed := !known.Dropped
		known.Dropped = true
		return existed
	})
}

// Release notes that the user has asked for the snapshot of a table.
func (l *Lineage) Release(table string) {
	l.change(table, func(known *knownTable) bool {
		withheld := known.Withheld
		known.Withheld = false
		return withheld
	})
}

// change calls edit if the table is known. edit reports whether it has changed something.
func (l *Lineage) change(table string, edit func(*knownTable) bool) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if known := l.find(table); known != nil && edit(known) {
		l.changed[shardOf(table)] = true
	}
}

// isNew reports whether a captured table must be compared with the known ones.
func (l *Lineage) isNew(t Outline) bool {
	known := l.find(t.String())
	if t.Age == AgeOld || known != nil && (t.Age == AgeUnknown && !known.Dropped || known.Shape == t.shape()) {
		return false
	}
	return l.frame.Captures(t.Schema, t.Name)
}

// byShape returns the sorted names of the known tables.
func (l *Lineage) byShape() map[uint32][]string {
	all := map[uint32][]string{}
	for _, shard := range l.shards {
		for name, known := range shard {
			all[known.Shape] = append(all[known.Shape], name)
		}
	}
	for _, names := range all {
		slices.Sort(names)
	}
	return all
}

// copyVerdict is what a new table gets from the tables that have its column names.
type copyVerdict struct {
	withheld bool
	donors   map[string]string // by heir
}

func (l *Lineage) classify(t Outline, twins []string, former FormerNames) *copyVerdict {
	v := &copyVerdict{donors: map[string]string{}}
	if len(twins) == 0 || SpellsOut(l.config, t.String()) {
		return v
	}
	var heirs []string
	for _, column := range t.Columns {
		if l.frame.HidingName(t.String()+"."+column) == "" {
			heirs = append(heirs, column)
		}
	}
	var excluded, published bool
	for _, twin := range twins {
		schema, name, _ := strings.Cut(twin, ".")
		switch {
		case l.find(twin).Withheld || l.frame.ExcludesTable(schema, name):
			excluded = true
		case l.frame.Captures(schema, name):
			published = true
		}
		for _, column := range heirs {
			if v.donors[column] != "" || !l.frame.HasProtections() {
				continue
			}
			if donor := l.frame.HidingName(append([]string{twin + "." + column}, former(twin, column)...)...); donor != "" {
				v.donors[column] = donor
			}
		}
	}
	v.withheld = excluded && !published
	return v
}

// record notes an existing table, and reports whether it must be withheld. verdict is nil unless the table is new.
func (l *Lineage) record(t Outline, verdict *copyVerdict) (withheld bool) {
	name := t.String()
	if l.find(name) == nil && !l.add(name) {
		return false
	}
	l.change(name, func(known *knownTable) bool {
		changed := known.Shape != t.shape() || known.Dropped || verdict != nil
		known.Shape, known.Dropped = t.shape(), false
		if known.Published == nil && len(t.Columns) > 0 && l.frame.Captures(t.Schema, t.Name) {
			changed = true
			for _, column := range t.Columns {
				known.Published = known.Published.With(HashName(column))
			}
		}
		if verdict != nil {
			known.Withheld = verdict.withheld
		}
		withheld = known.Withheld && t.Age != AgeOld
		return changed
	})
	if verdict != nil {
		for column, donor := range verdict.donors {
			l.Inherit(name, column, donor)
		}
	}
	l.identify(t)
	return withheld && l.frame.Captures(t.Schema, t.Name)
}

// add makes an empty entry for a table, and reports whether there was space.
func (l *Lineage) add(table string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	shard := l.shards[shardOf(table)]
	if len(shard) >= maxShardTables {
		maps.DeleteFunc(shard, func(_ string, known *knownTable) bool { return known.Dropped })
	}
	if len(shard) >= maxShardTables {
		return false
	}
	shard[table] = &knownTable{}
	return true
}

// DonorOf implements envelope.Inheritance. It tries each dot as the start of the column's name.
func (l *Lineage) DonorOf(heir string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at, c := range heir {
		if c != '.' {
			continue
		}
		if known := l.find(heir[:at]); known != nil && known.Donors[heir[at+1:]] != "" {
			return known.Donors[heir[at+1:]]
		}
	}
	return ""
}

// Unpublished implements envelope.Inheritance.
func (l *Lineage) Unpublished(table, column string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.find(table)
	return known != nil && known.Published != nil && !known.Published.Has(HashName(column))
}

// Inherit implements envelope.Inheritance.
func (l *Lineage) Inherit(table, column, donor string) {
	l.change(table, func(known *knownTable) bool {
		if known.Donors[column] == donor {
			return false
		}
		if known.Donors == nil {
			known.Donors = map[string]string{}
		}
		known.Donors[column] = donor
		l.version.Add(1)
		return true
	})
}

// Publish implements envelope.Inheritance.
func (l *Lineage) Publish(table, column string) {
	l.change(table, func(known *knownTable) bool {
		known.Published = known.Published.With(HashName(column))
		if id := known.ids[column]; id != 0 {
			known.Published = known.Published.With(id)
		}
		return true
	})
}

// Version implements envelope.Inheritance.
func (l *Lineage) Version() int64 { return l.version.Load() }
