package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Rewind is the change of a group's offset in a topic that the restore leaves as it is. -1 is no offset.
type Rewind struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to"`
}

// rewind is what a restore does to one group, outside the topics that it creates.
type rewind struct {
	format.Group                // the offsets to commit
	remove       kadm.TopicsSet // the offsets that the group did not have at the point
}

// leaderTimeout outlasts an election.
const leaderTimeout = 15 * time.Second

// chooseGroups returns the groups of the restore point that the request names. An exact group name takes precedence over a regular expression.
func (r *Restore) chooseGroups() ([]format.Group, error) {
	chosen := map[string]bool{}
	for _, name := range r.o.Groups {
		matches := func(g format.Group) bool { return g.Name == name }
		if !slices.ContainsFunc(r.point.Groups, matches) && isPattern(name) {
			patterns, err := linkproto.ParsePatterns(name)
			if err != nil {
				return nil, fmt.Errorf("--groups: %w", err)
			}
			matches = func(g format.Group) bool { return patterns.Match(g.Name) }
		}
		if !slices.ContainsFunc(r.point.Groups, matches) {
			return nil, fmt.Errorf("the point of %s has no offsets of a group %s; `millrace backup show` lists its groups",
				format.Stamp(r.point.Time), name)
		}
		for _, g := range r.point.Groups {
			chosen[g.Name] = chosen[g.Name] || matches(g)
		}
	}
	return slices.DeleteFunc(slices.Clone(r.point.Groups), func(g format.Group) bool { return !chosen[g.Name] }), nil
}

func (r *Restore) isNamed(group string) bool {
	return slices.ContainsFunc(r.named, func(g format.Group) bool { return g.Name == group })
}

// staying returns the topics of the point that this restore neither creates nor excludes.
func (r *Restore) staying() map[string]format.Topic {
	topics := map[string]format.Topic{}
	for _, t := range r.point.Topics {
		topics[t.Name] = t
	}
	for _, t := range r.topics {
		delete(topics, t.original)
	}
	for _, name := range r.reading.Excluded {
		delete(topics, name)
	}
	return topics
}

// checkRewinds compares the groups of the point with those of the cluster. It plans the offsets of the named ones, and names the others
// that have moved. Once an earlier run has promoted all topics, the applications may be running, and their offsets stay.
func (r *Restore) checkRewinds(ctx context.Context, c *cluster) error {
	promoted := len(r.topics) > 0 && len(r.pending()) == 0
	if promoted && len(r.named) > 0 {
		r.Plan.note("an earlier run has promoted the topics, after it had set its --groups back; this run changes no offset")
	}
	if promoted || r.o.Whole() || r.o.renames() || len(r.named) == 0 && r.o.Undelete {
		return nil
	}
	existing, err := groups.List(ctx, r.o.Client, nil, nil)
	if err != nil {
		return err
	}
	saved := map[string]bool{}
	for _, g := range r.point.Groups {
		saved[g.Name] = true
	}
	present := map[string]*groups.Group{}
	for _, g := range existing {
		if saved[g.Name] {
			present[g.Name] = g
		}
	}
	groups.FetchOffsets(ctx, r.o.Client, slices.Collect(maps.Values(present))...)
	staying := r.staying()
	spans, err := r.spansOfNamed(ctx, c, staying)
	if err != nil {
		return err
	}
	for _, g := range r.point.Groups {
		here := present[g.Name]
		switch {
		case !r.isNamed(g.Name):
			if hasMoved(g, here, func(topic string) bool { return sameLog(staying[topic].ID, c.topics[topic]) }) {
				r.Plan.Moved = append(r.Plan.Moved, g.Name)
			}
		case here != nil && here.OffsetsErr != nil:
			return here.OffsetsErr
		default:
			r.planRewind(c, g, here, staying, spans)
		}
	}
	if len(r.Plan.Moved) > 0 {
		r.Plan.note("these groups have moved since the point in topics that stay as they are, and keep their present offsets: %s; "+
			"--groups NAME sets a group back, so that it reads that input again", strings.Join(r.Plan.Moved, ", "))
	}
	return nil
}

// sameLog reports whether a topic of the cluster is one of the point, or was restored from it.
func sameLog(saved, here kafka.TopicID) bool {
	return !saved.IsZero() && !here.IsZero() && copyrules.Related(saved, here)
}

// offsetOf returns the offset of a group that may not exist, or -1.
func offsetOf(g *groups.Group, tp kafka.TopicPartition) int64 {
	if g == nil || g.Offsets[tp].At == nil {
		return kafka.NoOffset
	}
	return *g.Offsets[tp].At
}

func partitionOf(o format.Offset) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: o.Topic, Partition: o.Partition}
}

// newOffsets returns the partitions in which a group has an offset now, and had none at the point.
func newOffsets(saved format.Group, here *groups.Group) (added []kafka.TopicPartition) {
	if here == nil {
		return nil
	}
	had := map[kafka.TopicPartition]bool{}
	for _, o := range saved.Offsets {
		had[partitionOf(o)] = true
	}
	for _, tp := range slices.SortedFunc(maps.Keys(here.Offsets), offsets.Compare) {
		if !had[tp] && offsetOf(here, tp) >= 0 {
			added = append(added, tp)
		}
	}
	return added
}

func hasMoved(saved format.Group, here *groups.Group, counts func(topic string) bool) bool {
	return slices.ContainsFunc(saved.Offsets, func(o format.Offset) bool {
		return counts(o.Topic) && offsetOf(here, partitionOf(o)) != o.Offset
	}) || slices.ContainsFunc(newOffsets(saved, here), func(tp kafka.TopicPartition) bool { return counts(tp.Topic) })
}

// planRewind refuses offsets that no longer mean what they meant at the point.
func (r *Restore) planRewind(c *cluster, g format.Group, here *groups.Group, staying map[string]format.Topic,
	spans map[kafka.TopicPartition]offsets.Span) {
	change := rewind{Group: format.Group{Name: g.Name, Share: g.Share}}
	var others, restored []string
	for _, o := range g.Offsets {
		switch t, stays := staying[o.Topic]; {
		case !stays:
		case !sameLog(t.ID, c.topics[o.Topic]):
			others = append(others, o.Topic)
		default:
			change.Offsets = append(change.Offsets, o)
			if t.ID != c.topics[o.Topic] {
				restored = append(restored, o.Topic)
			}
		}
	}
	const ways = "restore these topics too, or --exclude them to leave their offsets alone"
	if len(others) > 0 {
		r.Plan.refuse("the group %s read %s, which were deleted or created again since the point; %s",
			g.Name, kafka.SomeOf(slices.Compact(others)), ways)
	}
	if len(restored) > 0 {
		r.Plan.note("%s came from a restore; the offsets of the group %s fit only if that was of this point or a later one",
			kafka.SomeOf(slices.Compact(restored)), g.Name)
	}
	var outside []string
	for _, o := range change.Offsets {
		tp, then := partitionOf(o), staying[o.Topic].Partitions[o.Partition]
		if max(o.Offset, then.Start) < spans[tp].Start || min(o.Offset, then.End) > spans[tp].End {
			outside = append(outside, tp.String())
		}
		if from := offsetOf(here, tp); from != o.Offset {
			r.Plan.Rewinds = append(r.Plan.Rewinds, Rewind{g.Name, o.Topic, o.Partition, from, o.Offset})
		}
	}
	if len(outside) > 0 {
		r.Plan.refuse("%s no longer have the records at which the group %s stood; %s", kafka.SomeOf(outside), g.Name, ways)
	}
	r.planRemovals(&change, newOffsets(g, here), here, staying)
	r.checkState(c, g.Name, staying)
	r.rewinds = append(r.rewinds, change)
}

// spansOfNamed returns where the partitions begin and end in which the named groups are set back.
func (r *Restore) spansOfNamed(ctx context.Context, c *cluster, staying map[string]format.Topic) (map[kafka.TopicPartition]offsets.Span, error) {
	read := offsets.Map{}
	for _, g := range r.point.Groups {
		if !r.isNamed(g.Name) {
			continue
		}
		for _, o := range g.Offsets {
			if t, stays := staying[o.Topic]; stays && sameLog(t.ID, c.topics[o.Topic]) {
				read[partitionOf(o)] = o.Offset
			}
		}
	}
	return offsets.Leaders{Client: r.o.Client, Timeout: leaderTimeout}.Spans(ctx, read.Sorted())
}

// planRemovals takes from a group the offsets that it has first committed after the point.
func (r *Restore) planRemovals(change *rewind, added []kafka.TopicPartition, here *groups.Group, staying map[string]format.Topic) {
	var removed, kept []string
	for _, tp := range added {
		switch _, stays := staying[tp.Topic]; {
		case stays && !change.Share:
			change.remove.Add(tp.Topic, tp.Partition)
			removed = append(removed, tp.String())
			r.Plan.Rewinds = append(r.Plan.Rewinds, Rewind{change.Name, tp.Topic, tp.Partition, offsetOf(here, tp), kafka.NoOffset})
		case stays || topicOf(r.point, tp.Topic).Name == "":
			kept = append(kept, tp.String())
		}
	}
	if len(removed) > 0 {
		r.Plan.note("the group %s had no offset in %s, so it starts there by its auto.offset.reset", change.Name, kafka.SomeOf(removed))
	}
	if len(kept) > 0 {
		r.Plan.note("the point has no offset of the group %s in %s, so it keeps its present ones there", change.Name, kafka.SomeOf(kept))
	}
}

// checkState refuses to set an application of Kafka Streams back without its state: it would count its input twice.
func (r *Restore) checkState(c *cluster, group string, staying map[string]format.Topic) {
	isState := func(name string) bool {
		longer := func(g format.Group) bool { return len(g.Name) > len(group) && strings.HasPrefix(name, g.Name+"-") }
		return copyrules.InternalTo(name, group) && !slices.ContainsFunc(r.point.Groups, longer)
	}
	left := slices.DeleteFunc(slices.Sorted(maps.Keys(staying)), func(name string) bool { return !isState(name) })
	excluded, _ := format.ParseTopics(r.o.Exclude...) // Read has checked them
	unsaved := slices.DeleteFunc(slices.Sorted(maps.Keys(c.topics)), func(name string) bool {
		return !isState(name) || topicOf(r.point, name).Name != "" || excluded.Match(name)
	})
	switch {
	case len(unsaved) > 0:
		r.Plan.refuse("%s is an application of Kafka Streams, and the point lacks its state in %s; delete those that were created "+
			"after the point. --exclude keeps their present state, which includes the input that is read again",
			group, kafka.SomeOf(unsaved))
	case len(left) > 0:
		r.Plan.refuse("%s is an application of Kafka Streams, whose state in %s would stay as it is now; "+
			"delete and restore these topics too, or --exclude them to keep that state", group, kafka.SomeOf(left))
	case len(r.names(func(t *topic) bool { return isState(t.Name) })) > 0:
		r.Plan.note("delete the state directories of all instances of %s before they start", group)
	}
}

// rewindGroups sets the offsets of the named groups in the topics that stay. The link sets those in the restored ones.
func (r *Restore) rewindGroups(ctx context.Context) error {
	return parallel.Each(ctx, r.rewinds, parallel.Requests, func(ctx context.Context, change rewind) error {
		if err := kafkaerr.Settled(ctx, func() error { return r.rewindGroup(ctx, change) }); err != nil {
			return fmt.Errorf("%s: %w", change.Name, kafkaerr.Explain(err))
		}
		return nil
	})
}

func (r *Restore) rewindGroup(ctx context.Context, change rewind) error {
	admin := kadm.NewClient(r.o.Client)
	if len(change.remove) > 0 {
		removed, err := admin.DeleteOffsets(ctx, change.Name, change.remove)
		removed.EachError(func(_ string, _ int32, refused error) { err = refused })
		if err != nil {
			return err
		}
	}
	switch {
	case len(change.Offsets) == 0:
		return nil
	case change.Share:
		return r.setShareGroup(ctx, change.Group)
	}
	var all kadm.Offsets
	for _, o := range change.Offsets { // Kafka Streams has its stream time in the metadata
		all.Add(kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.Offset, LeaderEpoch: kafka.NoEpoch, Metadata: o.Metadata})
	}
	return admin.CommitAllOffsets(ctx, change.Name, all)
}
