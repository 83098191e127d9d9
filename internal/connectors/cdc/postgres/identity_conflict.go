package postgres

import (
	"fmt"
	"slices"
	"strings"
)

// identityConflict is why the server refuses UPDATE and DELETE on a published table that has a replica identity. The rules are those of
// its CheckCmdReplicaIdentity. For a table without one, see [listing.unidentified].
type identityConflict int

const (
	noConflict identityConflict = iota
	virtualColumn
	storedColumn
	columnList
	rowFilter
)

// String is the cause and the remedy. It may have %s for the quoted name of the publication.
func (h identityConflict) String() string {
	return [...]string{
		virtualColumn: "REPLICA IDENTITY FULL includes a virtual generated column, which no publication such as %s can have. " +
			"Replace the column with a STORED one, or use a primary key and REPLICA IDENTITY DEFAULT",
		storedColumn: "the replica identity includes a generated column that is not published. " +
			"Run:\nALTER PUBLICATION %s SET (publish_generated_columns = stored);",
		columnList: "the column list in the publication %s does not cover the replica identity. Remove the list",
		rowFilter:  "the row filter in the publication %s has a column outside the replica identity. Remove it from the filter",
	}[h]
}

// identityColumns returns the columns of a replica identity other than FULL.
func (t *listedTable) identityColumns() []string {
	if t.identity == "DEFAULT" {
		return t.primary
	}
	return t.indexed
}

// identityConflict checks a table whose changes are published under the name of as. generated means that the publication includes stored generated
// columns.
func (t *listedTable) identityConflict(as *listedTable, generated bool) identityConflict {
	full, key := t.identity == "FULL", t.identityColumns()
	lacks := func(all, some []string) bool {
		return slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
	}
	inIdentity := func(name string) bool { return full || slices.Contains(key, name) }
	switch {
	case full && t.virtual:
		return virtualColumn
	case as.shown != nil && (full || lacks(as.shown, key)):
		return columnList
	case !full && lacks(key, as.filtered):
		return rowFilter
	case as.shown == nil && !generated && slices.ContainsFunc(t.stored, inIdentity):
		return storedColumn
	}
	return noConflict
}

// publishedAs returns the topmost published ancestor of t, or else t itself if it is published, or nil.
func (t *listedTable) publishedAs(published map[uint32]*listedTable) *listedTable {
	for _, oid := range slices.Backward(t.ancestors) {
		if published[oid] != nil {
			return published[oid]
		}
	}
	return published[t.oid]
}

// conflictTables groups tables by their identityConflict.
type conflictTables map[identityConflict]listing

// conflicts returns the tables whose updates and deletions fail if some tables are published.
func (l listing) conflicts(published listing, generated bool) conflictTables {
	all, set := conflictTables{}, published.byOID()
	for _, t := range l {
		if as := t.publishedAs(set); as != nil && t.logged && !t.partitioned && t.identified() {
			if h := t.identityConflict(as, generated); h != noConflict {
				all[h] = append(all[h], t)
			}
		}
	}
	return all
}

// withoutConflicts returns the tables that neither have an identityConflict nor a partition with one.
func (all conflictTables) withoutConflicts(tables listing) listing {
	affected := map[uint32]bool{}
	for _, some := range all {
		for _, t := range some {
			for _, oid := range append([]uint32{t.oid}, t.ancestors...) {
				affected[oid] = true
			}
		}
	}
	return tables.where(func(t *listedTable) bool { return !affected[t.oid] })
}

// sentences returns one for each identityConflict. format takes the tables, and then the cause and the remedy.
func (all conflictTables) sentences(format, publication string) (texts []string) {
	for h := virtualColumn; h <= rowFilter; h++ {
		if len(all[h]) > 0 {
			texts = append(texts, fmt.Sprintf(format, all[h], fmt.Sprintf(h.String(), quote(publication))))
		}
	}
	return texts
}

// fullConflicts reports whether REPLICA IDENTITY FULL would make updates and deletions fail. as is nil if the table is not published.
func (t *listedTable) fullConflicts(as *listedTable, generated bool) bool {
	full := *t
	full.identity = "FULL"
	return t.narrowedElsewhere || as != nil && full.identityConflict(as, generated) != noConflict
}

// keyConflicts is fullConflicts for the other replica identities. The listing lacks the columns of an index that is not the identity yet.
func (t *listedTable) keyConflicts(identity string, as *listedTable, generated bool) bool {
	next := *t
	next.identity = identity
	switch {
	case as == nil || t.partitioned:
		return false
	case identity == "DEFAULT" || identity == "NOTHING":
		return !next.identified() || next.identityConflict(as, generated) != noConflict
	}
	return as.shown != nil || as.filtered != nil || t.stored != nil && !generated
}

// keyConflictsElsewhere is keyConflicts for the other publications. The listing lacks the columns of their lists and filters.
func (t *listedTable) keyConflictsElsewhere(identity string) bool {
	next := *t
	next.identity = identity
	mayBeInKey := func(name string) bool { return identity != "DEFAULT" || slices.Contains(t.primary, name) }
	return t.publishedElsewhere && !t.partitioned &&
		(!next.identified() || t.limitedElsewhere || t.narrowedElsewhere && slices.ContainsFunc(t.stored, mayBeInKey))
}

// fullAdvice returns the sentence that advises REPLICA IDENTITY FULL for some tables, or warns against it.
func (s serverInfo) fullAdvice(some listing) string {
	published := s.tables.where(func(t *listedTable) bool { return t.published }).byOID()
	conflicting := some.where(func(t *listedTable) bool { return t.fullConflicts(t.publishedAs(published), s.publication.generated) })
	if len(conflicting) == 0 {
		return "Give each of these tables REPLICA IDENTITY FULL."
	}
	return fmt.Sprintf("REPLICA IDENTITY FULL is the remedy, but would make UPDATE and DELETE fail on %s, "+
		"as long as a publication has a column list for the table or lacks one of its generated columns.", conflicting)
}

// sqlToPublish returns the statements that give some tables a replica identity, and those that then add them to a publication.
// Both leave out the tables that would have an identityConflict.
func (l listing) sqlToPublish(some listing, publication string, generated bool) (identities, additions string) {
	planned := l.clone()
	for _, t := range planned.unidentified(some) {
		t.identity = "FULL"
	}
	some = planned.conflicts(some, generated).withoutConflicts(some)
	return l.unidentified(some).sql(identityFull), some.sql(addTable, quote(publication))
}

// oneLine is a sentence with SQL for output that cannot have line breaks.
func oneLine(sentence string) string {
	if strings.HasSuffix(sentence, ";") {
		return strings.ReplaceAll(sentence, "\n", " ")
	}
	return sentence + "."
}
