package topics

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Policy has the settings that decide which records a topic takes, and what may be deleted.
type Policy struct {
	// CompactionLagMs is min.compaction.lag.ms.
	CompactionLagMs int64

	topic, link, cleanup string
	protected            bool
	// keptMs is retention.ms, and rollMs is segment.ms.
	keptMs, rollMs int64
	// retentionMs is positive if records expire by the timestamps that producers give them.
	retentionMs int64
}

// PolicyOf reads the policy of a topic. After an error, the policy refuses only what the topic's name forbids.
func PolicyOf(ctx context.Context, from kmsg.Requestor, topic string) (Policy, error) {
	settings, err := configs.Query{Kind: configs.Topic}.Of(ctx, from, topic)
	text := func(key string) string { return *cmp.Or(settings.Value(key), new("")) }
	p := Policy{topic: topic, link: text(kafka.TopicLink), cleanup: text("cleanup.policy")}
	p.protected = config.IsTrue(text(topicpolicy.DeletionProtection))
	p.CompactionLagMs, _ = config.ParseInt64(text("min.compaction.lag.ms"))
	p.keptMs, _ = config.ParseInt64(text("retention.ms"))
	p.rollMs, _ = config.ParseInt64(text("segment.ms"))
	if strings.Contains(p.cleanup, "delete") && text("message.timestamp.type") != "LogAppendTime" {
		p.retentionMs = p.keptMs
	}
	return p, err
}

// Expired reports whether a new record with this timestamp is already older than retention.ms.
func (p Policy) Expired(timestamp time.Time) bool {
	return p.retentionMs > 0 && timestamp.UnixMilli() > 0 && time.Since(timestamp).Milliseconds() > p.retentionMs
}

// ExpiryWarning returns the warning about a number of records for which Expired is true.
func (p Policy) ExpiryWarning(records int64) string {
	return fmt.Sprintf("Retention may delete %s within minutes: the timestamps are older than retention.ms of %s.",
		amount.Of(records, "record"), p.topic)
}

// CheckDelete returns an error if the topic has deletion protection.
func (p Policy) CheckDelete() error {
	if p.protected {
		return violation("%s", topicpolicy.ProtectedText(p.topic))
	}
	return nil
}

// Compacted reports whether cleanup.policy has compact.
func (p Policy) Compacted() bool { return strings.Contains(p.cleanup, "compact") }

// CheckWrite returns an error if the topic takes no records from clients.
func (p Policy) CheckWrite() error {
	switch {
	case kafka.IsInternalTopic(p.topic):
		return fmt.Errorf("only the brokers write to %s: %w", p.topic, kerr.InvalidTopicException)
	case p.link != "":
		return violation("%s is a copy of the link %s, and read-only until it is promoted", p.topic, p.link)
	}
	return nil
}

// CheckKey returns an error if the topic takes no record with this key.
func (p Policy) CheckKey(key []byte) error {
	if key == nil && p.Compacted() {
		return kafkaerr.Code(kerr.InvalidRecord.Code, new("a compacted topic takes no record without a key"))
	}
	return nil
}

// CheckTrim returns an error if records cannot be deleted by offset. It does not advise compact,delete: retention would then delete
// the last values of keys.
func (p Policy) CheckTrim() error {
	switch {
	case p.link != "":
		return violation("%s is a copy of the link %s, and keeps the records that its source has", p.topic, p.link)
	case p.Compacted() && !strings.Contains(p.cleanup, "delete"):
		return violation("%s is compacted, so its records cannot be deleted by offset; a tombstone deletes those of one key", p.topic)
	}
	return nil
}

// TrimmedFiles says how long files keep the records that a trim has deleted, and how they go without the loss of another record. emptied
// says that the trimmed partitions have no record left.
func (p Policy) TrimmedFiles(emptied bool) string {
	if emptied {
		return "Their bytes stay in files until the brokers' next retention check, and those of a partition's newest segment until it is closed.\n" +
			"The first record after segment.ms closes it, so lower that setting for a while to remove them sooner."
	}
	const dayMs = 24 * 60 * 60 * 1000
	when := "which no retention time limits"
	if p.cleanup == "" {
		when = "as its retention decides"
	} else if strings.Contains(p.cleanup, "delete") && 0 <= p.keptMs && max(p.keptMs, p.rollMs) < 100*365*dayMs {
		when = fmt.Sprintf("within about %s (retention.ms and segment.ms)", amount.Of((p.keptMs+p.rollMs+dayMs-1)/dayMs, "day"))
	}
	how := fmt.Sprintf("copy the other records with `millrace resend %s NEW --keep-time`, move the clients there, and delete the topic", p.topic)
	if p.Compacted() {
		how = "run `millrace topic erase` for their keys, or " + how
	}
	return fmt.Sprintf("Those that share a segment with a remaining record stay in its file, also in tiered storage, until it is deleted, %s.\n"+
		"To remove them sooner, %s.", when, how)
}

func violation(format string, args ...any) error {
	return kafkaerr.Code(kerr.PolicyViolation.Code, new(fmt.Sprintf(format, args...)))
}
