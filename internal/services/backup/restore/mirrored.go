package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

const notMirrored = "The mirror does not copy a restored topic from or to a region that still has its records"

// checkMirrored refuses to restore the topics that a mirror in provenance mode writes in this cluster. It also refuses the mirror's state
// topic, with which the mirror would mistake a missing topic for a deleted one. A restore into another cluster only gets a note, because that
// cluster may replace a lost region, or be unrelated to it.
func (r *Restore) checkMirrored(ctx context.Context, c *cluster) error {
	if r.o.IgnoreMirror || r.Plan.Continues {
		return nil
	}
	present, saved := map[string]bool{}, map[string]bool{copyrules.ProvenanceTopic: true}
	var presentErr, savedErr error
	if _, has := c.topics[copyrules.ProvenanceTopic]; has {
		presentErr = r.readPresent(ctx, copyrules.ProvenanceTopic, collectMirrored(present))
	}
	if state := topicOf(r.point, copyrules.ProvenanceTopic); state.Name != "" && !r.o.renames() {
		savedErr = r.readSaved(ctx, state, collectMirrored(saved))
	}
	names := r.names(func(t *topic) bool { return present[t.Name] || saved[t.Name] })
	mirroredHere := c.id == r.o.Backup.ClusterID || slices.ContainsFunc(names, func(name string) bool { return present[name] })
	refill := "add the topics to provenance.refill.topics, and restart the mirror"
	if r.o.Whole() {
		refill = "leave these topics and 'mm2-.*' out with --exclude, and start the mirror"
	}
	switch err := cmp.Or(presentErr, savedErr); {
	case len(names) > 0 && mirroredHere:
		r.Plan.refuse("a mirror in provenance mode writes %s. %s. To get the records from another region, %s. "+
			"If no region has these topics, or no mirror will read this cluster, add --ignore-mirror", kafka.SomeOf(names), notMirrored, refill)
	case len(names) > 0:
		r.Plan.note("a mirror in provenance mode wrote %s. %s. If this cluster replaces a lost region, %s", kafka.SomeOf(names), notMirrored, refill)
	case err != nil:
		r.Plan.note("it is unknown which topics are mirrored, because %s cannot be read: %v. %s", copyrules.ProvenanceTopic, err, notMirrored)
	}
	return ctx.Err()
}

// collectMirrored returns a function that adds the topic of each of the mirror's states to mirrored.
func collectMirrored(mirrored map[string]bool) func(record.Record) {
	seen := map[string]bool{} // the keys, which repeat with each transaction of the mirror
	return func(state record.Record) {
		if seen[string(state.Key)] {
			return
		}
		seen[string(state.Key)] = true
		var key struct{ Topic string }
		if json.Unmarshal(state.Key, &key) == nil {
			mirrored[key.Topic] = true
		}
	}
}
