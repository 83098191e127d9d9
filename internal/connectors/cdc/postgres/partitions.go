package postgres

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/client/shellword"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Settings name tables, but the rows of a partition can be published under its own name or under that of an ancestor. This file handles the
// settings that name only a partition. For those that name only an ancestor, see definition.inAncestors and holdBelowExcluded.

// maxPartitionFindings limits the findings of each kind.
const maxPartitionFindings = 10

// publishesViaRoot reports whether the user wants the rows of partitions in the topic of their root. A publication overrides the setting.
func (s *session) publishesViaRoot() bool {
	if s.publication != nil {
		return s.publication.viaRoot
	}
	return viaRoot.Get(s.c)
}

// excludedPartitions returns the partitions whose rows the user does not want in the topic of t.
func (t *listedTable) excludedPartitions() listing {
	if t.excludesAllPartitions() {
		return nil
	}
	return t.partitions.where(func(p *listedTable) bool { return p.excluded })
}

// holdUnstreamedRoots holds the partitioned tables that are not streamed, and whose snapshot would publish what the settings hide in a
// partition. It returns those that it has held now. It must follow holdNewTables, and precede state.join. copiesAll is that of adopt.
func (s *session) holdUnstreamedRoots(copiesAll bool) (held listing) {
	all := s.listing.byOID()
	s.holdReasons = map[uint32]listing{}
	for _, root := range s.listing.copyable() {
		if root.published || capture.OverrideOf(s.c, root.String()) != "" { // the user's query chooses the rows
			continue
		}
		excluded := root.excludedPartitions().byOID()
		reasons := root.partitions.where(func(t *listedTable) bool {
			return s.at.IsHeld(t.oid) || !s.publishesViaRoot() && (excluded[t.oid] != nil || len(s.revealedColumns(root, t, t.captured)) > 0)
		})
		if len(reasons) == 0 {
			continue
		}
		s.holdReasons[root.oid] = reasons
		automatic := copiesAll || s.at.initial || s.at.orphaned
		needsHold := !s.at.IsHeld(root.oid) && (automatic || !s.at.Plans(root.oid))
		attached := func(oid uint32) bool { return all[oid] != nil && s.at.broughtRows(all[oid], root) }
		arrived := func(t *listedTable) bool {
			return attached(t.oid) || slices.ContainsFunc(t.ancestors[:slices.Index(t.ancestors, root.oid)], attached)
		}
		// A snapshot that the user has requested continues, unless the partition has arrived since.
		if needsHold || slices.ContainsFunc(reasons, arrived) {
			s.at.Hold(root.oid, root.nameHash())
			held = append(held, root)
		}
	}
	return held
}

// heldRootFindings describes the holds of holdUnstreamedRoots. It also returns the state with the other divergences.
func (s *session) heldRootFindings() (found capture.Findings, others capture.Snapshots[uint32]) {
	others = s.at.Snapshots
	others.Divergences = nil
	for _, d := range s.at.Divergences {
		reasons := s.holdReasons[d.Table]
		if d.Cause != capture.HeldTable || reasons == nil || s.at.Plans(d.Table) || len(found) == maxPartitionFindings {
			others.Divergences = append(others.Divergences, d)
			continue
		}
		root := s.byOID[d.Table].String()
		found = append(found, fmt.Sprintf("The topic of %s lacks the table's existing rows. The table is held, because its snapshot would "+
			"publish what is excluded, masked or held in its partitions %s. Captured partitions have their own topics. Make "+
			"table.include.list match the partitions, and not %[1]s. `millrace capture copy %[3]s --name %[4]s` would publish "+
			"the hidden data of those partitions.", root, reasons, shellword.Quote(root), shellword.Quote(s.Host.Connector)))
	}
	return found, others
}

// columnNames has further names of the columns of a table, by their own.
type columnNames map[string][]string

// hiddenInPartitions returns the columns of partitioned tables that the settings hide only in a partition. The WAL does not say from which
// partition a row comes, so such a column is hidden in all rows of the table.
func (l listing) hiddenInPartitions(frame *envelope.Frame) map[uint32]columnNames {
	found := map[uint32]columnNames{}
	for _, root := range l.where(func(t *listedTable) bool { return t.captured && t.partitioned }) {
		for _, column := range root.columnNames() {
			if frame.ProtectsAny(root.String()+"."+column) || !frame.CapturesColumn(root.schema, root.name, column) {
				continue
			}
			at := slices.IndexFunc(root.partitions, func(p *listedTable) bool { return frame.ProtectsAny(p.String() + "." + column) })
			if at < 0 {
				continue
			}
			if found[root.oid] == nil {
				found[root.oid] = columnNames{}
			}
			found[root.oid][column] = []string{root.partitions[at].String() + "." + column}
		}
	}
	return found
}

// partitionSettings describes each setting that names only partitions of a table under whose name their rows are published.
func partitionSettings(roots listing, hidden map[uint32]columnNames) (found capture.Findings) {
	var further listing
	for _, root := range roots {
		var texts capture.Findings
		excluded := root.excludedPartitions()
		// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
		texts.Add(len(excluded) > 0, "The topic of %s would get the rows of the excluded partitions %s, because they are published under the "+
			"name of that table. A connector therefore withholds the whole table. Publish the partitions under their own names, or remove the "+
			"exclusion.", root, excluded)
		columns := slices.Sorted(maps.Keys(hidden[root.oid]))
		// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
		texts.Add(len(columns) > 0, "The settings hide columns of %s only in some of its partitions: %s. Those are published under the name "+
			"of that table, so the columns are hidden in all its rows. Use a pattern that also matches %[1]s, or publish the partitions "+
			"under their own names.", root, strings.Join(columns, ", "))
		if len(found) < maxPartitionFindings {
			found = append(found, texts...)
		} else if len(texts) > 0 {
			further = append(further, root)
		}
	}
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	found.Add(len(further) > 0, "Masks or exclusions also name only partitions of %s.", further)
	return found
}

// publishedRoots returns the tables under whose names the rows of their partitions are published. For other partitioned tables,
// holdUnstreamedRoots applies.
func (s *session) publishedRoots() listing {
	return s.listing.copyable().where(func(t *listedTable) bool {
		return t.partitioned && (t.published || s.publishesViaRoot() && capture.OverrideOf(s.c, t.String()) == "")
	})
}

// holdAboveExcluded holds and silences the published roots that have an excluded partition, because the WAL does not say from which
// partition a row comes. It returns those that it has held now, and must precede state.join. copiesAll is that of adopt.
func (s *session) holdAboveExcluded(copiesAll bool) (held listing) {
	for _, root := range s.publishedRoots() {
		excluded := root.excludedPartitions()
		if len(excluded) == 0 {
			continue
		}
		// A snapshot that the user has requested continues, unless the partition has arrived since.
		requested := s.at.Plans(root.oid) && !copiesAll && !s.at.initial && !s.at.orphaned &&
			!slices.ContainsFunc(excluded, func(t *listedTable) bool { return t.logged && !t.partitioned && !hasSorted(s.at.Partitions, t.oid) })
		if !requested && (!s.at.IsHeld(root.oid) || s.at.Plans(root.oid)) {
			s.at.Hold(root.oid, root.nameHash())
			held = append(held, root)
		}
		s.at.Silence(root.oid)
	}
	return held
}

// checkPartition implements stream.checkPartition. It lists the tables if the last listing cannot have classified the partition.
func (f *walReader) checkPartition(oid uint32, partition relation) error {
	isListed := func() bool {
		root := f.byOID[oid]
		return root != nil && slices.ContainsFunc(root.partitions, func(t *listedTable) bool { return t.relation == partition })
	}
	if !f.format.frame.Excludes() || isListed() {
		return nil
	}
	if err := f.refreshNow(); err != nil {
		return err
	}
	root := f.byOID[oid]
	if root != nil && !isListed() && f.format.frame.ExcludesTable(partition.schema, partition.name) && !root.excludesAllPartitions() {
		f.at.Hold(oid, root.nameHash()) // the partition has left again
		f.at.Silence(oid)
		f.closeWindow()
	}
	return nil
}

// opensPartitions reports whether a setting names a partition of an excluded table, and not that table. The user then wants the other
// partitions in topics of their own.
func (s *session) opensPartitions(root *listedTable) bool {
	frame, columns := s.format.frame, root.columnNames()
	included := envelope.List(s.c, "table.include.list") != ""
	return slices.ContainsFunc(root.partitions, func(p *listedTable) bool {
		return p.excluded || included && p.captured || slices.ContainsFunc(columns, func(column string) bool {
			return frame.ProtectsAny(p.String()+"."+column) && !frame.ProtectsAny(root.String()+"."+column)
		})
	})
}

// holdBelowExcluded holds and silences the partitions of excluded tables, and returns them. It must precede state.join.
func (s *session) holdBelowExcluded() (held listing) {
	before := s.at.ExcludedRoots
	s.at.ExcludedRoots = map[uint32]bool{}
	for _, root := range s.listing.where(func(t *listedTable) bool { return t.partitioned && s.format.frame.ExcludesTable(t.schema, t.name) }) {
		open, known := before[root.oid]
		s.at.ExcludedRoots[root.oid] = open || s.opensPartitions(root)
		if s.at.ExcludedRoots[root.oid] {
			continue
		}
		for _, t := range root.partitions {
			attached := t.attachedBy != 0 && t.since(s.at.Horizon, t.attachedBy)
			arrived := attached || !s.at.knows(t.oid) // any other was held before, so the user has released it
			if s.byOID[t.oid] != nil && (!known || arrived) {
				s.at.Hold(t.oid, t.nameHash())
				s.at.Silence(t.oid)
				held = append(held, t)
			}
		}
	}
	return held
}
