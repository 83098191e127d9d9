package serve

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/kafka"
)

// View is what a server shows: some topics of a point, perhaps with other names, ids and settings.
type View struct {
	ClusterID string
	Topics    []Topic
	Groups    []format.Group // only with offsets in Topics, none of them beyond an end
	Store     store.Store
	Index     *format.Index
	// HorizonMs replaces each earlier delete horizon (KIP-534). A cleaner drops the tombstones of a batch whose horizon has passed,
	// whatever the topic's settings are.
	HorizonMs int64
}

// Topic is a topic of a view.
type Topic struct {
	format.Topic
	format.TopicSettings
}

// NewView locates the records of some topics of a point. progress may be nil.
func NewView(ctx context.Context, b *format.Backup, p *format.Point, chosen []format.Topic, settings *format.Settings,
	progress func(done, total int)) (*View, error) {
	index, err := b.Index(ctx, p, chosen, progress)
	if err != nil {
		return nil, err
	}
	v, partitions := &View{ClusterID: b.ID.String(), Store: b.Store, Index: index}, map[string][]format.Partition{}
	for _, t := range chosen {
		v.Topics, partitions[t.Name] = append(v.Topics, Topic{t, settings.Topics[t.Name]}), t.Partitions
	}
	for _, g := range p.Groups {
		var kept []format.Offset
		for _, o := range g.Offsets {
			if o.Partition < 0 || int(o.Partition) >= len(partitions[o.Topic]) {
				continue
			}
			if end := partitions[o.Topic][o.Partition].End; o.Offset > end { // a consumer would reset, or skip new records
				o.Offset, o.LeaderEpoch = end, kafka.NoEpoch
			}
			kept = append(kept, o)
		}
		if g.Offsets = kept; len(kept) > 0 {
			v.Groups = append(v.Groups, g)
		}
	}
	return v, nil
}

// Select returns the named topics of a point, or all without names.
func Select(p *format.Point, names []string) (chosen []format.Topic, _ error) {
	known := make([]string, len(p.Topics))
	for i, t := range p.Topics {
		known[i] = t.Name
		if len(names) == 0 || slices.Contains(names, t.Name) {
			chosen = append(chosen, t)
		}
	}
	for _, name := range names {
		if slices.Contains(known, name) {
			continue
		}
		hint := ""
		if slices.ContainsFunc(p.Deleted, func(d format.Deleted) bool { return d.Name == name }) {
			hint = "; it was deleted before, and `millrace topic undelete` brings it back"
		} else if near := config.Nearest(name, slices.Values(known)); near != "" {
			hint = "; did you mean " + near + "?"
		}
		return nil, fmt.Errorf("the point of %s has no topic %q%s", format.Stamp(p.Time), name, hint)
	}
	return chosen, nil
}

// Loss adds to the error of damaged or missing packs which topics have records in them, and when those were copied.
// packs has sorted positions in Index.Packs.
func (v *View) Loss(packs []int, cause error) error {
	affected := func(p format.Partition) bool {
		for l := range v.Index.Pieces(p.Copy, p.Start) {
			if _, lost := slices.BinarySearch(packs, l.Pack); lost {
				return true
			}
		}
		return false
	}
	var names []string
	for _, t := range v.Topics {
		if slices.ContainsFunc(t.Partitions, affected) {
			names = append(names, t.Name)
		}
	}
	first := v.Index.Packs[packs[0]]
	from, to := format.Stamp(first.Time), format.Stamp(v.Index.Packs[packs[len(packs)-1]].Time)
	when, where := "at "+from, first.Key
	if from != to {
		when = "from " + from + " to " + to
	}
	if len(packs) > 1 {
		where += fmt.Sprintf(" and %d more", len(packs)-1)
	}
	return fmt.Errorf("records of %s that were copied %s are in %s: %w", kafka.SomeOf(names), when, where, cause)
}
