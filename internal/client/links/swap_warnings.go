package links

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/copyrules"
	"github.com/millrace-io/millrace/internal/kafka"
)

// SwapWarnings returns what would stop the promotion in the other cluster after Back has closed the topics of a plan. Back does not
// refuse for these, because the user may still stop the consumers, or give the promotion a flag that accepts them.
func (l *Link) SwapWarnings(ctx context.Context, plan []Return) (warnings []string) {
	var swapped localTopics
	for _, r := range plan {
		if r.Swap {
			swapped = append(swapped, r.local)
		}
	}
	if len(swapped) == 0 {
		return nil
	}
	source, err := l.lookAtSource(ctx, swapped.names())
	if err != nil {
		return []string{fmt.Sprintf("groups and schema ids cannot be compared: %v", err)}
	}
	ours := l.localGroups(ctx)
	if running := runningGroups(ours, swapped.names()); len(running) > 0 {
		warnings = append(warnings, fmt.Sprintf("the groups %s have members here; stop them, or `millrace link promote` waits for them "+
			"while neither cluster accepts writes", kafka.SomeOf(running)))
	}
	if uncopied := l.uncopiedGroups(ours, source); len(uncopied) > 0 {
		warnings = append(warnings, fmt.Sprintf("the other cluster lacks the offsets of the groups %s; "+
			"unless its link copies them, `millrace link promote` needs --ignore-groups", kafka.SomeOf(uncopied)))
	}
	return append(warnings, l.schemaWarnings(ctx, swapped)...)
}

// runningGroups returns the groups that have members, and offsets in one of some topics.
func runningGroups(all []*groups.Group, topics []string) (names []string) {
	for _, g := range all {
		for tp, offset := range g.Offsets {
			if !g.Idle() && offset.At != nil && slices.Contains(topics, tp.Topic) {
				names = append(names, g.Name)
				break
			}
		}
	}
	return names
}

// schemaWarnings is checkSchemas for the other cluster, whose source is this one.
func (l *Link) schemaWarnings(ctx context.Context, swapped localTopics) (warnings []string) {
	const unknown = "schema ids are not compared, so `millrace link promote` may refuse: "
	topics, err := l.topics(ctx)
	if err != nil {
		return []string{unknown + err.Error()}
	}
	if !slices.Contains(topics.names(), copyrules.SchemasTopic) || slices.Contains(swapped.names(), copyrules.SchemasTopic) {
		return nil
	}
	theirs, err := l.sourceSchemas(ctx)
	if err != nil {
		return []string{unknown + err.Error()}
	}
	if theirs == nil || theirs.Empty() {
		return nil
	}
	ours, err := l.readSchemas(ctx, here)
	if err != nil {
		return []string{unknown + err.Error()}
	}
	found, err := l.judgeSchemas(ctx, swapped, ours, theirs, Choice{})
	for _, f := range blocking(found) {
		warnings = append(warnings, fmt.Sprintf("`millrace link promote` in the other cluster will refuse, and say: %s", f))
	}
	if err != nil {
		warnings = append(warnings, unknown+err.Error())
	}
	return warnings
}
