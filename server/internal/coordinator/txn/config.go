package txn

import (
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
)

// Config is the broker's configuration of transactions.
type Config struct {
	// MaxTimeout is the longest timeout that a producer may ask for.
	MaxTimeout time.Duration
	// IDExpiration is how long a transactional id that is not used is kept.
	IDExpiration time.Duration
	// AbortInterval is how often the coordinator checks for transactions that have timed out, ExpireInterval how often for
	// transactional ids that have expired.
	AbortInterval, ExpireInterval time.Duration
	LoadBufferBytes               int
	// WriteTimeout is how long an answer waits for its record to be committed.
	WriteTimeout time.Duration
	// RetryBackoff and MaxRetryBackoff apply to a broker that adds partitions for a producer while the producer's last transaction is being
	// completed: how long it waits before a retry, and how long in total.
	RetryBackoff, MaxRetryBackoff time.Duration
	// MaxHold is how long a backup may delay commits.
	MaxHold time.Duration
}

// ParseConfig reads the settings from the broker's effective values, which get returns by key. A missing value is the default.
func ParseConfig(get func(key string) string) (Config, error) {
	v := config.NewTable(BrokerKeys()...).Values(get)
	c := Config{
		MaxTimeout: v.Millis("transaction.max.timeout.ms"), IDExpiration: v.Millis("transactional.id.expiration.ms"),
		AbortInterval:   v.Millis("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		ExpireInterval:  v.Millis("transaction.remove.expired.transaction.cleanup.interval.ms"),
		LoadBufferBytes: int(v.Int64("transaction.state.log.load.buffer.size")), WriteTimeout: writeTimeout,
		RetryBackoff: v.Millis("add.partitions.to.txn.retry.backoff.ms"), MaxRetryBackoff: v.Millis("add.partitions.to.txn.retry.backoff.max.ms"),
		MaxHold: v.Millis(backupproto.HoldMaxKey),
	}
	return c, v.Err()
}

// writeTimeout is how long a change of a transaction waits to be committed before the client gets a retriable error.
const writeTimeout = 5 * time.Second

// BrokerKeys returns the broker settings that act in this package, and those that __transaction_state is created with.
func BrokerKeys() []config.Key {
	key := func(name string, typ config.Type, value string, minimum int64, importance config.Importance, doc string) config.Key {
		return config.Key{Name: name, Type: typ, Default: config.Value(value), Valid: config.AtLeast(minimum), Importance: importance, Doc: doc}
	}
	return []config.Key{
		key("transaction.max.timeout.ms", config.Int, "900000", 1, config.High,
			"The maximum transaction timeout. A producer that requests a longer one is rejected."),
		key("transactional.id.expiration.ms", config.Int, "604800000", 1, config.High,
			"How long an unused transactional id is retained."),
		key("transaction.abort.timed.out.transaction.cleanup.interval.ms", config.Int, "10000", 1, config.Low,
			"How often the coordinator checks for timed-out transactions and aborts them."),
		key("transaction.remove.expired.transaction.cleanup.interval.ms", config.Int, "3600000", 1, config.Low,
			"How often the coordinator checks for expired transactional ids."),
		key("transaction.state.log.load.buffer.size", config.Int, "5242880", 1, config.High,
			"How many bytes are read at a time when a partition of __transaction_state is loaded."),
		key("transaction.state.log.num.partitions", config.Int, "50", 1, config.High,
			"How many partitions __transaction_state is created with. It must not change afterwards."),
		key("transaction.state.log.replication.factor", config.Short, "3", 1, config.High,
			"How many replicas __transaction_state is created with. With fewer brokers it gets as many as there are, and the log says so."),
		key("transaction.state.log.min.isr", config.Int, "2", 1, config.High,
			"min.insync.replicas that __transaction_state is created with."),
		key("transaction.state.log.segment.bytes", config.Int, "104857600", 1, config.High,
			"The segment size that __transaction_state is created with: small, so that it loads fast."),
		key("add.partitions.to.txn.retry.backoff.ms", config.Int, "20", 1, config.High,
			"How long the broker waits before it asks the coordinator again to add a partition that a producer writes to, while the producer's last transaction is being completed."),
		key("add.partitions.to.txn.retry.backoff.max.ms", config.Int, "100", 0, config.High,
			"How long the broker retries at most before the producer gets a retriable error."),
		{Name: backupproto.HoldMaxKey, Extension: true, Type: config.Int, Default: config.Value("250"), Valid: config.Between(0, 2000),
			Importance: config.Low, OnlySet: true,
			Doc: "How long a backup may delay the commits of transactions, at most twice in 10 seconds. With 0 it may not, and a busy cluster " +
				"gets few exact (transactionally consistent) restore points. This setting is specific to Millrace."},
		{Name: "transaction.partition.verification.enable", Type: config.Bool, Default: config.Value("true"), Importance: config.Low, Update: config.ClusterWide,
			Doc: "Whether a partition accepts the first records of a transaction only after the coordinator has confirmed that the transaction " +
				"is open and contains the partition (KIP-890). Without it a late request can cause a hanging transaction."},
	}
}
