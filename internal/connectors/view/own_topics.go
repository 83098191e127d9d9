package view

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// protectionKey is the setting with which a Millrace broker refuses to delete a topic.
const protectionKey = "deletion.protection.enable"

// tableSpec describes the topic of a view with a key.
func (v *View) tableSpec() topics.Spec {
	spec := topics.Spec{Name: v.Name, Partitions: 1, Replicas: topics.Default}
	spec.Set(map[string]string{"cleanup.policy": "compact", "min.compaction.lag.ms": strconv.FormatInt(compactionLag(v.Timeout).Milliseconds(), 10)})
	if v.Stored {
		spec.Set(map[string]string{protectionKey: "true"})
	}
	return spec
}

// appendSpec describes the topic of an appending view, which gets the partitions and the retention of a stream.
func (v *View) appendSpec(ctx context.Context, client *kgo.Client, stream string) (topics.Spec, error) {
	detail, err := scan.Describe(ctx, client, stream)
	if err != nil {
		return topics.Spec{}, err
	}
	spec := topics.Spec{Name: v.Name, Partitions: int32(len(detail.Partitions)), Replicas: topics.Default}
	all, err := settingsOfTopic(ctx, client, stream)
	spec.Set(map[string]string{"cleanup.policy": "delete", "retention.ms": all["retention.ms"], "retention.bytes": all["retention.bytes"],
		protectionKey: "true"})
	return spec, err
}

// stateSpec describes the state topic. Compaction spares the last segment, which each start reads and which keeps erased values, so that is
// small and short-lived. An entry may be larger than its row.
func (v *View) stateSpec() topics.Spec {
	spec := topics.Spec{Name: v.StateTopic(), Partitions: int32(v.shardCount()), Replicas: topics.Default}
	spec.Set(map[string]string{"cleanup.policy": "compact", "min.compaction.lag.ms": "0", "max.compaction.lag.ms": "86400000",
		"segment.bytes": "67108864", "max.message.bytes": "8388608", protectionKey: "true"})
	return spec
}

// rejectsSpec describes the topic for rejects, which takes the largest record of the sources with some more headers.
func (v *View) rejectsSpec(ctx context.Context, client *kgo.Client) topics.Spec {
	var limit int64
	for _, topic := range v.Topics {
		limit = max(limit, int64(limitOf(ctx, client, topic)))
	}
	spec := topics.Spec{Name: v.Rejects, Partitions: 1, Replicas: topics.Default}
	spec.Set(map[string]string{"cleanup.policy": "delete", "max.message.bytes": strconv.FormatInt(min(limit+64<<10, 1<<31-1), 10)})
	return spec
}

// createTopic creates a topic and returns its id, or "" if the topic exists.
func (v *View) createTopic(ctx context.Context, client *kgo.Client, spec topics.Spec) (id string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, v.Timeout)
	defer cancel()
	_, err := scan.Describe(ctx, client, spec.Name)
	if _, missing := errors.AsType[*scan.Missing](err); missing {
		results, errCreate := topics.Create(ctx, client, false, spec)
		if err = topics.One(results, errCreate); err == nil {
			return kadm.TopicID(results[0].ID).String(), nil
		}
	}
	if errors.Is(err, kerr.InvalidConfig) && spec.Configs[protectionKey] != nil { // Apache Kafka lacks that setting
		spec.Configs = maps.Clone(spec.Configs)
		delete(spec.Configs, protectionKey)
		return v.createTopic(ctx, client, spec)
	}
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return "", fmt.Errorf("opening the view's topic %s: %w", spec.Name, err)
	}
	return "", nil
}

// checkTopic checks that the view's topic keeps the last record of each key, or each record if the view appends.
func (v *View) checkTopic(ctx context.Context, client *kgo.Client) error {
	rules, err := query.CleanupOf(ctx, client, v.Name)
	switch {
	case err != nil:
		return err
	case v.Append && rules.Compacts:
		return fmt.Errorf("the topic %s exists, and is compacted, so it would lose appended rows; give the view another name", v.Name)
	case !v.Append && (!rules.Compacts || rules.Deletes):
		return fmt.Errorf("the topic %s exists, and its cleanup.policy is not compact; give the view another name, or change that setting", v.Name)
	}
	return nil
}

// checkStateTopic checks that retention deletes no entry.
func (v *View) checkStateTopic(ctx context.Context, client *kgo.Client) error {
	rules, err := query.CleanupOf(ctx, client, v.StateTopic())
	if err == nil && rules.Expires() {
		return fmt.Errorf("retention would delete the state of the view; run `millrace topic alter %s --config cleanup.policy=compact`", v.StateTopic())
	}
	return err
}

// checkNoState refuses a view that is not stored while the state of a stored one is left, whose rows it might be unable to compute.
func (v *View) checkNoState(ctx context.Context, client *kgo.Client) error {
	_, err := scan.Describe(ctx, client, v.StateTopic())
	if _, missing := errors.AsType[*scan.Missing](err); missing {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("the rows of %s are those of a stored view, whose input may have expired. Keep `stored: true` in the manifest, "+
		"or give up its state with `millrace view delete %[1]s --discard`", v.Name))
}

// claimRejects creates the topic for rejects, or checks that it is the view's. first is the checkpoint of the first shard, or nil.
func (s *shard) claimRejects(ctx context.Context, first *state.Checkpoint) error {
	created, err := s.createTopic(ctx, s.client, s.rejectsSpec(ctx, s.client))
	if created != "" || err != nil {
		s.rejectsID = cmp.Or(created, s.rejectsID)
		return err
	}
	if rules, err := query.CleanupOf(ctx, s.client, s.Rejects); err != nil || rules.Compacts {
		return cmp.Or(err, fmt.Errorf("the topic %s is compacted, so rejects would replace its records; name another topic for them", s.Rejects))
	}
	if s.adopts || first != nil && first.Rejects == s.Rejects {
		return nil
	}
	tail := scan.Tail{Client: s.client, Topic: s.Rejects}
	ranges, err := tail.Ranges(ctx)
	if err != nil || s.rejectsID != "" && state.Related(s.rejectsID, tail.ID.String()) {
		return err
	}
	var headers []kgo.RecordHeader // of the first record, which still shows the owner after its state was discarded
	err = tail.Read(ctx, ranges, func(part scan.Part) error {
		if len(part.Records) == 0 {
			return nil
		}
		headers = part.Records[0].Headers
		return errFound
	})
	if err != nil && err != errFound {
		return err
	}
	if slices.ContainsFunc(headers, func(h kgo.RecordHeader) bool { return h.Key == RejectViewHeader && string(h.Value) == s.Name }) {
		return nil
	}
	return fmt.Errorf("the topic %s exists, and nothing shows that it belongs to this view; name another topic for its rejects, "+
		"or set topic.adopt=true if the topic was created for them", s.Rejects)
}

// ownsTopic reports whether the view may write to a topic without rows.
func (s *shard) ownsTopic(id string) bool {
	return s.adopts || s.topicID != "" && state.Related(s.topicID, id)
}

func (v *View) errNotOwned() error {
	return fmt.Errorf("the topic %s exists, and nothing shows that it belongs to this view; give the view another name, "+
		"or set topic.adopt=true if the topic was created for it or the view's offsets were reset", v.Name)
}

func settingsOfTopic(ctx context.Context, client *kgo.Client, topic string) (map[string]string, error) {
	described, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	one, errMissing := described.On(topic, nil)
	if err := cmp.Or(err, errMissing, one.Err); err != nil {
		return nil, fmt.Errorf("reading the settings of the topic %s: %w", topic, err)
	}
	all := make(map[string]string, len(one.Configs))
	for _, setting := range one.Configs {
		all[setting.Key] = setting.MaybeValue()
	}
	return all, nil
}

// durationOf returns a setting of a topic that has milliseconds. It is negative for no limit.
func durationOf(ctx context.Context, client *kgo.Client, topic, key string) (time.Duration, error) {
	const maxMs = 100 * 365 * 24 * 3600 * 1000
	all, err := settingsOfTopic(ctx, client, topic)
	ms, _ := strconv.ParseInt(all[key], 10, 64)
	return time.Duration(min(ms, maxMs)) * time.Millisecond, err
}
