package restore

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/copyrules"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
)

const duplicationRisk = "A mirror takes restored records for new ones, so every region that still has them would get them twice"

// checkMirrored refuses the topics that a mirror in provenance mode writes, and the mirror's state, with which it would take a missing
// topic for a deleted one. A restored topic has a new id, so the mirror cannot recognize its records.
func (r *Restore) checkMirrored(ctx context.Context, c *cluster) error {
	if r.o.IgnoreMirror || r.Plan.Continues {
		return nil
	}
	mirrored, err := r.mirroredTopics(ctx, c)
	names := r.names(func(t *topic) bool { return mirrored[t.Name] || t.Name == copyrules.ProvenanceTopic })
	refill := "add the topics to provenance.refill.topics, and restart the mirror"
	if r.o.Whole() {
		refill = "leave these topics and 'mm2-.*' out with --exclude, and start the mirror"
	}
	switch {
	case len(names) > 0:
		r.Plan.refuse("a mirror in provenance mode writes %s. %s. To get the records from another region, %s. "+
			"If no region has these topics, or no mirror will read this cluster, add --ignore-mirror", kafka.SomeOf(names), duplicationRisk, refill)
	case err != nil:
		r.Plan.note("it is unknown which topics are mirrored, because %s cannot be read: %v. %s",
			copyrules.ProvenanceTopic, err, duplicationRisk)
	}
	return ctx.Err()
}

// mirroredTopics returns the topics of which the mirror has a state, in the target or in the backup. An error may come with some.
func (r *Restore) mirroredTopics(ctx context.Context, c *cluster) (mirrored map[string]bool, err error) {
	mirrored = map[string]bool{}
	seen := map[string]bool{} // the keys, which repeat with each transaction of the mirror
	collect := func(state record.Record) {
		if seen[string(state.Key)] {
			return
		}
		seen[string(state.Key)] = true
		var key struct{ Topic string }
		if json.Unmarshal(state.Key, &key) == nil {
			mirrored[key.Topic] = true
		}
	}
	_, present := c.topics[copyrules.ProvenanceTopic]
	if present {
		err = r.readPresent(ctx, copyrules.ProvenanceTopic, collect)
	}
	saved := slices.IndexFunc(r.point.Topics, func(t format.Topic) bool { return t.Name == copyrules.ProvenanceTopic })
	if saved >= 0 && !r.o.renames() {
		err = r.readSaved(ctx, r.point.Topics[saved], collect)
	}
	return mirrored, err
}
