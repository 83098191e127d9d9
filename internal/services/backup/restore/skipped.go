package restore

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// skipped maps a hash slot of topic names to a digest of the damaged offsets that a run omits from those topics. A restored topic is correct
// only if all runs that add to it omit the same offsets, so each run stores this map in the link's settings, together with its address.
type skipped map[string]string

// slots limits the number of digests, so that they fit into one setting. Topics that share a slot are refused together.
const slots = 2048

func slotOf(topic string) string {
	sum := sha256.Sum256([]byte(topic))
	return fmt.Sprintf("%03x", binary.BigEndian.Uint16(sum[:])%slots)
}

func skippedOf(holes []format.Hole) skipped {
	s := skipped{}
	for _, h := range holes {
		slot := slotOf(h.Topic)
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d %d %d", s[slot], h.Topic, h.Partition, h.First, h.Next))
		s[slot] = fmt.Sprintf("%x", sum[:5])
	}
	return s
}

// groups returns link.groups. A link has no setting for remarks, so the digests are further patterns after one that matches all.
func (s skipped) groups() string {
	patterns := []string{"(?s).*"}
	for _, slot := range slices.Sorted(maps.Keys(s)) {
		patterns = append(patterns, slot+":"+s[slot])
	}
	return strings.Join(patterns, ",")
}

// skippedIn is the inverse of groups.
func skippedIn(groups string) skipped {
	s := skipped{}
	for _, pattern := range config.ParseList(groups) {
		if slot, digest, is := strings.Cut(pattern, ":"); is {
			s[slot] = digest
		}
	}
	return s
}

// checkSkipped refuses to continue the copies that an earlier run began with other holes. Such a copy may lack records that the plan
// does not list, or have those of a transaction whose marker is now lost, which the producer's next marker would decide.
func (r *Restore) checkSkipped(ctx context.Context, c *cluster) error {
	before, now := skippedIn(r.link.Settings[kafka.LinkGroups]), skippedOf(r.view.Index.Holes)
	var changed, undecided []string
	for _, t := range r.topics {
		switch slot := slotOf(t.original); {
		case t.promoted:
		case before[slot] != "" && !r.o.SkipDamaged:
			r.Plan.refuse("an earlier run had --skip-damaged; give that flag again, or %s", giveUp(r.Plan.Link))
			return nil
		case before[slot] == now[slot]:
		case before[slot] != "":
			changed = append(changed, t.original)
		case r.created(t.Name, c.topics[t.Name]):
			if open, err := r.mayLoseMarker(ctx, t); err != nil {
				return err
			} else if open {
				undecided = append(undecided, t.original)
			}
		}
	}
	r.refuseCopies("the damage of %s has changed since an earlier run skipped it", changed)
	r.refuseCopies("an earlier run may have copied transactions of %s whose markers are lost, and a later marker would decide them",
		undecided)
	return nil
}

// mayLoseMarker reports whether a copy has a hole ahead that may have the marker of a copied transaction. The backup shows such a
// transaction as undecided. If it has lost those records too, only the copy knows of it: its unstable offsets then overlap a hole.
// Records above the high watermark may stay or go, so they count both as copied and as ahead.
func (r *Restore) mayLoseMarker(ctx context.Context, t *topic) (bool, error) {
	holes := map[kafka.TopicPartition][]format.Hole{}
	for _, h := range r.view.Index.Holes {
		if tp := (kafka.TopicPartition{Topic: t.Name, Partition: h.Partition}); h.Topic == t.original {
			holes[tp] = append(holes[tp], h)
		}
	}
	partitions, leaders := slices.Collect(maps.Keys(holes)), offsets.Leaders{Client: r.o.Client, Timeout: leaderTimeout}
	ends, err := leaders.At(ctx, partitions, kafka.TimestampLatest)
	if err != nil {
		return false, err
	}
	leaders.Committed = true
	stable, err := leaders.At(ctx, partitions, kafka.TimestampLatest)
	if err != nil {
		return false, err
	}
	written, err := r.logEnds(ctx, t.Name, partitions)
	if err != nil {
		return false, err
	}
	undecided := slices.Contains(r.reading.undecided, t.original)
	return slices.ContainsFunc(partitions, func(tp kafka.TopicPartition) bool {
		unstable := func(h format.Hole) bool { return max(h.First, stable[tp]) < min(h.Next, max(ends[tp], written[tp])) }
		return holes[tp][len(holes[tp])-1].Next > ends[tp] && (undecided || slices.ContainsFunc(holes[tp], unstable))
	}), nil
}

// debuggingReplica is the replica id for which ListOffsets returns the end of the log instead of the high watermark.
const debuggingReplica = -2

// logEnds returns where the leaders' logs of some partitions of a topic end.
func (r *Restore) logEnds(ctx context.Context, topic string, partitions []kafka.TopicPartition) (offsets.Map, error) {
	request, requested := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: topic}
	for _, tp := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = tp.Partition, kafka.TimestampLatest
		requested.Partitions = append(requested.Partitions, p)
	}
	request.ReplicaID, request.Topics = debuggingReplica, []kmsg.ListOffsetsRequestTopic{requested}
	response, err := request.RequestWith(ctx, r.o.Client)
	if err != nil {
		return nil, err
	}
	ends := offsets.Map{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if err := kafkaerr.Code(p.ErrorCode, nil); err != nil {
				return nil, fmt.Errorf("the end of %s-%d: %w", topic, p.Partition, err)
			}
			ends[kafka.TopicPartition{Topic: topic, Partition: p.Partition}] = p.Offset
		}
	}
	return ends, nil
}

// refuseCopies says how topics are copied again. why has a verb for their names.
func (r *Restore) refuseCopies(why string, topics []string) {
	switch {
	case len(topics) == 0:
	case r.o.Whole():
		r.Plan.refuse(why+"; repeat the command with --exclude %s at its end, and then run "+
			"`millrace backup restore %s --skip-damaged --accept %s %s`",
			kafka.SomeOf(topics), strings.Join(topics, ","), strings.Join(topics, " "), r.point.Kind, format.AtFlag(r.point.Time))
	default:
		r.Plan.refuse(why+"; begin again with --skip-damaged: %s", kafka.SomeOf(topics), giveUp(r.Plan.Link))
	}
}
