package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// checkDeleted names the topics that were deleted before the point. If the source has lost all its topics at once, the newest point is
// probably of a cluster that was installed again with the old id, so the user must choose a time.
func (r *Restore) checkDeleted(ctx context.Context, _ *cluster) error {
	var names []string
	for _, d := range r.point.Deleted {
		if d.Point < r.point.Number && (len(r.o.Topics) == 0 && !r.o.offsetsAlone() || slices.Contains(r.o.Topics, d.Name)) {
			names = append(names, d.Name)
		}
	}
	if len(names) == 0 || r.o.Undelete {
		return nil
	}
	slices.Sort(names)
	r.Plan.note("topics that were deleted before this point stay in the backup: %s; an earlier --at restores them",
		kafka.SomeOf(slices.Compact(names)))
	if !r.o.At.IsZero() || r.Plan.Continues {
		return nil
	}
	wipes, err := r.o.Backup.Wipes(ctx, r.point)
	var choices []string
	for _, w := range wipes {
		choices = append(choices, fmt.Sprintf("%s (%s)", format.AtFlag(w.Before), amount.Of(int64(w.Topics), "topic")))
	}
	if len(choices) > 0 {
		r.Plan.refuse("the source lost all its topics at once, as a cluster on empty disks does. For the state before that, give %s; "+
			"for the newest state, give %s", kafka.SomeOf(choices), format.AtFlag(r.point.Time))
	}
	return err
}

// lastOfDeleted returns the point with all that was copied of the last deleted topic of a name.
func (r *Restore) lastOfDeleted(ctx context.Context, name string) (*format.Point, error) {
	points, err := r.deletions(ctx, name)
	if err != nil {
		return nil, err
	}
	p, err := r.original(ctx, name, points)
	if err != nil {
		return nil, err
	}
	if p.Number != points[0] {
		r.Plan.note("the last deleted topic of this name was only a link's copy without further records, so this is an earlier one")
	}
	var others []string
	for _, number := range points[:min(len(points), deletionsNamed)] {
		if h, err := r.o.Backup.Header(ctx, number); err == nil && number != p.Number {
			others = append(others, format.AtFlag(h.Time))
		}
	}
	if len(others) > 0 {
		r.Plan.note("other topics of this name were deleted too; `millrace backup restore %s --accept partial` restores them with %s",
			name, strings.Join(others, " or "))
	}
	return p, nil
}

// deletionsNamed bounds the note about topics of the same name.
const deletionsNamed = 10

// deletions returns the last point of each deleted topic of a name, the newest first.
func (r *Restore) deletions(ctx context.Context, name string) (points []int64, _ error) {
	c, err := r.o.Backup.Choose(ctx, time.Time{}, format.Partial)
	if err != nil {
		return nil, err
	}
	if err := r.o.checkPassed(c); err != nil {
		return nil, err
	}
	for _, err := range c.Unreadable {
		r.Plan.note("a newer point cannot be read: %v", err)
	}
	existing, err := r.metadata(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range slices.Backward(c.Point.Deleted) {
		if d.Name == name {
			points = append(points, d.Point)
		}
	}
	id, here := topicOf(c.Point, name).ID, existing.topics[name]
	sameTopic := id == here || existing.id != r.o.Backup.ClusterID && copyrules.Related(id, here) // a restore gives it another id
	if !id.IsZero() && !sameTopic && !slices.Contains(points, c.Point.Number) {
		points = slices.Insert(points, 0, c.Point.Number)
		r.Plan.note("the backup has not noticed the deletion; if it is running, its next point may have more records")
	}
	if len(points) == 0 {
		if s, _, _ := r.o.Backup.SettingsNear(ctx, c.Point); s != nil && s.Writer.LeftOut() != "" {
			return nil, fmt.Errorf("the backup has no deleted topic %q; %s", name, s.Writer.LeftOut())
		}
		return nil, fmt.Errorf("the backup has no deleted topic %q; `millrace backup status` lists those that it has", name)
	}
	return points, nil
}

// original reads the first of some deletions, but skips the copies that a link has made of an earlier topic.
// A restore that was given up leaves such a deletion.
func (r *Restore) original(ctx context.Context, name string, points []int64) (*format.Point, error) {
	chosen, err := r.o.Backup.Unexpired(ctx, points[0])
	if err != nil {
		return nil, err
	}
	within := func(a, b format.Partition) bool { return a.End <= b.End }
	for _, number := range points[1:] {
		later := topicOf(chosen, name)
		if !later.Linked {
			break
		}
		p, err := r.o.Backup.Point(ctx, number)
		if err := r.o.checkPassed(format.Choice{Point: chosen, Unreadable: []error{err}}); err != nil {
			return nil, err
		}
		if format.Unavailable(err) { // it may have expired
			r.Plan.note("an earlier topic of this name may have had more records: %v", err)
			break
		} else if err != nil {
			return nil, err
		}
		if t := topicOf(p, name); copyrules.Related(later.ID, t.ID) && slices.EqualFunc(later.Partitions, t.Partitions, within) {
			chosen = p
		}
	}
	return chosen, nil
}

// topicOf returns a topic of a point, or the zero value.
func topicOf(p *format.Point, name string) format.Topic {
	if i := slices.IndexFunc(p.Topics, func(t format.Topic) bool { return t.Name == name }); i >= 0 {
		return p.Topics[i]
	}
	return format.Topic{}
}
