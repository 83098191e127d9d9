package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/serve"
	"github.com/millrace-io/millrace/internal/system/amount"
)

const (
	keyCleanup    = "cleanup.policy"
	keyRetention  = "retention.ms"
	keySize       = "retention.bytes"
	keyTombstones = "delete.retention.ms"
	keyMinLag     = "min.compaction.lag.ms"
	keyMaxLag     = "max.compaction.lag.ms"
	keyMinInSync  = "min.insync.replicas"

	// resourcesAtOnce bounds a request that changes topics, users or ACLs.
	resourcesAtOnce = 200
)

// portable returns the settings without those that are the state of the old cluster.
func portable(settings map[string]string) map[string]string {
	kept := map[string]string{}
	for key, value := range settings {
		if copyrules.Portable(key) {
			kept[key] = value
		}
	}
	return kept
}

// renameOldKeys replaces the settings of an old source by those that have their effect here.
func (t *topic) renameOldKeys() {
	for _, key := range copyrules.TimestampSuccessors(t.Value) {
		t.Configs[key] = t.Value(copyrules.OldTimestampKey)
	}
	delete(t.Configs, copyrules.OldTimestampKey)
}

// has reports whether cleanup.policy has a policy. An empty list keeps all records.
func (t *topic) has(policy string) bool {
	_, own := t.Configs[keyCleanup]
	if _, inherited := t.Inherited[keyCleanup]; !own && !inherited {
		return policy == "delete"
	}
	return strings.Contains(t.Value(keyCleanup), policy)
}

// limit returns a setting, and whether it limits anything.
func (t *topic) limit(key string) (_ int64, limited bool) {
	n, err := config.ParseInt64(t.Value(key))
	return n, err == nil && 0 <= n && n < math.MaxInt64
}

// retention returns retention.ms if the topic deletes records by their age.
func (t *topic) retention() (ms int64, limited bool) {
	ms, limited = t.limit(keyRetention)
	return ms, limited && t.has("delete")
}

// served returns the topic as the link sees it. Its records do not expire, since the restore may be killed right after the promotion.
// Nor do its tombstones, because a link stops when it has lagged for longer than delete.retention.ms.
func (t *topic) served() serve.Topic {
	shown := t.Topic
	shown.Configs = maps.Clone(t.Configs)
	if _, limited := t.retention(); limited {
		shown.Configs[keyRetention] = cmp.Or(t.fixedRetention, "-1")
	}
	if ms, _ := config.ParseInt64(t.Value(keyTombstones)); t.has("compact") && ms < tombstonesKept.Milliseconds() {
		shown.Configs[keyTombstones] = strconv.FormatInt(tombstonesKept.Milliseconds(), 10)
	}
	return shown
}

// tombstonesKept outlasts any restore. It is finite, because the cleaner writes the end of that time into the batches that it cleans.
const tombstonesKept = 30 * 24 * time.Hour

// final returns the changes after the promotion. They undo served, and add the settings that a link does not copy.
func (t *topic) final(growth time.Duration) []configs.Change {
	set, unset := maps.Clone(t.Configs), []string(nil)
	if ms, limited := t.retention(); limited {
		set[keyRetention] = cmp.Or(t.fixedRetention, grown(ms, growth.Milliseconds()))
	}
	if was := t.Value(keyTombstones); t.has("compact") && was != "" {
		set[keyTombstones] = was
	} else if t.has("compact") {
		unset = append(unset, keyTombstones)
	}
	return configs.Changes(set, unset)
}

// growth is the age of the point, rounded up. With it, each record has as long to live as it had then.
func (r *Restore) growth() time.Duration {
	if r.o.OriginalRetention {
		return 0
	}
	return max(time.Since(r.copiedAt()), 0).Truncate(time.Minute) + time.Minute
}

// copiedAt returns when the source had the restored records. A partial point may be written days later: while the source is down,
// or when a stopped backup starts again and finds a topic deleted. Any point has a later time after the clock was set back.
func (r *Restore) copiedAt() time.Time {
	at := r.point.Time
	for _, t := range r.topics {
		for _, p := range t.Partitions {
			if p.Start < p.End && len(p.Copies) > 0 && p.Copies[0].Complete.Before(at) {
				at = p.Copies[0].Complete
			}
		}
	}
	return at
}

func (r *Restore) noteRetention() {
	n := len(r.names(func(t *topic) bool {
		_, limited := t.retention()
		return limited
	}))
	switch count := amount.Of(int64(n), "topic"); {
	case n == 0:
	case r.o.OriginalRetention:
		r.Plan.note("restored records that are older than retention.ms are deleted at once, in %s", count)
	default:
		r.Plan.note("retention.ms grows by the age of the point, now %s, in %s; it was %s",
			strings.TrimSuffix(r.growth().String(), "0s"), count, r.formerRetention())
	}
}

// raiseRetentionBytes raises retention.bytes of compacted topics. A backup also has the records that compaction had removed. With them a log may
// exceed the limit and lose its first segments, which have the keys that seldom change.
func (r *Restore) raiseRetentionBytes(context.Context) error {
	var raised []string
	for _, t := range r.topics {
		limit, limited := t.limit(keySize)
		if !limited || t.bytes == 0 || !t.has("compact") || !t.has("delete") {
			continue
		}
		var largest int64
		for _, p := range t.Partitions {
			largest = max(largest, r.view.Index.Bytes(p.Copy))
		}
		t.Configs[keySize] = grown(limit, largest)
		raised = append(raised, t.Name)
	}
	if len(raised) > 0 {
		r.Plan.note("retention.bytes grows by the restored size in %s; set it back after compaction", kafka.SomeOf(raised))
	}
	return nil
}

// delayCompaction raises min.compaction.lag.ms by the age of the point. Otherwise the cleaner would at once remove the records that it
// had to keep then, such as the history of a versioned store. A link's copy is compacted too, so it gets the higher value from the start.
func (r *Restore) delayCompaction(context.Context) error {
	var raised []string
	growth := r.growth().Milliseconds()
	for _, t := range r.topics {
		lag, limited := t.limit(keyMinLag)
		by := growth
		if limit, bounded := t.limit(keyMaxLag); bounded {
			by = min(by, limit-lag)
		}
		if limited && lag > 0 && by > 0 && t.has("compact") {
			t.Configs[keyMinLag], raised = grown(lag, by), append(raised, t.Name)
		}
	}
	if len(raised) > 0 {
		r.Plan.note("%s grows by the age of the point in %s; set it back later", keyMinLag, kafka.SomeOf(raised))
	}
	return nil
}

// grown returns a higher limit, without an overflow.
func grown(limit, by int64) string { return strconv.FormatInt(limit+min(by, math.MaxInt64-limit), 10) }

// sift returns the settings that the cluster refuses, with its reasons. try validates some settings together.
func sift(settings map[string]string, try func(map[string]string) error) (refused map[string]error, _ error) {
	invalid := func(err error) bool { return errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest) }
	if err := try(settings); !invalid(err) {
		return nil, err
	}
	accepted, refused := map[string]string{}, map[string]error{}
	keys := slices.Sorted(maps.Keys(settings))
	for _, key := range slices.Concat(keys, keys) { // twice, since a key may need one that follows it
		if _, has := accepted[key]; has {
			continue
		}
		accepted[key] = settings[key]
		if refused[key] = try(accepted); invalid(refused[key]) {
			delete(accepted, key)
		} else if refused[key] != nil {
			return nil, refused[key]
		} else {
			delete(refused, key)
		}
	}
	return refused, nil
}

// checkMinInSync returns an error if topics with these settings would take no write with acks=all.
func checkMinInSync(settings map[string]string, replicas int) error {
	if minISR, _ := strconv.Atoi(settings[keyMinInSync]); minISR > replicas {
		return kafkaerr.Code(kerr.InvalidConfig.Code, new(fmt.Sprintf("%d is more than the number of replicas", minISR)))
	}
	return nil
}

// checkTopicSettings drops the settings that this cluster refuses, and names them. It asks once for each distinct set.
func (r *Restore) checkTopicSettings(ctx context.Context, c *cluster) (err error) {
	results, dropped := map[string]map[string]error{}, map[string][]string{}
	for _, t := range r.topics {
		for key, value := range t.Configs {
			if nearest := copyrules.NearestValue(key, value); nearest != value {
				t.Configs[key] = nearest
				text := fmt.Sprintf("%s is raised to the minimum of %s", key, nearest)
				dropped[text] = append(dropped[text], t.Name)
			}
		}
		kind := fmt.Sprintf("%#v", t.TopicSettings)
		refused, known := results[kind]
		if !known {
			if refused, err = sift(t.Configs, func(some map[string]string) error { return r.tryTopic(ctx, c, t, some) }); err != nil {
				return fmt.Errorf("the cluster would not create %s: %w", t.Name, err)
			}
			results[kind] = refused
		}
		for key, why := range refused {
			if slices.Contains(vital, key) {
				return fmt.Errorf("the cluster would not create %s: %w", t.Name, why)
			}
			delete(t.Configs, key)
			text := fmt.Sprintf("%s is not restored (%v)", key, why)
			dropped[text] = append(dropped[text], t.Name)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(dropped)) {
		r.Plan.note("%s: %s", kafka.SomeOf(dropped[text]), text)
	}
	return nil
}

// vital are the settings without which a topic would lose records.
var vital = []string{keyCleanup, keyRetention, keySize}

// tryTopic validates the creation of a topic with some settings of t. It takes another name, since an earlier run may have created t.
func (r *Restore) tryTopic(ctx context.Context, c *cluster, t *topic, some map[string]string) error {
	spec := topics.Spec{Name: r.Plan.Link, Partitions: 1, Replicas: topics.Default}
	spec.Set(some)
	for _, key := range vital {
		if value := t.Value(key); value != "" {
			spec.Configs[key] = &value
		}
	}
	results, err := topics.Create(ctx, r.o.Client, true, spec)
	switch err := topics.One(results, err); {
	case errors.Is(err, kerr.PolicyViolation): // the settings are valid, and policies do not apply to the copies of a link
		if err := r.readDefaultFactor(ctx, c); err != nil {
			return err
		}
	case err != nil:
		return err
	default:
		c.factor = int(results[0].Replicas)
	}
	return checkMinInSync(some, c.replicas(t))
}

// configureTopics keeps what was set since an earlier run promoted a topic: a shorter retention would delete records.
func (r *Restore) configureTopics(ctx context.Context) error {
	present, err := configs.Query{Kind: configs.Topic}.Describe(ctx, r.o.Client, r.names(func(t *topic) bool { return t.promoted })...)
	if err != nil {
		return err
	}
	changes, growth := map[string][]configs.Change{}, r.growth()
	for _, t := range r.topics {
		if err := present[t.Name].Err; err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
		served, changed := t.served(), map[string]bool{}
		for _, e := range present[t.Name].Entries {
			changed[e.Name] = e.Source == kmsg.ConfigSourceDynamicTopicConfig && e.Value != nil && *e.Value != served.Value(e.Name)
		}
		changes[t.Name] = slices.DeleteFunc(t.final(growth), func(c configs.Change) bool { return changed[c.Name] })
	}
	return r.alter(ctx, configs.Topic, changes)
}

func (r *Restore) alter(ctx context.Context, kind kmsg.ConfigResourceType, changes map[string][]configs.Change) error {
	maps.DeleteFunc(changes, func(_ string, of []configs.Change) bool { return len(of) == 0 })
	for names := range slices.Chunk(slices.Sorted(maps.Keys(changes)), resourcesAtOnce) {
		some := map[string][]configs.Change{}
		for _, name := range names {
			some[name] = changes[name]
		}
		refused, err := configs.Editor{To: r.o.Client, Kind: kind}.AlterEach(ctx, some)
		if err != nil {
			return err
		}
		for _, name := range names {
			if kind == configs.Topic && errors.Is(refused[name], kerr.PolicyViolation) {
				refused[name] = r.alterWithinPolicies(ctx, name, changes[name])
			}
			if refused[name] != nil {
				return fmt.Errorf("%s: %w", cmp.Or(name, "the cluster"), refused[name])
			}
		}
	}
	return nil
}

// accepted returns the settings of a group or of the cluster that the target takes, and names the others in the plan.
func (r *Restore) accepted(ctx context.Context, kind kmsg.ConfigResourceType, name string, settings map[string]string) (
	map[string]string, error) {
	editor, kept := configs.Editor{To: r.o.Client, Kind: kind, CheckOnly: true}, portable(settings)
	refused, err := sift(kept, func(some map[string]string) error {
		return cmp.Or(checkMinInSync(some, r.Plan.Brokers), editor.Alter(ctx, name, configs.Changes(some, nil)...))
	})
	for _, key := range slices.Sorted(maps.Keys(refused)) {
		r.Plan.note("%s: %s is not restored (%v)", cmp.Or(name, "the cluster"), key, refused[key])
		delete(kept, key)
	}
	return kept, err
}

// checkDefaults refuses to change the defaults under other topics: a shorter retention would delete their records.
func (r *Restore) checkDefaults(ctx context.Context, c *cluster) error {
	if !r.o.has(Defaults) || len(r.settings.Cluster) == 0 {
		return nil
	}
	current, err := configs.Query{Kind: configs.Broker}.Of(ctx, r.o.Client, "")
	if err != nil {
		return err
	}
	if r.defaults, err = r.accepted(ctx, configs.Broker, "", r.settings.Cluster); err != nil {
		return err
	}
	maps.DeleteFunc(r.defaults, func(key, value string) bool { return current.Value(key) != nil && *current.Value(key) == value })
	r.keepMinInSync(c, current.Value(keyMinInSync))
	others := r.ownTopics(c)
	if keys := kafka.SomeOf(slices.Sorted(maps.Keys(r.defaults))); keys != "" && len(others) > 0 {
		r.Plan.refuse("the backup's defaults (%s) would also apply to %s; --without defaults keeps this cluster's",
			keys, kafka.SomeOf(others))
	} else if keys != "" {
		r.Plan.note("the cluster gets the backup's defaults: %s", describeDefaults(r.defaults, current))
	}
	return nil
}

// keepMinInSync leaves this cluster its higher min.insync.replicas, unless a restored topic has too few replicas for it. A backup has
// that default even if no user has set it, because controllers store it.
func (r *Restore) keepMinInSync(c *cluster, current *string) {
	restored, err := strconv.Atoi(r.defaults[keyMinInSync])
	if err != nil || current == nil {
		return
	}
	here, _ := strconv.Atoi(*current)
	if here <= restored {
		return
	}
	if few := r.names(func(t *topic) bool { return t.Configs[keyMinInSync] == "" && c.replicas(t) < here }); len(few) > 0 {
		r.Plan.note("%s would have fewer than %d replicas, so %s falls to %d for the whole cluster, and acks=all waits for fewer copies",
			kafka.SomeOf(few), here, keyMinInSync, restored)
		return
	}
	delete(r.defaults, keyMinInSync)
	r.Plan.note("the cluster keeps %s=%d; the backup's default is %d", keyMinInSync, here, restored)
}

// describeDefaults lists all new values, with those that they replace.
func describeDefaults(defaults map[string]string, current configs.Entries) string {
	var texts []string
	for _, key := range slices.Sorted(maps.Keys(defaults)) {
		text := key + "=" + defaults[key]
		if now := current.Value(key); now != nil {
			text += " (now " + *now + ")"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}

func (r *Restore) setDefaults(ctx context.Context) error {
	changes := slices.DeleteFunc(configs.Changes(r.defaults, nil), isPolicy)
	return r.alter(ctx, configs.Broker, map[string][]configs.Change{"": changes})
}

func (r *Restore) checkGroupSettings(ctx context.Context, _ *cluster) (err error) {
	if !r.o.has(Groups) || !r.o.Whole() {
		return nil
	}
	r.groups = map[string]map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(r.settings.Groups)) {
		settings := maps.Clone(r.settings.Groups[name])
		if err := r.keepGroupSettings(ctx, name, settings); err != nil {
			return err
		}
		if r.groups[name], err = r.accepted(ctx, configs.Group, name, settings); err != nil {
			return err
		}
	}
	return nil
}

func (r *Restore) configureGroups(ctx context.Context) error {
	changes := map[string][]configs.Change{}
	for name, settings := range r.groups {
		changes[name] = configs.Changes(settings, nil)
	}
	return r.alter(ctx, configs.Group, changes)
}
