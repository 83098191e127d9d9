package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// storeLink creates the link, or updates the link of an earlier run to use this run's server.
func (r *Restore) storeLink(ctx context.Context, dryRun bool) (*links.Link, error) {
	if r.link == nil {
		return links.Create(ctx, r.o.Client, r.Plan.Link, r.source.settings, dryRun)
	}
	var unset []string
	if r.o.Rate == 0 {
		unset = append(unset, kafka.LinkRate)
	}
	return r.link.Alter(ctx, r.source.settings, unset, dryRun)
}

func (r *Restore) createLink(ctx context.Context) (err error) {
	r.link, err = r.storeLink(ctx, false)
	return err
}

func (r *Restore) dropCopies(ctx context.Context) error {
	return parallel.Each(ctx, r.dropped, parallel.Requests, func(ctx context.Context, name string) error {
		if err := topics.One(topics.Delete(ctx, r.o.Client, name)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})
}

// copied is the progress of the copies.
type copied struct {
	offsets, bytes int64
	complete       bool
	note           string // why a topic is not complete
}

// awaitCopies returns when each partition ends where the point does.
func (r *Restore) awaitCopies(ctx context.Context) error {
	var best copied
	for moved, pause := time.Now(), 20*time.Millisecond; ; pause = min(pause*9/8, time.Second) {
		now, err := r.progress(ctx)
		if loss := r.loss(); loss != nil {
			return loss
		}
		switch storeErr := r.source.storeErr.Load(); {
		case err != nil && !kafkaerr.Starting(err):
			return err
		case err != nil:
			now.note = err.Error()
		case now.complete:
			return nil
		case now.offsets > best.offsets:
			best, moved = now, time.Now()
			r.source.storeErr.Store(nil)
		case storeErr != nil:
			now.note = (*storeErr).Error()
		}
		if time.Since(moved) > r.o.Timeout {
			return fmt.Errorf("no record has arrived for %v: %s", r.o.Timeout, cmp.Or(now.note, "the brokers' logs may say why"))
		}
		r.o.Progress(Progress{Step: StepCopy, Done: best.bytes, Total: r.Plan.Bytes, Note: now.note})
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// loss returns the first damage that the link has met, with the ways on, or nil.
func (r *Restore) loss() error {
	loss := r.source.loss.Load()
	if loss == nil {
		return nil
	}
	return fmt.Errorf("%w; the copies stay read-only, and the same command continues with a further flag: %s; %s",
		*loss, pastDamage(*loss), giveUp(r.Plan.Link))
}

// progress compares the copies with the point itself: a link knows nothing of a topic that it has yet to create.
func (r *Restore) progress(ctx context.Context) (copied, error) {
	status, err := r.link.Status(ctx)
	if err != nil {
		return copied{}, err
	}
	c, copies := copied{complete: true, note: status.Problem}, map[string]links.Topic{}
	for _, t := range status.Topics {
		copies[t.Topic] = t
	}
	for _, t := range r.topics {
		switch here, linked := copies[t.Name]; {
		case here.State == links.Stopped:
			return c, fmt.Errorf("the copy of %s has stopped: %s", t.Name, here.Note)
		case t.promoted:
			c.bytes, c.complete = c.bytes+t.bytes, c.complete && here.State != links.Opening
		case !linked || len(here.Partitions) != len(t.Partitions):
			c.complete, c.note = false, cmp.Or(c.note, t.Name+": "+cmp.Or(here.Note, "it is not created yet"))
		default:
			c.add(t, here, r.view.Index)
		}
	}
	return c, nil
}

func (c *copied) add(t *topic, here links.Topic, index *format.Index) {
	if here.State != links.Copying {
		c.note = cmp.Or(c.note, t.Name+": "+cmp.Or(here.Note, string(here.State)))
	}
	for i, p := range t.Partitions {
		end := here.Partitions[i].End
		c.complete = c.complete && end != nil && *end == p.End
		if end != nil && *end > p.Start {
			c.offsets += *end - p.Start
			c.bytes += int64(float64(index.Bytes(p.Copy)) * float64(*end-p.Start) / float64(max(p.End-p.Start, 1)))
		}
	}
}

// promote commits the offsets of the groups, aborts open transactions, and ends the old producer ids.
func (r *Restore) promote(ctx context.Context) error {
	pending := r.pending()
	if len(pending) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var loss error // the link compares the end of a complete copy with the point, so it may meet damage here too
	choice := links.Choice{Topics: pending, FromBackup: true}
	done, err := r.link.Promote(ctx, choice, r.o.Timeout, func(obstacles []links.Finding) {
		r.o.Progress(Progress{Step: "promoting the topics", Note: obstacles[0].String()})
		if loss = r.loss(); loss != nil {
			cancel()
		}
	})
	if loss != nil {
		return loss
	}
	if _, waited := errors.AsType[*links.NotReady](err); waited {
		return errors.New(strings.ReplaceAll(err.Error(), "--ignore-groups", "--without groups"))
	} else if err != nil {
		return err
	}
	for _, f := range done.Findings { // the others compare this cluster with the server, and say nothing about the point
		if strings.HasPrefix(f.Text, "the group ") {
			r.Plan.note("%s", f)
		}
	}
	return nil
}

// setShareOffsets sets the start offsets of share groups. A group that was started too early is set back:
// it may have begun at the end. Topics that an earlier run has promoted have their offsets, and may be in use.
func (r *Restore) setShareOffsets(ctx context.Context) error {
	promoted := func(o format.Offset) bool { return r.hasLeft(o.Topic) }
	return parallel.Each(ctx, r.view.Groups, parallel.Requests, func(ctx context.Context, saved format.Group) error {
		if !saved.Share {
			return nil
		}
		if saved.Offsets = slices.DeleteFunc(slices.Clone(saved.Offsets), promoted); len(saved.Offsets) == 0 {
			return nil
		}
		if err := kafkaerr.Settled(ctx, func() error { return r.setShareGroup(ctx, saved) }); err != nil {
			return fmt.Errorf("%s: %w", saved.Name, kafkaerr.Explain(err))
		}
		return nil
	})
}

func (r *Restore) setShareGroup(ctx context.Context, saved format.Group) error {
	g, wanted := &groups.Group{Name: saved.Name, Type: groups.Share}, offsets.Map{}
	for _, o := range saved.Offsets {
		wanted[kafka.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o.Offset
	}
	refused, err := groups.Commit(ctx, kadm.NewClient(r.o.Client), g, wanted)
	if len(refused) > 0 {
		return fmt.Errorf("%s: %w", refused[0].TopicPartition, refused[0].Err)
	}
	return err
}
