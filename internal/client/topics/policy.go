package topics

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/configs"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/kafka"
)

// Policy has the settings by which the leaders of a topic refuse to write or to delete records.
type Policy struct{ topic, link, cleanup string }

// PolicyOf reads the policy of a topic. After an error, the policy refuses only what the topic's name forbids.
func PolicyOf(ctx context.Context, from kmsg.Requestor, topic string) (Policy, error) {
	settings, err := configs.Query{Kind: configs.Topic}.Of(ctx, from, topic)
	text := func(key string) string { return *cmp.Or(settings.Value(key), new("")) }
	return Policy{topic, text(kafka.TopicLink), text("cleanup.policy")}, err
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
		return faults.Code(kerr.InvalidRecord.Code, new("a compacted topic takes no record without a key"))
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

func violation(format string, args ...any) error {
	return faults.Code(kerr.PolicyViolation.Code, new(fmt.Sprintf(format, args...)))
}
