package sharepartition

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Settings are those of one group.
type Settings struct {
	// LockDuration is how long an acquisition lock lasts.
	LockDuration time.Duration
	// DeliveryLimit is how often a record is delivered before it is archived.
	DeliveryLimit int16
	// Extended is set if the user has set no delivery limit. A record that reaches DeliveryLimit is then retried at intervals of
	// ExtendedDelay (extended.go).
	Extended      bool
	ExtendedDelay time.Duration
	// RecordLocks is the maximum number of records between the start offset and the last acquired record. With a delay, finished
	// records do not count.
	RecordLocks int
	// Backoff is how long a record waits after its first failed delivery, 0 for not at all. Each failure doubles that, up to BackoffMax.
	Backoff, BackoffMax time.Duration
	// Renew allows members to renew acquisition locks.
	Renew bool
	// ReadCommitted hides records of open and of aborted transactions.
	ReadCommitted bool
	// Reset is share.auto.offset.reset: where the group starts in a partition without a stored state.
	Reset string
	// DeadLetterQueue writes archived records to a topic (KIP-1191), with CopyRecords including key and value.
	DeadLetterQueue, CopyRecords bool
	// InternalLetters stores the dead letters of a group without a DeadLetterQueue in the cluster's internal topic.
	InternalLetters bool
}

// writesLetters reports whether a record gets a dead letter before it is archived.
func (o *Settings) writesLetters() bool { return o.DeadLetterQueue || o.InternalLetters }

// isolateFrom is the number of failed deliveries from which on a record is delivered with fewer others.
func (o *Settings) isolateFrom() int16 { return max(2, (o.DeliveryLimit+1)/2) }

// reset is a parsed value of share.auto.offset.reset.
type reset struct {
	earliest bool
	// back is how far before the current time the group starts, if it is above 0.
	back time.Duration
}

// parseReset parses a value that was validated when it was set. An invalid one is the default, latest.
func parseReset(value string) reset {
	text, byDuration := strings.CutPrefix(value, "by_duration:")
	back, ok := amount.ParseISODuration(text)
	if !byDuration || !ok {
		return reset{earliest: value == "earliest"}
	}
	return reset{earliest: back == amount.MaxISODuration, back: back}
}

// span is a setting of the brokers, and the bounds of a group's own value.
type span struct{ value, low, high int64 }

// of returns the value for a group.
func (s span) of(own string) int64 {
	if own == "" {
		return s.value
	}
	n, err := config.ParseInt64(own)
	if err != nil { // values are validated when they are set; another release wrote this one
		return s.value
	}
	return min(max(n, s.low), s.high)
}

// DeliveryLimitKey is the broker's setting of the delivery limit.
const DeliveryLimitKey = "group.share.delivery.count.limit"

// Config is the broker's configuration of share groups.
type Config struct {
	deliveries, locks, lockMs span
	// Sessions is the maximum number of share sessions.
	Sessions int
	// HasDeliveryLimit says that the user has set DeliveryLimitKey. The effective values of ParseConfig do not show that.
	HasDeliveryLimit bool
}

// Settings returns the settings of a group, given its own configuration.
func (c *Config) Settings(own map[string]string) Settings {
	backoff, backoffMax := metadata.ShareBackoffMs(own)
	return Settings{
		Extended:        !c.HasDeliveryLimit && own["share.delivery.count.limit"] == "",
		ExtendedDelay:   extendedDelay,
		LockDuration:    time.Duration(c.lockMs.of(own["share.record.lock.duration.ms"])) * time.Millisecond,
		DeliveryLimit:   int16(c.deliveries.of(own["share.delivery.count.limit"])),
		RecordLocks:     int(c.locks.of(own["share.partition.max.record.locks"])),
		Backoff:         amount.Millis(backoff),
		BackoffMax:      amount.Millis(backoffMax),
		Renew:           config.IsTrue(cmp.Or(own["share.renew.acknowledge.enable"], "true")),
		ReadCommitted:   strings.TrimSpace(own["share.isolation.level"]) != "read_uncommitted",
		Reset:           own[metadata.ShareReset],
		DeadLetterQueue: own["errors.deadletterqueue.topic.name"] != "",
		CopyRecords:     config.IsTrue(own["errors.deadletterqueue.copy.record.enable"]),
	}
}

// ParseConfig reads the settings from the broker's effective values, which get returns by key. A missing value is the default.
func ParseConfig(get func(key string) string) (Config, error) {
	v := config.NewTable(BrokerKeys()...).Values(get)
	var wrong []error
	bounded := func(name string) span {
		s := span{v.Int64("group.share." + name), v.Int64("group.share.min." + name), v.Int64("group.share.max." + name)}
		if s.value < s.low || s.value > s.high {
			wrong = append(wrong, fmt.Errorf("group.share.%s is %d; it must be between %d (group.share.min.%s) and %d (group.share.max.%s)", name, s.value, s.low, name, s.high, name))
		}
		return s
	}
	c := Config{deliveries: bounded("delivery.count.limit"), locks: bounded("partition.max.record.locks"), lockMs: bounded("record.lock.duration.ms"), Sessions: int(v.Int64("group.share.max.share.sessions"))}
	return c, errors.Join(append(wrong, v.Err())...)
}

// BrokerKeys returns the broker settings that this package uses.
func BrokerKeys() []config.Key {
	key := func(name, value string, valid config.Validator, doc string) config.Key {
		return config.Key{Name: "group.share." + name, Type: config.Int, Default: config.Value(value), Valid: valid, Importance: config.Medium, Doc: doc}
	}
	bounds := func(name, low string, lows config.Validator, high string, highs config.Validator) []config.Key {
		const doc = " value of the group setting share."
		return []config.Key{key("min."+name, low, lows, "The minimum"+doc+name+"."), key("max."+name, high, highs, "The maximum"+doc+name+".")}
	}
	keys := []config.Key{
		key("delivery.count.limit", "5", config.Between(2, 10), "The maximum number of deliveries of a record to a share group. "+
			"Unless it is set here or for the group, a record that reaches it is retried for up to an hour."),
		key("partition.max.record.locks", "2000", config.Between(100, 10000), "The maximum number of records of a partition that a share group may have acquired."),
		key("record.lock.duration.ms", "30000", config.Between(1000, 3600000), "How long in milliseconds an acquisition lock lasts. When it expires the record is delivered again."),
		key("max.share.sessions", "2000", config.AtLeast(1), "The maximum number of share sessions on a broker: one for each member that fetches from it."),
	}
	keys = append(keys, bounds("delivery.count.limit", "2", config.Between(2, 5), "10", config.Between(5, 25))...)
	keys = append(keys, bounds("partition.max.record.locks", "100", config.Between(100, 2000), "4000", config.Between(2000, 10000))...)
	return append(keys, bounds("record.lock.duration.ms", "15000", config.Between(1000, 30000), "60000", config.Between(30000, 3600000))...)
}
