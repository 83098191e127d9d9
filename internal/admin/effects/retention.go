package effects

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/kafka"
)

// The settings that decide which records a topic keeps. The brokers' defaults have the same keys after "log.".
const (
	cleanupPolicy  = "cleanup.policy"
	retentionMs    = "retention.ms"
	retentionBytes = "retention.bytes"
	remoteStorage  = "remote.storage.enable"
)

var retentionKeys = []string{cleanupPolicy, retentionMs, retentionBytes, remoteStorage}

// unlimited is a retention that deletes nothing.
const unlimited = math.MaxInt64

// retention is what a topic keeps.
type retention struct {
	ms, bytes         int64
	compacted, tiered bool
}

func retentionOf(settings map[string]string) retention {
	policy := config.ParseList(settings[cleanupPolicy])
	limit := func(key string) int64 {
		n, err := config.ParseInt64(settings[key])
		if err != nil || n < 0 || !slices.Contains(policy, "delete") {
			return unlimited
		}
		return n
	}
	return retention{limit(retentionMs), limit(retentionBytes), slices.Contains(policy, "compact"), config.IsTrue(settings[remoteStorage])}
}

// transition is the retention of a topic before and after an edit.
type transition struct{ before, after retention }

// checkRetention counts the records that the edit deletes, in the edited topic or in all that inherit the edited defaults.
func (e edit) checkRetention(ctx context.Context, p *Preview) error {
	changes := e.retentionChanges()
	if len(changes) == 0 {
		return nil
	}
	p.KeepsLess = true // until the topics are known
	partitions, err := e.partitions(ctx)
	if err != nil {
		return err
	}
	var from kmsg.Requestor = e.client
	if id, err := strconv.Atoi(e.name); err == nil && e.kind == configs.Broker { // a broker describes topics with its own defaults
		from = e.client.Broker(id)
	}
	names := slices.Sorted(maps.Keys(partitions))
	described, err := configs.Query{Kind: configs.Topic, Keys: retentionKeys, Synonyms: true}.Describe(ctx, from, names...)
	if err != nil {
		return err
	}
	defaultMs := sync.OnceValue(func() string { return e.staticRetentionMs(ctx, p) })
	affected := map[deletion][]kafka.TopicPartition{}
	for _, topic := range names {
		err = cmp.Or(err, described[topic].Err)
		for _, d := range e.transitionOf(described[topic].Entries, changes, defaultMs).deletions() {
			affected[d] = append(affected[d], partitions[topic]...)
		}
	}
	p.KeepsLess = err != nil || len(affected) > 0
	for _, d := range slices.SortedFunc(maps.Keys(affected), deletion.compare) {
		err = cmp.Or(err, d.report(ctx, e.client, affected[d], p))
	}
	return err
}

// retentionChanges returns the changes of retentionKeys, by the keys that topics have.
func (e edit) retentionChanges() map[string]configs.Change {
	changes := map[string]configs.Change{}
	for _, c := range e.changes {
		if key, ofBroker := strings.CutPrefix(c.Name, "log."); ofBroker == (e.kind == configs.Broker) && slices.Contains(retentionKeys, key) {
			changes[key] = c
		}
	}
	return changes
}

// partitions returns the partitions that the edit can affect, by topic.
func (e edit) partitions(ctx context.Context) (map[string][]kafka.TopicPartition, error) {
	var only []string
	if e.kind == configs.Topic {
		only = []string{e.name}
	}
	topics, err := kadm.NewClient(e.client).ListTopicsWithInternal(ctx, only...)
	all := map[string][]kafka.TopicPartition{}
	isEdited := func(broker int32) bool { return fmt.Sprint(broker) == e.name }
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if e.level() != kmsg.ConfigSourceDynamicBrokerConfig || slices.ContainsFunc(p.Replicas, isEdited) {
			all[p.Topic] = append(all[p.Topic], kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition})
		}
	})
	return all, cmp.Or(err, topics[e.name].Err)
}

func (e edit) transitionOf(entries configs.Entries, changes map[string]configs.Change, defaultMs func() string) transition {
	before, after := map[string]string{}, map[string]string{}
	for _, entry := range entries {
		value := text(entry.Value)
		before[entry.Name] = value
		switch c, changed := changes[entry.Name]; {
		case !changed || entry.Source < e.level():
		case c.Op == kmsg.IncrementalAlterConfigOpSet:
			value = text(c.Value)
		case c.Op == kmsg.IncrementalAlterConfigOpAppend:
			value += "," + text(c.Value)
		case c.Op == kmsg.IncrementalAlterConfigOpSubtract:
			removed := func(item string) bool { return slices.Contains(config.ParseList(text(c.Value)), item) }
			value = strings.Join(slices.DeleteFunc(config.ParseList(value), removed), ",")
		case entry.Source == e.level():
			value = inherited(entry, defaultMs)
		}
		after[entry.Name] = value
	}
	return transition{retentionOf(before), retentionOf(after)}
}

// inherited returns the value that a setting takes when its present value is deleted.
func inherited(entry configs.Entry, defaultMs func() string) string {
	for _, s := range entry.ConfigSynonyms {
		if s.Source > entry.Source && s.Name == "log."+entry.Name && s.Value != nil {
			return *s.Value
		}
	}
	if entry.Name == retentionMs {
		return defaultMs()
	}
	return ""
}

// staticRetentionMs returns the retention that applies without log.retention.ms. The synonyms of retention.ms do not show it.
func (e edit) staticRetentionMs(ctx context.Context, p *Preview) string {
	settings, _ := e.brokerSettings(ctx) // the warning below covers an error
	if minutes, err := config.ParseInt64(text(settings.Value("log.retention.minutes"))); err == nil {
		return fmt.Sprint(minutes * time.Minute.Milliseconds())
	}
	hours, err := config.ParseInt64(text(settings.Value("log.retention.hours")))
	if err != nil {
		hours = 7 * 24
		p.warnf("the brokers' default retention cannot be read, and is assumed to be 7 days")
	}
	return fmt.Sprint(hours * time.Hour.Milliseconds())
}

// deletions returns the ways in which the new retention deletes records that the old one keeps.
func (t transition) deletions() (all []deletion) {
	if t.after.ms < t.before.ms {
		all = append(all, deletion{retentionMs, t.after.ms})
	}
	if t.after.bytes < t.before.bytes {
		all = append(all, deletion{retentionBytes, t.after.bytes})
	}
	if t.after.compacted && !t.before.compacted {
		all = append(all, deletion{key: cleanupPolicy})
	}
	if t.before.tiered && !t.after.tiered {
		all = append(all, deletion{key: remoteStorage})
	}
	return all
}
