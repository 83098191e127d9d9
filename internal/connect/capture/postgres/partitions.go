package postgres

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/client/shellword"
	"github.com/millrace-io/millrace/internal/connect/capture"
)

// Settings name tables, but the rows of a partition can be published under its own name or under that of an ancestor. This file finds the
// settings that name only one of the two. It holds a table if only its snapshot would publish the data, and otherwise raises a finding.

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
func (t *listed) excludedPartitions() listing {
	if t.excludesAllPartitions() {
		return nil
	}
	return t.partitions.where(func(p *listed) bool { return p.excluded })
}

// holdUnstreamedRoots holds the partitioned tables that are not streamed, and whose snapshot would publish what the settings hide in a
// partition. It returns those that it has held now. It must follow holdArrivals, and precede state.join. copiesAll is that of adopt.
func (s *session) holdUnstreamedRoots(copiesAll bool) (held listing) {
	all := s.listing.byOID()
	s.holdReasons = map[uint32]listing{}
	for _, root := range s.listing.copyable() {
		if root.published || capture.OverrideOf(s.c, root.String()) != "" { // the user's query chooses the rows
			continue
		}
		excluded := root.excludedPartitions().byOID()
		reasons := root.partitions.where(func(t *listed) bool {
			return s.at.IsHeld(t.oid) || !s.publishesViaRoot() && (excluded[t.oid] != nil || len(s.revealedColumns(root, t, t.captured)) > 0)
		})
		if len(reasons) == 0 {
			continue
		}
		s.holdReasons[root.oid] = reasons
		automatic := copiesAll || s.at.initial || s.at.orphaned
		needsHold := !s.at.IsHeld(root.oid) && (automatic || !s.at.Plans(root.oid))
		attached := func(oid uint32) bool { return all[oid] != nil && s.at.broughtRows(all[oid], root) }
		arrived := func(t *listed) bool {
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

// heldRootFindings describes the holds of holdUnstreamedRoots. It also returns the state with the other doubts.
func (s *session) heldRootFindings() (found capture.Findings, others capture.Copies[uint32]) {
	others = s.at.Copies
	others.Doubts = nil
	for _, d := range s.at.Doubts {
		reasons := s.holdReasons[d.Table]
		if d.Cause != capture.HeldTable || reasons == nil || s.at.Plans(d.Table) || len(found) == maxPartitionFindings {
			others.Doubts = append(others.Doubts, d)
			continue
		}
		root := s.byOID[d.Table].String()
		found = append(found, fmt.Sprintf("The topic of %s lacks the table's existing rows. The table is held, because its snapshot would "+
			"publish what is excluded, masked or held in its partitions %s. Captured partitions have their own topics. Add %[1]s to "+
			"table.exclude.list, or make table.include.list stop matching it. `millrace capture copy %[3]s --name %[4]s` would publish "+
			"the hidden data of those partitions.", root, reasons, shellword.Quote(root), shellword.Quote(s.Host.Connector)))
	}
	return found, others
}

// findBypassedSettings describes the masks and exclusions that miss rows, because those are published under another name.
func (s *session) findBypassedSettings() (found capture.Findings) {
	if !s.format.frame.Excludes() {
		return nil
	}
	var further listing
	for _, root := range s.listing.where(func(t *listed) bool { return t.partitioned }) {
		texts := slices.Concat(s.bypassedByPartitions(root), s.bypassedByRoot(root))
		if len(found) < maxPartitionFindings {
			found = append(found, texts...)
		} else if len(texts) > 0 {
			further = append(further, root)
		}
	}
	found.Add(len(further) > 0, "Masks or exclusions also miss rows of the partitioned tables %s.", further)
	return found
}

// bypassedByPartitions describes the columns that the settings hide in root, and that the topics of its partitions have.
func (s *session) bypassedByPartitions(root *listed) (found capture.Findings) {
	partitions, columns := root.partitionsWith(func(t *listed) []string {
		if s.byOID[t.oid] == nil {
			return nil
		}
		return s.revealedColumns(t, root, false)
	})
	alternative := "set publish.via.partition.root=true (in an existing publication, publish_via_partition_root)"
	if !s.mode.Streams || s.publishesViaRoot() {
		alternative = "exclude the partitions"
	}
	found.Add(len(partitions) > 0, "The topics of the partitions %s have columns in clear text that the settings hide only in %s: %s. "+
		"Use a pattern that also matches the partitions, or %s. Then remove the values that were published.",
		partitions, root, columns, alternative)
	return found
}

// bypassedByRoot describes what the settings hide in partitions, and the topic of root has. Otherwise holdUnstreamedRoots applies.
func (s *session) bypassedByRoot(root *listed) (found capture.Findings) {
	copiesPartitions := s.publishesViaRoot() && capture.OverrideOf(s.c, root.String()) == ""
	if s.byOID[root.oid] == nil || !root.published && !copiesPartitions {
		return nil
	}
	excluded := root.excludedPartitions()
	found.Add(len(excluded) > 0, "The topic of %s has the rows of the excluded partitions %s, because they are published under the name "+
		"of that table. Exclude %[1]s too, and publish its other partitions under their own names, or remove the exclusion.", root, excluded)
	partitions, columns := root.partitionsWith(func(t *listed) []string { return s.revealedColumns(root, t, false) })
	found.Add(len(partitions) > 0, "The topic of %s has columns in clear text that the settings hide only in its partitions %s: %s. "+
		"Use a pattern that also matches %[1]s. Then remove the values that were published.", root, partitions, columns)
	return found
}

// partitionsWith returns the partitions for which columnsOf returns any columns, and the names of all those columns.
func (t *listed) partitionsWith(columnsOf func(*listed) []string) (partitions listing, names string) {
	var all []string
	for _, p := range t.partitions {
		if columns := columnsOf(p); len(columns) > 0 {
			partitions = append(partitions, p)
			all = append(all, columns...)
		}
	}
	slices.Sort(all)
	return partitions, strings.Join(slices.Compact(all), ", ")
}
