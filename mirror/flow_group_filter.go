package mirror

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// This file selects the groups whose offsets a flow replicates, by the settings groups and groups.exclude. The groups of Connect sink
// connectors are excluded by default, because a sink with a database of its own would skip rows. The setting sinks.same.store names the
// sinks that write to the same database in both regions, and so includes their groups.

// groupFilter chooses the groups whose offsets and configurations a flow replicates.
type groupFilter struct {
	groups filter
	sinks  filter // selects the sink connectors that write to the same store in both regions
}

func (f Flow) groupFilter() (groupFilter, error) {
	groups, groupsErr := newFilter(keyGroups.Get(f.config), keyGroupsExclude.Get(f.config))
	sinks, sinksErr := newFilter(keySinksSameStore.Get(f.config), nil)
	return groupFilter{groups, sinks}, errors.Join(groupsErr, sinksErr)
}

// decide reports whether a group is selected. The group of a sink in sinks.same.store is selected even if groups.exclude matches it, as it
// does by default.
func (f groupFilter) decide(group string) (bool, error) {
	chosen, err := f.groups.decide(group)
	if err != nil {
		return false, fmt.Errorf("matching the group %s: %w", group, err)
	}
	return chosen || f.ofNamedSink(group), nil
}

// has is decide without the error, which the synchronization of offsets reports.
func (f groupFilter) has(group string) bool {
	chosen, _ := f.decide(group)
	return chosen
}

func (f groupFilter) ofNamedSink(group string) bool {
	sink, ofSink := strings.CutPrefix(group, copyrules.SinkGroupPrefix)
	return ofSink && f.sinks.has(sink)
}
