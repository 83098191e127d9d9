package tiering

import (
	"time"

	"github.com/millrace-io/millrace/config"
)

// Config is a topic's configuration of tiered storage (KIP-405).
type Config struct {
	// Enabled is remote.storage.enable.
	Enabled bool
	// CopyDisabled is remote.log.copy.disable: what is in object storage stays readable, and nothing is added.
	CopyDisabled bool
	// DeleteOnDisable is remote.log.delete.on.disable.
	DeleteOnDisable bool
	// Period counts how often tiered storage was turned on again. It is no setting, so ParseConfig leaves it 0.
	Period int64
	// RetentionMs and RetentionBytes are those of the whole partition, LocalMs and LocalBytes those of the local log; -1: no limit.
	RetentionMs, RetentionBytes int64
	LocalMs, LocalBytes         int64
	// CopyLagMs and CopyLagBytes are how old a closed segment is, or how much of the local log is newer, before it is copied (KIP-1241).
	// -1 is a condition that does not apply.
	CopyLagMs, CopyLagBytes int64
}

// ParseConfig reads the settings out of a topic's effective values.
func ParseConfig(get func(topicKey string) string) (c Config, err error) {
	number := func(key string, missing int64) int64 {
		text := get(key)
		if text == "" || err != nil {
			return missing
		}
		var n int64
		n, err = config.ParseInt64(text)
		return n
	}
	flag := func(key string) bool {
		text := get(key)
		if text == "" || err != nil {
			return false
		}
		var b bool
		b, err = config.ParseBool(text)
		return b
	}
	c.Enabled = flag("remote.storage.enable")
	c.DeleteOnDisable = flag("remote.log.delete.on.disable")
	if !c.Enabled {
		return Config{DeleteOnDisable: c.DeleteOnDisable}, err
	}
	c.CopyDisabled = flag("remote.log.copy.disable")
	c.RetentionMs, c.RetentionBytes = number("retention.ms", 7*24*time.Hour.Milliseconds()), number("retention.bytes", -1)
	c.LocalMs, c.LocalBytes = number("local.retention.ms", asTotal), number("local.retention.bytes", asTotal)
	if c.LocalMs == asTotal || c.CopyDisabled { // segments that are not copied exist only locally
		c.LocalMs = c.RetentionMs
	}
	if c.LocalBytes == asTotal || c.CopyDisabled {
		c.LocalBytes = c.RetentionBytes
	}
	c.CopyLagMs, c.CopyLagBytes = number("remote.copy.lag.ms", 0), number("remote.copy.lag.bytes", asLocal)
	if c.CopyLagMs == asLocal {
		c.CopyLagMs = c.LocalMs
	}
	if c.CopyLagBytes == asLocal {
		c.CopyLagBytes = c.LocalBytes
	}
	return c, err
}

// OfCopy returns the settings for a copy of another cluster's topic. Its start follows the source's, so only local retention applies.
func (c Config) OfCopy() Config {
	if !c.Enabled {
		return Config{Period: c.Period}
	}
	if c.RetentionMs, c.RetentionBytes = -1, -1; c.CopyDisabled {
		c.LocalMs, c.LocalBytes = -1, -1
	}
	return c
}

const (
	asTotal = -2 // of local.retention.*: as retention.*
	asLocal = -1 // of remote.copy.lag.*: as local.retention.*
)

// copyDue reports whether a closed segment is due for copying, given its newest timestamp and the size of the local log after it. As in
// Kafka, one met condition is enough, and 0 is always met. If neither applies, because the local log keeps everything, the segment is due at
// once.
func (c *Config) copyDue(newest, behind, nowMs int64) bool {
	if c.CopyLagMs == 0 || c.CopyLagBytes == 0 || c.CopyLagMs < 0 && c.CopyLagBytes < 0 {
		return true
	}
	age := nowMs - newest
	return c.CopyLagMs > 0 && (age < 0 || age >= c.CopyLagMs) || c.CopyLagBytes > 0 && behind >= c.CopyLagBytes
}

// TopicKeys are the topic settings of tiered storage.
func TopicKeys() []config.Key {
	return []config.Key{
		{Name: "local.retention.bytes", Type: config.Long, Default: config.Value("-2"), Valid: config.AtLeast(-2), Importance: config.Medium,
			Synonyms: []config.Synonym{{Name: "log.local.retention.bytes"}},
			Doc:      "How many bytes of a partition stay on the broker's own disks when the topic is tiered. Only what was copied to object storage is deleted. -2 means the value of retention.bytes; the value must not exceed that."},
		{Name: "local.retention.ms", Type: config.Long, Default: config.Value("-2"), Valid: config.AtLeast(-2), Importance: config.Medium,
			Synonyms: []config.Synonym{{Name: "log.local.retention.ms"}},
			Doc:      "For how many milliseconds segments stay on the broker's own disks when the topic is tiered. Only what was copied to object storage is deleted. -2 means the value of retention.ms; the value must not exceed that."},
		{Name: "remote.copy.lag.bytes", Type: config.Long, Default: config.Value("-1"), Valid: config.AtLeast(-1), Importance: config.Medium,
			Synonyms: []config.Synonym{{Name: "log.remote.copy.lag.bytes"}},
			Doc: "How many bytes must follow a segment before it is copied to object storage. The first of this and remote.copy.lag.ms that " +
				"is met is enough, and 0 is always met. -1 means local.retention.bytes."},
		{Name: "remote.copy.lag.ms", Type: config.Long, Default: config.Value("0"), Valid: config.AtLeast(-1), Importance: config.Medium,
			Synonyms: []config.Synonym{{Name: "log.remote.copy.lag.ms"}},
			Doc:      "How old in milliseconds the youngest record of a segment must be before the segment is copied to object storage. -1 means local.retention.ms."},
		{Name: "remote.log.copy.disable", Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether copying to object storage is paused for this topic. What is there stays readable, and the local log is kept by " +
				"retention.ms and retention.bytes."},
		{Name: "remote.log.delete.on.disable", Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether turning remote.storage.enable off also deletes what is in object storage. It must be set for that."},
		{Name: "remote.storage.enable", Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether the leaders of this topic copy its closed segments to object storage. The brokers need remote.log.storage.system.enable for it."},
	}
}

// BrokerKeys are the broker settings that act on the copies and on reads of them, and the defaults of the topic settings.
func BrokerKeys() []config.Key {
	return []config.Key{
		{Name: "log.local.retention.bytes", Type: config.Long, Default: config.Value("-2"), Valid: config.AtLeast(-2), Importance: config.Medium, Update: config.ClusterWide,
			Doc: "The default of the topic setting local.retention.bytes."},
		{Name: "log.local.retention.ms", Type: config.Long, Default: config.Value("-2"), Valid: config.AtLeast(-2), Importance: config.Medium, Update: config.ClusterWide,
			Doc: "The default of the topic setting local.retention.ms."},
		{Name: "log.remote.copy.lag.bytes", Type: config.Long, Default: config.Value("-1"), Valid: config.AtLeast(-1), Importance: config.Medium, Update: config.ClusterWide,
			Doc: "The default of the topic setting remote.copy.lag.bytes."},
		{Name: "log.remote.copy.lag.ms", Type: config.Long, Default: config.Value("0"), Valid: config.AtLeast(-1), Importance: config.Medium, Update: config.ClusterWide,
			Doc: "The default of the topic setting remote.copy.lag.ms."},
		{Name: "remote.fetch.max.wait.ms", Type: config.Int, Default: config.Value("500"), Valid: config.AtLeast(1), Importance: config.Medium, Update: config.ClusterWide,
			Doc: "How long a fetch waits for records that come from object storage, whatever the client asks for."},
		{Name: "remote.list.offsets.request.timeout.ms", Type: config.Long, Default: config.Value("30000"), Valid: config.AtLeast(1), Importance: config.Medium, Update: config.ClusterWide,
			Doc: "How long ListOffsets may search for a timestamp in object storage."},
		{Name: "remote.log.manager.copier.thread.pool.size", Type: config.Int, Default: config.Value("10"), Valid: config.AtLeast(1), Importance: config.Medium, Update: config.ClusterWide,
			Doc: "How many partitions a broker copies to object storage, or expires there, at a time. Each upload to S3 holds one part in " +
				"memory, 8 MiB by default, outside memory.budget.bytes."},
		{Name: "remote.log.manager.task.interval.ms", Type: config.Long, Default: config.Value("30000"), Valid: config.AtLeast(1), Importance: config.Low,
			Doc: "How often leaders look for segments to copy to object storage, and for what retention deletes there."},
	}
}

// Settings are a broker's settings of tiered storage.
type Settings struct {
	// Interval is how often leaders look for what to copy and to delete.
	Interval time.Duration
	// Copiers is how many partitions are copied at a time.
	Copiers int
	// FetchWait is how long a fetch waits for records from object storage, OffsetsWait how long a search for a timestamp may take.
	FetchWait, OffsetsWait time.Duration
}

func ParseSettings(v *config.Values) Settings {
	return Settings{
		Interval: v.Millis("remote.log.manager.task.interval.ms"), Copiers: int(v.Int64("remote.log.manager.copier.thread.pool.size")),
		FetchWait: v.Millis("remote.fetch.max.wait.ms"), OffsetsWait: v.Millis("remote.list.offsets.request.timeout.ms"),
	}
}
