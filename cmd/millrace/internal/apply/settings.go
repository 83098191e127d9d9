package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

// edit is the change of one setting of a topic or a group.
type edit struct {
	Change
	value *string // nil for the default
}

// keepsRecords reports whether resetting a setting to its default may delete records of the topic. Such a setting is reset only if the manifest
// sets it to null, and not if the manifest omits it.
func keepsRecords(key string) bool {
	return slices.Contains([]string{"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms"}, key) ||
		strings.HasPrefix(key, "remote.")
}

// ofCommands reports whether other commands set a key while they work: reassignments, `topic compact`, and links between clusters.
func ofCommands(key string) bool {
	return !copyrules.Portable(key)
}

// editsOf returns the edits that give a topic the wanted settings, and notes about settings that are kept although the manifest omits them.
func editsOf(wanted map[string]*string, have map[string]setting) (edits []edit, notes []string) {
	if wanted == nil {
		return nil, nil
	}
	for _, key := range keysOf(wanted, have) {
		value, listed := wanted[key]
		switch now := have[key]; {
		case value != nil && now.own && sameSetting(now.value, *value):
		case value != nil && sameSetting(now.value, *value): // the value is right, but it is only the default
			edits = append(edits, edit{Change{What: key, To: shown(*value)}, value})
		case value != nil:
			edits = append(edits, edit{Change{key, now.value, shown(*value)}, value})
		case !now.own || !listed && ofCommands(key):
		case !listed && key == topicpolicy.DeletionProtection:
			notes = append(notes, fmt.Sprintf("%s stays %s; list it, or write null to remove it", key, now.value))
		case !listed && keepsRecords(key):
			notes = append(notes, fmt.Sprintf("%s stays %s, because its default may delete records; list it, or write null for the default",
				key, shown(now.value)))
		default:
			edits = append(edits, edit{Change{key, shown(now.value), "default"}, nil})
		}
	}
	return edits, notes
}

func shown(value string) string { return cmp.Or(value, `""`) }

// sameSetting reports whether two texts are the same value. Kafka describes a setting as it has parsed it: 0.50 as 0.5, "a, b" as "a,b".
func sameSetting(a, b string) bool {
	if x, err := config.ParseInt64(a); err == nil {
		if y, err := config.ParseInt64(b); err == nil {
			return x == y
		}
	}
	if x, err := config.ParseFloat64(a); err == nil {
		y, err := config.ParseFloat64(b)
		return err == nil && x == y
	}
	if x, err := config.ParseBool(a); err == nil {
		y, err := config.ParseBool(b)
		return err == nil && x == y
	}
	return slices.Equal(config.ParseList(a), config.ParseList(b))
}

// inSyncEdit returns the index of the edit of min.insync.replicas, or -1, and its new value, which is 0 for the default.
func inSyncEdit(edits []edit) (i, minISR int) {
	if i = slices.IndexFunc(edits, func(e edit) bool { return e.What == minInSync }); i >= 0 {
		minISR, _ = strconv.Atoi(edits[i].To)
	}
	return i, minISR
}

// inSyncAfter returns min.insync.replicas after the edits, or 0 if that is unknown.
func inSyncAfter(edits []edit, have map[string]setting) int {
	i, minISR := inSyncEdit(edits)
	if i < 0 {
		minISR, _ = strconv.Atoi(have[minInSync].value)
	}
	return minISR
}

// holdBack takes a higher min.insync.replicas out of the edits while it would stop writes, and returns the step that waits for the
// replicas in its place.
func holdBack(edits []edit, have partitions, replicas int) ([]edit, []step) {
	i, minISR := inSyncEdit(edits)
	if i < 0 || minISR > replicas || !slices.ContainsFunc(have, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < minISR }) {
		return edits, nil
	}
	if before, _ := strconv.Atoi(edits[i].From); before == 0 || before > minISR {
		return edits, nil
	}
	wait := step{changes: []Change{edits[i].Change}, do: func(context.Context) error {
		return retriableError{fmt.Errorf("%s stays as it is until each partition has %d replicas in sync; apply again then", minInSync, minISR)}
	}}
	return slices.Delete(edits, i, i+1), []step{wait}
}
