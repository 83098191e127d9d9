package postgres

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// listedTable is a table in a catalog listing.
type listedTable struct {
	relation
	partitioned                 bool
	ancestors                   []uint32   // the partitioned tables above it, the nearest first
	above                       []relation // their names
	partitions                  listing    // the tables below it, at all levels, including foreign tables
	parents                     []uint32   // the tables that its INHERITS names
	logged                      bool
	identity                    string // as ALTER TABLE … REPLICA IDENTITY takes it
	keyed                       bool   // it has a primary key that is not deferrable
	keyLost                     bool   // its replica identity is an index that lacks columns of the primary key
	readable, owned, restricted bool   // by the user; restricted: by row-level security
	estimate                    int64  // of its rows

	file    uint32         // its relfilenode
	outline *detailedShape // nil unless it is streamed, and schema changes are watched

	rewritten  bool   // it has another file than at its creation, so it may have been unlogged
	renamed    bool   // it may have had another name, and so another topic or none
	attachedBy uint32 // the transaction of its ATTACH PARTITION, or 0
	lineage

	member    bool   // the publication names it
	addedBy   uint32 // the transaction that added its schema or else itself to the publication, or 0
	published bool   // the log has changes under its name
	excepted  bool   // the publication has all tables EXCEPT it or an ancestor, from PostgreSQL 19 on
	inSchema  bool   // the publication names its schema

	// These decide whether the server allows updates: see identityConflict.
	primary, indexed []string // the columns of the primary key, and of the index of REPLICA IDENTITY USING INDEX
	shown, filtered  []string // those of the publication's column list, if it has one, and of its row filter
	stored           []string // the stored generated columns, from PostgreSQL 18 on
	storedIndexes    []string // the quoted names of the unique indexes that have such a column
	virtual          bool     // it has a virtual generated column

	// These are about other publications that have updates or deletions.
	publishedElsewhere bool // one has the table
	limitedElsewhere   bool // one has a column list or a row filter for it
	narrowedElsewhere  bool // one lacks columns of it

	captured bool   // by the user's lists
	excluded bool   // it is a partition that an exclude list names
	signals  bool   // it is signal.data.collection
	ownKey   bool   // message.key.columns has an entry for it
	topic    string // of a captured table, before transforms

	columnList []string         // their names, if the connector hides anything
	attnums    []int            // of columnList
	sightings  []observedColumn // its columns, if the connector masks or excludes any

	vacuumed bool // see findVacuumed
}

// identified reports whether the server allows UPDATE and DELETE while the table is published.
func (t *listedTable) identified() bool {
	return t.identity != "NOTHING" && (t.identity != "DEFAULT" || t.keyed)
}

// listing has the tables of a database, in the order of their names.
type listing []*listedTable

func (l listing) where(keep func(*listedTable) bool) (kept listing) {
	for _, t := range l {
		if keep(t) {
			kept = append(kept, t)
		}
	}
	return kept
}

func (l listing) clone() listing {
	all := make(listing, len(l))
	for i, t := range l {
		all[i] = new(*t)
	}
	return all
}

func (l listing) byOID() map[uint32]*listedTable {
	all := make(map[uint32]*listedTable, len(l))
	for _, t := range l {
		all[t.oid] = t
	}
	return all
}

// markPublished finds the tables under whose names the log has changes, as pg_publication_tables does.
func (l listing) markPublished(allTables, viaRoot bool) {
	exceptions := l.where(func(t *listedTable) bool { return t.excepted }).byOID()
	for _, t := range l {
		t.excepted = t.within(exceptions)
	}
	named := l.where(func(t *listedTable) bool { return t.member || t.logged && (allTables && !t.excepted || t.inSchema) }).byOID()
	for _, t := range l {
		if viaRoot {
			t.published = named[t.oid] != nil && !t.below(named)
		} else {
			t.published = !t.partitioned && (named[t.oid] != nil || !allTables && t.below(named))
		}
	}
}

// markPartitions gives each partition what other publications ask of its ancestors, and each ancestor its partitions.
func (l listing) markPartitions() {
	all := l.byOID()
	for _, t := range l {
		for _, oid := range t.ancestors {
			if above := all[oid]; above != nil {
				above.partitions = append(above.partitions, t)
				t.above = append(t.above, above.relation)
				t.publishedElsewhere = t.publishedElsewhere || above.publishedElsewhere
				t.limitedElsewhere = t.limitedElsewhere || above.limitedElsewhere
				t.narrowedElsewhere = t.narrowedElsewhere || above.narrowedElsewhere
			}
		}
	}
}

// excludesAllPartitions reports whether the exclude lists name every partition that can have rows. If t is captured, the user then wants
// those rows in the topic of t.
func (t *listedTable) excludesAllPartitions() bool {
	return !slices.ContainsFunc(t.partitions, func(p *listedTable) bool { return !p.partitioned && !p.excluded })
}

// below reports whether t is a partition of one of some tables.
func (t *listedTable) below(tables map[uint32]*listedTable) bool {
	return slices.ContainsFunc(t.ancestors, func(oid uint32) bool { return tables[oid] != nil })
}

// within reports whether t is one of some tables, or a partition of one.
func (t *listedTable) within(tables map[uint32]*listedTable) bool {
	return tables[t.oid] != nil || t.below(tables)
}

// String names the first tables.
func (l listing) String() string { return capture.Names(l) }

// sql returns a line for each table. format takes its quoted name.
func (l listing) sql(format string, more ...any) string {
	var lines strings.Builder
	for _, t := range l {
		fmt.Fprintf(&lines, "\n"+format+";", append([]any{t.quoted()}, more...)...)
	}
	return lines.String()
}

// copyable returns the captured tables, without partitions whose changes come under the name of an ancestor.
func (l listing) copyable() listing {
	published := l.where(func(t *listedTable) bool { return t.published }).byOID()
	return l.where(func(t *listedTable) bool { return t.captured && !t.below(published) })
}

// matching returns the copyable tables that a list of regular expressions matches. Names may be in double quotes.
func (l listing) matching(expressions string) (found listing, err error) {
	all, err := envelope.ParsePatterns(strings.ReplaceAll(expressions, `"`, ""))
	if err != nil {
		return nil, err
	}
	for _, t := range l.copyable() {
		if is, err := all.Match(t.String()); err != nil {
			return nil, err
		} else if is {
			found = append(found, t)
		}
	}
	return found, nil
}

// toCopy returns the tables of a snapshot that no signal has asked for.
func (l listing) toCopy(c connect.Config) (listing, error) {
	if expressions, _ := c.Lookup(capture.SnapshotTables.Info().Name); strings.TrimSpace(expressions) != "" {
		return l.matching(expressions)
	}
	return l.copyable(), nil
}

func (l listing) streamed() listing {
	return l.where(func(t *listedTable) bool { return t.captured && t.published })
}

// silent returns the tables that the user has asked for, themselves or by an ancestor, and whose changes give no records.
func (l listing) silent() listing {
	captured, streamed := l.where(func(t *listedTable) bool { return t.captured }).byOID(), l.streamed().byOID()
	wantedWhole := l.where(func(t *listedTable) bool { return t.captured && t.excludesAllPartitions() }).byOID()
	return l.where(func(t *listedTable) bool {
		wanted := t.within(captured) && (!t.excluded || t.below(wantedWhole))
		return t.signals && !t.published || !t.partitioned && wanted && !(t.logged && t.within(streamed))
	})
}

// heirs returns the tables that are not captured, and whose rows a query of a captured table shows.
func (l listing) heirs() listing {
	all := l.byOID()
	var shown func(oid uint32) bool
	shown = func(oid uint32) bool {
		t := all[oid]
		return t != nil && (t.captured || slices.ContainsFunc(t.parents, shown))
	}
	return l.where(func(t *listedTable) bool { return !t.captured && shown(t.oid) })
}

// sharingTopics returns the tables whose topic is also that of another table.
func (l listing) sharingTopics() listing {
	tables, count := l.copyable(), map[string]int{}
	for _, t := range tables {
		count[t.topic]++
	}
	return tables.where(func(t *listedTable) bool { return count[t.topic] > 1 })
}

// unidentified returns the tables whose updates and deletions fail if some tables are published.
func (l listing) unidentified(published listing) listing {
	set := published.byOID()
	return l.where(func(t *listedTable) bool {
		return t.logged && !t.partitioned && !t.identified() && t.within(set)
	})
}

var listKeys = []string{"schema.include.list", "schema.exclude.list", "table.include.list", "table.exclude.list"}

// filterOf returns a checksum of the settings that choose tables, also the publication's. It is never 0.
func filterOf(c connect.Config, p *publication) uint32 {
	text := fmt.Sprint(publicationName.Get(c), p.allTables, p.viaRoot)
	for _, key := range listKeys {
		text += "\x00" + envelope.List(c, key)
	}
	return crc32.ChecksumIEEE([]byte(text)) | 1
}

// admissions returns the transactions that have put a published table into the publication: one has added it, its schema or an ancestor,
// and others have attached it below that ancestor. It returns 0 for a publication of all tables.
func (t *listedTable) admissions(tables map[uint32]*listedTable) (all []uint32) {
	for _, oid := range append([]uint32{t.oid}, t.ancestors...) {
		switch above := tables[oid]; {
		case above == nil: // it is newer than the listing
		case above.addedBy != 0:
			return append(all, above.addedBy)
		case above.attachedBy != 0:
			all = append(all, above.attachedBy)
		}
	}
	return []uint32{0}
}

// join notes which tables are streamed now. It returns the tables and partitions that may have rows which the log lacks.
// A table that was created under a publication of all tables and under the same lists and name has all its rows in the log, unless
// an earlier listing has found it outside the publication. So has a partition that was created in place, and logged.
func (s *state) join(tables listing, filter uint32, allTables bool) (joined listing) {
	unknown := func(xid uint32) bool { return !hasSorted(s.Admissions, xid) }
	all, streamed := tables.byOID(), tables.streamed().byOID()
	var now state
	for _, t := range tables {
		var joins bool
		var by []uint32
		switch {
		case streamed[t.oid] != nil && (t.logged || t.partitioned):
			now.Tables, by = append(now.Tables, t.oid), t.admissions(all)
			if hasSorted(s.Tables, t.oid) {
				joins = !s.moved && slices.ContainsFunc(by, unknown)
			} else {
				joins = !allTables || s.Filter != filter || t.rewritten || t.renamed || slices.Contains(s.Unstreamed, t.oid)
			}
		case t.below(streamed):
			if t.attachedBy != 0 {
				by, joins = []uint32{t.attachedBy}, unknown(t.attachedBy) && !(s.moved && (t.partitioned || hasSorted(s.Partitions, t.oid)))
			}
			if t.logged {
				now.Partitions = append(now.Partitions, t.oid)
				joins = joins || t.rewritten && !hasSorted(s.Partitions, t.oid)
			}
		}
		now.Admissions = append(now.Admissions, by...)
		if joins && s.Filter != 0 {
			joined = append(joined, t)
		}
	}
	set := func(list []uint32) []uint32 { slices.Sort(list); return slices.Compact(list) }
	s.Tables, s.Partitions, s.Admissions, s.Filter = set(now.Tables), set(now.Partitions), set(now.Admissions), filter
	s.moved = false
	return joined
}
