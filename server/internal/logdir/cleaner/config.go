package cleaner

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/config"
)

// Config is the broker's configuration of compaction. It may change while the node runs.
type Config struct {
	Enabled bool
	Threads int // logs that are compacted at a time
	// DedupeBytes is the memory for keys, and BufferBytes that for reading and writing, of all threads together.
	DedupeBytes, BufferBytes int64
	LoadFactor               float64 // how much of the memory for keys is used
	BytesPerSecond           float64 // read and written, by all threads together
	Backoff                  time.Duration
	// MaxExtraTombstoneRetention bounds how long tombstones and transaction markers are kept for a replica that is out of sync. It is not
	// configurable.
	MaxExtraTombstoneRetention time.Duration
}

// maxExtraTombstoneRetention lets a broker be down for a week without having to re-replicate its compacted logs. In return, the keys of
// deleted records stay in the other replicas for up to that long.
const maxExtraTombstoneRetention = 7 * 24 * time.Hour

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	c, err := ParseConfig(func(string) string { return "" })
	if err != nil {
		panic(err)
	}
	return c
}

// ParseConfig reads the broker's effective values, which get returns by key. "" selects the default.
func ParseConfig(get func(brokerKey string) string) (Config, error) {
	keys := config.NewTable(BrokerKeys()...)
	v := keys.Values(get)
	lookup := func(name string) (*config.Key, string) {
		k, _ := keys.Lookup(name)
		return k, cmp.Or(get(name), *k.Default)
	}
	c := Config{
		Threads: int(v.Int64("log.cleaner.threads")), Backoff: v.Millis("log.cleaner.backoff.ms"),
		MaxExtraTombstoneRetention: maxExtraTombstoneRetention,
		DedupeBytes:                v.Int64("log.cleaner.dedupe.buffer.size"), BufferBytes: v.Int64("log.cleaner.io.buffer.size"),
	}
	var wrong []error
	for k := range keys.All() {
		if err := (*config.Key).Check(lookup(k.Name)); err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", k.Name, err))
		}
	}
	// Check has reported what cannot be parsed.
	c.Enabled, _ = (*config.Key).Bool(lookup("log.cleaner.enable"))
	c.LoadFactor, _ = (*config.Key).Float64(lookup("log.cleaner.io.buffer.load.factor"))
	c.BytesPerSecond, _ = (*config.Key).Float64(lookup("log.cleaner.io.max.bytes.per.second"))
	return c, errors.Join(wrong...)
}

// BrokerKeys returns the broker settings of compaction.
func BrokerKeys() []config.Key {
	key := func(name string, typ config.Type, value string, valid config.Validator, doc string) config.Key {
		return config.Key{Name: name, Type: typ, Default: config.Value(value), Valid: valid, Importance: config.Medium, Update: config.ClusterWide, Doc: doc}
	}
	enable := key("log.cleaner.enable", config.Bool, "true", nil,
		"Whether the topics with cleanup.policy=compact are compacted. Without it the internal topics, including __consumer_offsets, grow without limit.")
	enable.Update = config.ReadOnly
	return []config.Key{
		key("log.cleaner.backoff.ms", config.Long, "15000", config.AtLeast(0), "How long the log cleaner sleeps when there is nothing to compact."),
		key("log.cleaner.dedupe.buffer.size", config.Long, "134217728", nil, "Memory for the keys of the logs that are being compacted, 16 bytes "+
			"a key, for all threads together. It is allocated only while it is needed. A log with more keys takes several passes."),
		enable,
		key("log.cleaner.io.buffer.load.factor", config.Double, "0.9", nil,
			"The load factor of the log cleaner's deduplication buffer. Values near 1 make lookups slow."),
		key("log.cleaner.io.buffer.size", config.Int, "524288", config.AtLeast(0), "Memory for reading and writing the logs that are being compacted, for all threads together."),
		key("log.cleaner.io.max.bytes.per.second", config.Double, "1.7976931348623157E308", nil,
			"How many bytes per second compaction reads and writes at the most, all threads together."),
		key("log.cleaner.threads", config.Int, "1", config.AtLeast(0), "How many logs are compacted at a time."),
	}
}
