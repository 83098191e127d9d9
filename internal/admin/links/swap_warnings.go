package links

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// checkSwap refuses a planned swap after which neither cluster would accept writes until someone removes an obstacle, or a group could skip records.
func (l *Link) checkSwap(ctx context.Context, plan []Return) error {
	if l.Force {
		return nil
	}
	warnings := l.SwapWarnings(ctx, plan)
	if len(warnings) == 0 {
		return nil
	}
	return refusef("nothing was changed, because the promotion in the other cluster would be unsafe, or would not succeed at once:\n  %s\n"+
		"`millrace link back --force` closes the topics despite that", strings.Join(warnings, "\n  "))
}

// SwapWarnings returns what would stop the promotion in the other cluster, or make it unsafe, after Back has closed the topics of a plan.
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
	ours := l.localGroups(ctx)
	source, uncopied, err := l.awaitGroups(ctx, ours, swapped)
	if err != nil {
		return []string{fmt.Sprintf("groups and schema ids cannot be compared: %v", err)}
	}
	if running := runningGroups(ours, swapped.names()); len(running) > 0 {
		warnings = append(warnings, fmt.Sprintf("the groups %s have members here; stop them, or `millrace link promote` waits for them "+
			"while neither cluster accepts writes", kafka.SomeOf(running)))
	}
	if len(uncopied) > 0 {
		warnings = append(warnings, fmt.Sprintf("the other cluster lacks the offsets of the groups %s; "+
			"unless its link copies them, `millrace link promote` needs --ignore-groups", kafka.SomeOf(uncopied)))
	}
	for _, note := range source.Notes {
		text, is := strings.CutPrefix(note, linkproto.PromotionObstacle)
		ofGroup := strings.Contains(text, linkproto.LeftAlone) || linkproto.LacksGroupConfigs(text)
		if is && (!ofGroup || !l.IgnoreGroups) {
			warnings = append(warnings, text)
		}
	}
	return append(warnings, l.schemaWarnings(ctx, swapped)...)
}

// awaitGroups gives the other cluster's link the time to copy a new group, and returns the last view with the groups that it still lacks.
func (l *Link) awaitGroups(ctx context.Context, ours []*groups.Group, swapped localTopics) (*sourceView, []string, error) {
	for deadline := time.Now().Add(followersTimeout); ; {
		source, err := l.describeSource(ctx, swapped.names())
		if err != nil {
			return nil, nil, err
		}
		uncopied := l.uncopiedGroups(ours, source)
		if len(uncopied) == 0 || l.Force || time.Now().After(deadline) || retry.Sleep(ctx, 5*pollEvery) != nil {
			return source, uncopied, nil
		}
	}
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
	found, err := l.checkSchemaConflicts(ctx, swapped, ours, theirs, Choice{})
	for _, f := range blocking(found) {
		warnings = append(warnings, fmt.Sprintf("`millrace link promote` in the other cluster will refuse, and say: %s", f))
	}
	if err != nil {
		warnings = append(warnings, unknown+err.Error())
	}
	return warnings
}
