package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// letterOrigin is the record that a dead letter names.
type letterOrigin struct {
	topic     kafka.TopicID
	partition int32
	offset    int64
}

// checkLetters finds the dead letters of the point whose jobs are restored, and that the cluster does not have. A topic that an earlier
// run has promoted got its letters before that.
func (r *Restore) checkLetters(ctx context.Context, _ *cluster) error {
	r.letters = map[string][]transfer.NewLetter{}
	for _, group := range slices.Sorted(maps.Keys(r.settings.Letters)) {
		if slices.Contains(r.o.Without, Letters) || !r.o.has(Groups) && !r.isNamed(group) {
			continue
		}
		missing, err := r.missingLetters(ctx, group)
		if errors.Is(err, transfer.ErrNoQueue) {
			r.Plan.refuse("the brokers cannot store the dead letters of %s; upgrade them, or give --without letters", group)
			return nil
		} else if err != nil {
			return err
		}
		if len(missing) > 0 {
			r.letters[group] = missing
			r.Plan.Letters += len(missing)
		}
	}
	if r.Plan.Letters == 0 {
		return nil
	}
	count := amount.Of(int64(r.Plan.Letters), "dead letter")
	if errors.Is(access.OnCluster(ctx, r.o.Client, kmsg.ACLOperationClusterAction), kerr.ClusterAuthorizationFailed) {
		r.Plan.refuse("restoring %s needs CLUSTER_ACTION on the cluster; restore as a super user, or give --without letters", count)
	} else {
		r.Plan.note("the cluster gets %s of %s", count, kafka.SomeOf(slices.Sorted(maps.Keys(r.letters))))
	}
	return nil
}

func (r *Restore) missingLetters(ctx context.Context, group string) (missing []transfer.NewLetter, _ error) {
	byTopic := map[string][]format.Letter{}
	for _, l := range r.settings.Letters[group] {
		byTopic[l.Topic] = append(byTopic[l.Topic], l)
	}
	topics := slices.DeleteFunc(slices.Clone(r.topics), func(t *topic) bool { return t.promoted || byTopic[t.original] == nil })
	if len(topics) == 0 {
		return nil, nil
	}
	stored, err := transfer.StoredLetters(ctx, r.o.Client, group)
	if err != nil {
		return nil, err
	}
	present := map[letterOrigin]bool{}
	for _, l := range stored {
		present[letterOrigin{l.TopicID, l.Partition, l.Offset}] = true
	}
	for _, t := range topics {
		jobs := restoredJobs{topic: topicOf(r.point, t.original), index: r.view.Index}
		for _, l := range byTopic[t.original] {
			if present[letterOrigin{l.TopicID, l.Partition, l.Offset}] || present[letterOrigin{t.ID, l.Partition, l.Offset}] {
				continue
			}
			if has, err := jobs.has(ctx, l); err != nil {
				return nil, err
			} else if has {
				missing = append(missing, transfer.NewLetter{Topic: t.Name, TopicID: t.ID, Partition: l.Partition, Offset: l.Offset,
					OriginalMs: l.WrittenMs, Deliveries: l.Deliveries, Rejected: l.Rejected})
			}
		}
	}
	return missing, nil
}

// restoredJobs decides whether a topic of a point has the records that dead letters name.
type restoredJobs struct {
	topic format.Topic
	index *format.Index

	read    format.Located // the last piece that was read; the letters are mostly in the order of their offsets
	batches []record.Header
}

// has accepts a letter with a former id of the topic, unless a record that was written after that restore has taken its offset. Each
// restore begins a new range of leader epochs. Only its time can tell in which of the earlier ranges a letter was written.
func (j *restoredJobs) has(ctx context.Context, l format.Letter) (bool, error) {
	if !copyrules.Related(l.TopicID, j.topic.ID) || l.Partition < 0 || int(l.Partition) >= len(j.topic.Partitions) {
		return false, nil
	}
	p := j.topic.Partitions[l.Partition]
	if l.Offset >= p.End || l.TopicID == j.topic.ID {
		return l.Offset < p.End, nil
	}
	h, found, err := j.batchAt(ctx, p.Copy, l.Offset)
	restores := h.LeaderEpoch / linkproto.PromotedEpoch
	newer := restores > 0 && h.MaxTimestamp > l.WrittenMs+transfer.ClockSkew.Milliseconds()
	return found && restores < p.LeaderEpoch/linkproto.PromotedEpoch && !newer, err
}

func (j *restoredJobs) batchAt(ctx context.Context, id format.CopyID, offset int64) (_ record.Header, found bool, _ error) {
	piece, found := j.index.Find(id, offset)
	if found && piece != j.read {
		data, err := j.index.Read(ctx, piece)
		if err != nil {
			return record.Header{}, false, err
		}
		j.read, j.batches = piece, nil
		for rest := data[0]; len(rest) > 0; {
			var h record.Header
			if h, rest, err = record.Split(rest); err != nil {
				return h, false, err
			}
			j.batches = append(j.batches, h)
		}
	}
	if i := slices.IndexFunc(j.batches, func(h record.Header) bool { return h.BaseOffset <= offset && offset < h.NextOffset() }); found && i >= 0 {
		return j.batches[i], true, nil
	}
	return record.Header{}, false, nil
}

func (r *Restore) addLetters(ctx context.Context) error {
	for _, group := range slices.Sorted(maps.Keys(r.letters)) {
		if err := transfer.AddLetters(ctx, r.o.Client, group, r.letters[group]); err != nil {
			return fmt.Errorf("%w; --without letters leaves them out", err)
		}
	}
	return nil
}
