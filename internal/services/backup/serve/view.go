package serve

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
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

	erased atomic.Pointer[format.Erased]
}

// Topic is a topic of a view.
type Topic struct {
	format.Topic
	format.TopicSettings
}

// NewView shows some topics of a point, whose records an index has located.
func NewView(b *format.Backup, p *format.Point, chosen []format.Topic, settings *format.Settings, index *format.Index) *View {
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
	return v
}

// Select returns the topics of a restore point that match names, or all topics if names is empty. An entry that is not a valid topic name is a
// regular expression.
func Select(p *format.Point, names []string) (chosen []format.Topic, _ error) {
	known := make([]string, len(p.Topics))
	for i, t := range p.Topics {
		known[i] = t.Name
	}
	var patterns linkproto.Patterns
	for _, name := range names {
		if kafka.CheckTopicName(name) != nil {
			parsed, err := linkproto.ParsePatterns(name)
			if err != nil {
				return nil, err
			}
			if !slices.ContainsFunc(known, parsed.Match) {
				return nil, fmt.Errorf("%s matches no topic of the point of %s", name, format.Stamp(p.Time))
			}
			patterns = append(patterns, parsed...)
			continue
		}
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
	for _, t := range p.Topics {
		if len(names) == 0 || slices.Contains(names, t.Name) || patterns.Match(t.Name) {
			chosen = append(chosen, t)
		}
	}
	return chosen, nil
}

// Loss adds to the error of a damaged or missing pack which topics have records in it, and when those were copied.
// pack is a position in Index.Packs.
func (v *View) Loss(pack int, cause error) error {
	affected := func(p format.Partition) bool {
		for l := range v.Index.Pieces(p.Copy, p.Start) {
			if l.Pack >= pack {
				return l.Pack == pack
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
	lost := v.Index.Packs[pack]
	return fmt.Errorf("records of %s that were copied at %s are in %s: %w", kafka.SomeOf(names), format.Stamp(lost.Time), lost.Key, cause)
}
