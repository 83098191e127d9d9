package share

import (
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// Config is the broker's configuration of the share coordinator.
type Config struct {
	// UpdatesPerSnapshot is the number of update records of a share partition between two snapshots of its state.
	UpdatesPerSnapshot int
	// PruneInterval is how often old records are deleted, ColdInterval how old a snapshot may become before another one takes its place.
	PruneInterval, ColdInterval time.Duration
	Codec                       record.Codec
	// AppendLinger is how long a batch waits for more records. If it is negative, a batch waits only while other requests are queued.
	AppendLinger time.Duration
	// KeptBytes is how large the buffers may be that a partition keeps for its next batch.
	KeptBytes       int
	LoadBufferBytes int
	// WriteTimeout is how long an answer waits for its record to be committed.
	WriteTimeout time.Duration
}

// ParseConfig reads the settings from the broker's effective values, which get returns by key. A missing value is the default.
func ParseConfig(get func(key string) string) (Config, error) {
	v := config.NewTable(BrokerKeys()...).Values(get)
	number := func(name string) int { return int(v.Int64(prefix + name)) }
	millis := func(name string) time.Duration { return v.Millis(prefix + name) }
	c := Config{
		UpdatesPerSnapshot: number("snapshot.update.records.per.snapshot"),
		PruneInterval:      millis("state.topic.prune.interval.ms"), ColdInterval: millis("cold.partition.snapshot.interval.ms"),
		Codec: record.Codec(number("state.topic.compression.codec")), AppendLinger: millis("append.linger.ms"),
		KeptBytes: number("cached.buffer.max.bytes"), LoadBufferBytes: number("load.buffer.size"), WriteTimeout: millis("write.timeout.ms"),
	}
	return c, v.Err()
}

const (
	prefix       = "share.coordinator."
	keptBytesKey = prefix + "cached.buffer.max.bytes"
)

// BrokerKeys returns the broker settings that act in this package, and those that __share_group_state is created with.
func BrokerKeys() []config.Key {
	key := func(name string, typ config.Type, value string, valid config.Validator, importance config.Importance, doc string) config.Key {
		return config.Key{Name: prefix + name, Type: typ, Default: config.Value(value), Valid: valid, Importance: importance, Doc: doc}
	}
	internal := func(k config.Key) config.Key {
		k.Internal = true
		return k
	}
	kept := key("cached.buffer.max.bytes", config.Int, "1048588", config.AtLeast(524288), config.Medium,
		"The maximum size of the batch buffers that a partition of __share_group_state keeps for reuse.")
	kept.Update = config.ClusterWide
	return []config.Key{
		kept,
		key("append.linger.ms", config.Int, "-1", config.AtLeast(-1), config.Medium,
			"How long the coordinator collects the states of share groups before it appends them; -1 batches only the requests that are already queued."),
		key("load.buffer.size", config.Int, "5242880", config.AtLeast(1), config.High,
			"How many bytes are read at a time when a partition of __share_group_state is loaded."),
		key("snapshot.update.records.per.snapshot", config.Int, "500", config.Between(0, 500), config.Medium,
			"The number of update records of a share partition between two snapshots of its state."),
		key("write.timeout.ms", config.Int, "5000", config.AtLeast(1), config.High,
			"How long a change of the state of a share group waits to be committed before it is refused."),
		key("state.topic.num.partitions", config.Int, "50", config.AtLeast(1), config.High,
			"How many partitions __share_group_state is created with. It must not change afterwards."),
		key("state.topic.replication.factor", config.Short, "3", config.AtLeast(1), config.High,
			"How many replicas __share_group_state is created with. With fewer brokers it gets as many as there are, and the log says so."),
		key("state.topic.min.isr", config.Short, "2", config.AtLeast(1), config.High,
			"min.insync.replicas that __share_group_state is created with."),
		key("state.topic.segment.bytes", config.Int, "104857600", config.AtLeast(1), config.High,
			"The segment size that __share_group_state is created with: small, so that it loads fast."),
		key("state.topic.compression.codec", config.Int, "0", config.Between(0, 4), config.High,
			"The codec of the coordinator's batches: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd."),
		internal(key("state.topic.prune.interval.ms", config.Int, "300000", config.AtLeast(1), config.Low,
			"How often records of __share_group_state are deleted that later ones have made superfluous.")),
		internal(key("cold.partition.snapshot.interval.ms", config.Int, "300000", config.AtLeast(1), config.Low,
			"How old the last snapshot of a share partition may become before another one is stored, so that old records can be deleted.")),
	}
}
