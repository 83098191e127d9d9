package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/serve"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/links"
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/kafka"
)

const linkPrefix = "restore-"

func (r *Restore) checkRequest(context.Context) error {
	q := r.o.Request
	if (q.As != "" || q.Undelete) && len(q.Topics) != 1 {
		return errors.New("a new name or an undelete needs exactly one topic")
	}
	if kafka.IsInternalTopic(q.As) {
		return fmt.Errorf("%s is the name of an internal topic", q.As)
	}
	if q.As != "" {
		return kafka.CheckTopicName(q.As)
	}
	return nil
}

// namePrefix begins the name of the link. It leaves out what a user may change in order to get past an obstacle.
func (r *Restore) namePrefix() string {
	q, sorted := r.o.Request, func(names []string) []string { return slices.Sorted(slices.Values(names)) }
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %q %q %q %t %q %s",
		r.o.Backup.ID, sorted(q.Topics), sorted(q.Exclude), q.As, q.Undelete, q.AtText, q.Accept))
	return fmt.Sprintf("%s%x-", linkPrefix, sum[:5])
}

// lineageAt is where the bytes begin that the id of a restored topic shares with its original. Other links keep the whole id.
const lineageAt = 12

// related reports whether two topics have the same original.
func related(a, b kafka.TopicID) bool { return slices.Equal(a[lineageAt:], b[lineageAt:]) }

// idOf derives the id of a topic from the name of the link. Without a topic it is the id of the served cluster.
func (r *Restore) idOf(topic string, original kafka.TopicID) kafka.UUID {
	sum := sha256.Sum256([]byte(r.Plan.Link + "/" + topic))
	sum[0] &= 0x7f // its text must not begin with a dash
	copy(sum[lineageAt:], original[lineageAt:])
	return kafka.UUID(sum[:16])
}

// created reports whether a topic of the target is from this restore.
func (r *Restore) created(topic string, id kafka.TopicID) bool { return id == r.idOf(topic, id) }

// choosePoint takes the point of an unfinished restore of the same request, or else the one that the request means now.
func (r *Restore) choosePoint(ctx context.Context) error {
	names, err := links.List(ctx, r.o.Client)
	if errors.Is(err, links.ErrUnsupported) {
		return fmt.Errorf("only Millrace can be the target of a restore: %w", err)
	} else if err != nil {
		return faults.Explain(err)
	}
	prefix := r.namePrefix()
	for _, name := range names {
		var number int64
		if _, err := fmt.Sscanf(name, prefix+"%d-", &number); err != nil {
			continue
		}
		r.Plan.Link, r.Plan.Continues = name, true
		if r.link, err = links.Open(ctx, r.o.Client, name); err != nil {
			return err
		}
		r.point, err = r.o.Backup.Point(ctx, number)
		return err
	}
	if r.o.Undelete {
		r.point, err = r.lastOfDeleted(ctx, r.o.Topics[0])
	} else {
		var notes []string
		r.point, notes, err = Choose(ctx, r.o.Backup, r.o.At, r.o.Accept)
		r.Plan.Notes = append(r.Plan.Notes, notes...)
	}
	if err == nil {
		r.Plan.Link = fmt.Sprintf("%s%d-%s", prefix, r.point.Number, strings.ToLower(rand.Text()[:8]))
	}
	return err
}

// giveUp says how to remove an unfinished restore.
func giveUp(link string) string {
	return fmt.Sprintf("to give the restore up, delete the topics that `millrace link status %s` lists as copies, "+
		"and run `millrace link delete %[1]s`. Topics that it has promoted stay, but may lack their settings and ACLs", link)
}

// Choose returns the last point of a kind at or before a time, with notes about newer points.
func Choose(ctx context.Context, b *format.Backup, at time.Time, accept format.Kind) (_ *format.Point, notes []string, _ error) {
	c, err := b.Choose(ctx, at, accept)
	for _, h := range c.Newer {
		notes = append(notes, fmt.Sprintf("--accept %s takes the newer point of %s", h.Kind, format.Stamp(h.Time)))
	}
	if err != nil {
		for _, note := range notes {
			err = fmt.Errorf("%w; %s", err, note)
		}
		return nil, nil, err
	}
	for _, err := range c.Unreadable {
		notes = append(notes, fmt.Sprintf("a point that may be newer cannot be read: %v", err))
	}
	return c.Point, notes, nil
}

// Lacks returns notes about what a point lacks.
func Lacks(p *format.Point) (notes []string) {
	for _, reason := range p.Reasons {
		notes = append(notes, fmt.Sprintf("the point is %s: %s", p.Kind, reason))
	}
	return append(notes, p.Warnings...)
}

// openView reads the settings, and locates the records of the chosen topics.
func (r *Restore) openView(ctx context.Context) error {
	chosen, err := serve.Select(r.point, r.o.Topics)
	if err != nil {
		return err
	}
	for _, pattern := range r.o.Exclude {
		parsed, err := linkproto.ParsePatterns(pattern)
		if err != nil {
			return fmt.Errorf("--exclude: %w", err)
		}
		matches := func(t format.Topic) bool { return parsed.Match(t.Name) }
		chosen = slices.DeleteFunc(chosen, matches)
		if !slices.ContainsFunc(r.point.Topics, matches) {
			r.Plan.note("--exclude %s matches no topic", pattern)
		}
	}
	if r.settings, err = r.o.Backup.Settings(ctx, r.point); err != nil {
		return fmt.Errorf("the settings of all topics at %s: %w", format.Stamp(r.point.Time), err)
	}
	r.view, err = serve.NewView(ctx, r.o.Backup, r.point, chosen, r.settings, func(done, total int) {
		r.o.Progress(Progress{Step: StepIndex, Done: int64(done), Total: int64(total)})
	})
	if err != nil {
		return err
	}
	r.view.ClusterID = r.idOf("", kafka.TopicID{}).String()
	if !r.o.has(Groups) {
		r.view.Groups = nil
	}
	for _, shown := range r.view.Topics {
		t := &topic{Topic: shown}
		t.Name = cmp.Or(r.o.As, t.Name)
		t.ID, t.Configs, t.promoted = r.idOf(t.Name, t.ID), portable(t.Configs), r.hasLeft(t.Name)
		for _, p := range t.Partitions {
			t.bytes += r.view.Index.Bytes(p.Copy)
		}
		r.topics = append(r.topics, t)
	}
	return nil
}
