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

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

func (r *Restore) checkRequest(context.Context) error {
	q := r.o.Request
	if (q.As != "" || q.Undelete) && len(q.Topics) != 1 {
		return errors.New("a new name or an undelete needs exactly one topic")
	}
	switch {
	case q.As != "" && q.Prefix != "":
		return errors.New("--as and --prefix exclude each other")
	case len(q.Groups) > 0 && q.renames():
		return errors.New("--groups cannot go with new names: the groups read the topics with the old ones")
	case q.As != "":
		return checkNewName(q.As)
	}
	return nil
}

func checkNewName(name string) error {
	if kafka.IsInternalTopic(name) {
		return fmt.Errorf("%s is the name of an internal topic", name)
	}
	return kafka.CheckTopicName(name)
}

// namePrefix returns the prefix of the link's name, which has a hash of the request. The hash omits the options that a user may change in
// order to retry a refused restore.
func (r *Restore) namePrefix(exclude []string) string {
	q, sorted := r.o.Request, func(names []string) []string { return slices.Sorted(slices.Values(names)) }
	text := fmt.Appendf(nil, "%s %q %q %q %t %q %s", r.o.Backup.ID, sorted(q.Topics), sorted(exclude), q.As, q.Undelete, q.AtText, q.Accept)
	if q.Prefix != "" || q.offsetsAlone() { // the other requests keep the names that earlier releases gave them
		text = fmt.Appendf(text, " %q %t", q.Prefix, q.offsetsAlone())
	}
	if q.WithErased { // another request must not continue with the values that this one has copied
		text = append(text, " with erased"...)
	}
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%s%x-", copyrules.RestoreLinkPrefix, sum[:5])
}

// unfinished returns the link and the point of an earlier run of the request, or "". That run may have lacked the last exclusions.
func (r *Restore) unfinished(links []string) (link string, point int64) {
	for n := len(r.o.Exclude); n >= 0; n-- {
		prefix := r.namePrefix(r.o.Exclude[:n])
		for _, name := range links {
			if _, err := fmt.Sscanf(name, prefix+"%d-", &point); err == nil {
				return name, point
			}
		}
	}
	return "", 0
}

// idOf derives the id of a topic from the name of the link. Without a topic it is the id of the served cluster.
func (r *Restore) idOf(topic string, original kafka.TopicID) kafka.UUID {
	sum := sha256.Sum256([]byte(r.Plan.Link + "/" + topic))
	sum[0] &= 0x7f // its text must not begin with a dash
	copy(sum[copyrules.LineageAt:], original[copyrules.LineageAt:])
	return kafka.UUID(sum[:16])
}

// created reports whether a topic of the target is from this restore.
func (r *Restore) created(topic string, id kafka.TopicID) bool { return id == r.idOf(topic, id) }

// choosePoint takes the point of an unfinished restore of the same request, or else the one that the request means now.
func (r *Restore) choosePoint(ctx context.Context) error {
	var names []string
	var err error
	if !r.o.offsetsAlone() {
		names, err = links.List(ctx, r.o.Client)
	}
	if errors.Is(err, links.ErrUnsupported) {
		return fmt.Errorf("only Millrace can be the target of a restore: %w", err)
	} else if err != nil {
		return kafkaerr.Explain(err)
	}
	if name, number := r.unfinished(names); name != "" {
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
		r.point, notes, err = Choose(ctx, r.o.Backup, r.o.Request)
		r.Plan.Notes = append(r.Plan.Notes, notes...)
	}
	if err == nil && !r.o.offsetsAlone() {
		r.Plan.Link = fmt.Sprintf("%s%d-%s", r.namePrefix(r.o.Exclude), r.point.Number, strings.ToLower(rand.Text()[:8]))
	}
	return err
}

// giveUp says how to remove an unfinished restore.
func giveUp(link string) string {
	return fmt.Sprintf("to give the restore up, delete the topics that `millrace link status %s` lists as copies, "+
		"and run `millrace link delete %[1]s`. Topics that it has promoted stay, but may lack their settings and ACLs", link)
}

// openView reads the point, and gives the chosen topics their new names and ids.
func (r *Restore) openView(ctx context.Context) (err error) {
	r.reading, err = Read(ctx, r.o.Backup, r.point, r.withoutAuditTopic(), func(done, total int) {
		r.o.Progress(Progress{Step: StepIndex, Done: int64(done), Total: int64(total)})
	})
	if err != nil {
		return err
	}
	r.settings, r.view = r.reading.Settings, r.reading.View
	if r.named, err = r.chooseGroups(); err != nil {
		return err
	}
	if r.o.As != "" && len(r.view.Topics) > 1 {
		return fmt.Errorf("--as needs exactly one topic, and %s matches %d; --prefix renames several", r.o.Topics[0], len(r.view.Topics))
	}
	r.view.ClusterID = r.idOf("", kafka.TopicID{}).String()
	if !r.o.has(Groups) {
		r.view.Groups = slices.DeleteFunc(r.view.Groups, func(g format.Group) bool { return !r.isNamed(g.Name) })
	}
	for _, shown := range r.view.Topics {
		t := &topic{Topic: shown, original: shown.Name}
		t.Name = cmp.Or(r.o.As, r.o.Prefix+t.Name)
		if err := checkNewName(t.Name); err != nil {
			return err
		}
		t.ID, t.Configs, t.promoted = r.idOf(t.Name, t.ID), portable(t.Configs), r.hasLeft(t.Name)
		t.renameOldKeys()
		for _, p := range t.Partitions {
			t.bytes += r.view.Index.Bytes(p.Copy)
		}
		r.topics = append(r.topics, t)
	}
	return nil
}
