package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/logdir/retention"
	"github.com/millrace-io/millrace/server/internal/logdir/scrub"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tiering"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Durability is the class of a topic: what an acknowledgement says about the disk (topic key "durability").
type Durability uint8

const (
	// DurabilityDisk acknowledges what lies on the disk of every replica that counts for the acknowledgement:
	// the leader's for acks=1, the in-sync replicas' for acks=all.
	DurabilityDisk Durability = iota
	// DurabilityCache acknowledges what was written, as Kafka does; the disk follows in its own time.
	DurabilityCache
)

// String returns the word of the configuration key.
func (d Durability) String() string {
	if d == DurabilityCache {
		return "cache"
	}
	return "disk"
}

// TopicConfig is the part of a topic's configuration that replicas use. The log's part is commitlog.Config.
type TopicConfig struct {
	Durability Durability
	// MinISR is min.insync.replicas. What counts is at most the number of replicas (KIP-966).
	MinISR int32
	// Unclean is unclean.leader.election.enable: the controller may elect a replica that is not in sync.
	Unclean bool
	// LeaderThrottled and FollowerThrottled name the replicas whose replication is throttled.
	LeaderThrottled, FollowerThrottled throttledText
	// Tier says what of the topic goes to object storage.
	Tier tiering.Config
}

// ParseTopicConfig reads the settings out of a topic's effective values, which get returns by key.
func ParseTopicConfig(get func(topicKey string) string) (TopicConfig, error) {
	c := TopicConfig{MinISR: 1}
	switch word := strings.TrimSpace(get("durability")); word {
	case "disk", "":
	case "cache":
		c.Durability = DurabilityCache
	default:
		return c, fmt.Errorf("durability is %q: want disk or cache", word)
	}
	if text := get("min.insync.replicas"); text != "" {
		n, err := config.ParseInt32(text)
		if err != nil {
			return c, fmt.Errorf("min.insync.replicas: %w", err)
		}
		c.MinISR = n
	}
	c.Unclean, _ = config.ParseBool(get("unclean.leader.election.enable")) // as the controller reads it
	c.LeaderThrottled = throttledText(get("leader.replication.throttled.replicas"))
	c.FollowerThrottled = throttledText(get("follower.replication.throttled.replicas"))
	var err error
	if c.Tier, err = tiering.ParseConfig(get); err != nil {
		return c, fmt.Errorf("a setting of tiered storage: %w", err)
	}
	return c, nil
}

// BrokerConfig is the part of the broker's configuration that replicas use.
type BrokerConfig struct {
	logdir.Config
	// MaxCommitDelay is the longest that a produce request waits for others to share its fsync.
	MaxCommitDelay time.Duration
	// RetentionCheckInterval is how often retention is applied.
	RetentionCheckInterval time.Duration
	// SessionSlots is the number of incremental fetch sessions kept (KIP-227).
	SessionSlots int
	// SessionPartitions is how many partitions all sessions may hold together; 0 for any number.
	SessionPartitions int
	// FetchMaxBytes bounds a fetch response whatever the client asks for.
	FetchMaxBytes int32
	// ScrubBytesPerSecond bounds the background verification of a directory; 0 turns it off.
	ScrubBytesPerSecond int64
	// ScrubInterval is how long after the end of one verification the next begins.
	ScrubInterval time.Duration
	// Fetcher says how followers fetch.
	Fetcher fetcher.Config
	// ReplicaLagMax is how long a member of an ISR may take to catch up.
	ReplicaLagMax time.Duration
	// BrokerSession is broker.session.timeout.ms on this node, or 0.
	BrokerSession time.Duration
	// DistrustsUncleanStop has the broker register as distrusted after an unclean stop (controller/distrusted.go).
	DistrustsUncleanStop bool
	// FromFollowers lets consumers read from a follower in their own rack.
	FromFollowers bool
	// ProducerIDExpiration is how long an idle producer is remembered.
	ProducerIDExpiration time.Duration
	// ProducerExpirationCheck is how often idle producers are looked for.
	ProducerExpirationCheck time.Duration
	Tier                    tiering.Settings
}

// DefaultBrokerConfig returns the defaults of BrokerKeys.
func DefaultBrokerConfig() BrokerConfig {
	c, err := ParseBrokerConfig(func(string) string { return "" })
	if err != nil {
		panic("replica: a default is invalid: " + err.Error())
	}
	return c
}

// ParseBrokerConfig reads the broker's effective values, which get returns by key. "" selects the default.
func ParseBrokerConfig(get func(brokerKey string) string) (BrokerConfig, error) {
	v := config.NewTable(BrokerKeys()...).Values(get)
	trusts, unreadable := config.ParseBool(get("unclean.shutdown.trust.enable")) // "" selects the default
	c := BrokerConfig{
		Config:                  logdir.ParseConfig(v, get),
		Tier:                    tiering.ParseSettings(v),
		MaxCommitDelay:          v.Millis("log.group.commit.max.delay.ms"),
		RetentionCheckInterval:  v.Millis("log.retention.check.interval.ms"),
		ScrubBytesPerSecond:     v.Int64("log.scrub.bytes.per.second"),
		ScrubInterval:           v.Millis("log.scrub.interval.ms"),
		SessionSlots:            int(v.Int64("max.incremental.fetch.session.cache.slots")),
		FetchMaxBytes:           int32(v.Int64("fetch.max.bytes")),
		Fetcher:                 fetcher.ParseConfig(v),
		ReplicaLagMax:           v.Millis("replica.lag.time.max.ms"),
		DistrustsUncleanStop:    !trusts && unreadable == nil,
		FromFollowers:           strings.TrimSpace(get("replica.selector.class")) == rackSelector,
		ProducerIDExpiration:    v.Millis("producer.id.expiration.ms"),
		ProducerExpirationCheck: v.Millis("producer.id.expiration.check.interval.ms"),
	}
	if ms, err := config.ParseInt32(get("broker.session.timeout.ms")); err == nil { // the controller declares and checks this key
		c.BrokerSession = time.Duration(ms) * time.Millisecond
	}
	c.Fetcher.Timeout = max(c.Fetcher.Timeout, c.maxFollowerSilence()) // a leader may pause for as long as a follower
	return c, v.Err()
}

// TopicKeys returns the topic settings that act in this room.
func TopicKeys() []config.Key {
	return append(tiering.TopicKeys(), []config.Key{
		{Name: "durability", Type: config.String, Default: config.Value("disk"), Valid: config.In("disk", "cache"), Importance: config.High,
			Extension: true,
			Synonyms:  []config.Synonym{{Name: "log.durability"}},
			Doc: "What an acknowledgement guarantees. disk: the records are fsynced before the acknowledgement, on the leader with acks=1 and on " +
				"all in-sync replicas with acks=all. cache: the records are in the page cache, and the operating system flushes them later, as " +
				"in Apache Kafka."},
		{Name: "min.insync.replicas", Type: config.Int, Default: config.Value("1"), Valid: config.AtLeast(1), Importance: config.Medium,
			Doc: "How many in-sync replicas a partition needs to accept writes with acks=all. A number above the number of replicas counts as " +
				"the number of replicas."},
		{Name: "unclean.leader.election.enable", Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether a replica that is not in sync may become leader when no other is left, although records are lost."},
		{Name: "leader.replication.throttled.replicas", Type: config.List, Default: config.Value(""), Valid: throttledReplicas, Importance: config.Medium,
			Doc: "The replicas whose replication the leader throttles: partition:broker pairs separated by commas, or * for all."},
		{Name: "follower.replication.throttled.replicas", Type: config.List, Default: config.Value(""), Valid: throttledReplicas, Importance: config.Medium,
			Doc: "The replicas whose replication the follower throttles: partition:broker pairs separated by commas, or * for all."},
	}...)
}

// throttledReplicas accepts "*", or pairs of numbers such as 0:101,1:102.
var throttledReplicas = config.Func("[partitionId]:[brokerId],[partitionId]:[brokerId],...", func(value string) error {
	if value == "*" {
		return nil
	}
	for _, pair := range config.ParseList(value) {
		partition, broker, ok := strings.Cut(pair, ":")
		_, errP := config.ParseInt32(partition)
		_, errB := config.ParseInt32(broker)
		if !ok || errP != nil || errB != nil {
			return errors.New("want * or a list of partition:broker, such as 0:101,1:102")
		}
	}
	return nil
})

// BrokerKeys returns the broker settings that act in this room, and in the rooms that a Manager runs.
func BrokerKeys() []config.Key {
	rate := func(name, doc string) config.Key {
		return config.Key{Name: name, Type: config.Long, Valid: config.AtLeast(0), Importance: config.Medium, Update: config.ClusterWide, OnlySet: true, Doc: doc}
	}
	return slices.Concat(logdir.BrokerKeys(), retention.BrokerKeys(), scrub.BrokerKeys(), cleaner.BrokerKeys(), fetcher.BrokerKeys(), tiering.BrokerKeys(), []config.Key{
		{Name: "log.durability", Type: config.String, Default: config.Value("disk"), Valid: config.In("disk", "cache"), Importance: config.High, Update: config.ClusterWide,
			Extension: true,
			Doc:       "The default of the topic setting durability."},
		{Name: "log.group.commit.max.delay.ms", Type: config.Int, Default: config.Value("5"), Valid: config.Between(0, 100), Importance: config.Low,
			Extension: true,
			Doc: "The longest that a small produce request waits for concurrent ones to share its fsync, with durability=disk. " +
				"The broker chooses the delay from the measured commit time. 0 gives the lowest latency, and uses more IOPS and CPU."},
		rate(leaderRateKey,
			"The maximum bytes per second that a broker sends to followers, for its replicas in the topic setting "+
				"leader.replication.throttled.replicas. In-sync followers are not throttled."),
		rate(followerRateKey, "The maximum bytes per second that a broker fetches from leaders, for its replicas in the topic setting "+
			"follower.replication.throttled.replicas. In-sync replicas are not throttled."),
		rate(dirRateKey, "How many bytes per second a broker copies from one of its log directories to another."),
		{Name: "min.insync.replicas", Type: config.Int, Default: config.Value("1"), Valid: config.AtLeast(1), Importance: config.High, Update: config.ClusterWide,
			Doc: "The default of the topic setting min.insync.replicas."},
		{Name: "unclean.leader.election.enable", Type: config.Bool, Default: config.Value("false"), Importance: config.High, Update: config.ClusterWide,
			Doc: "The default of the topic setting unclean.leader.election.enable."},
		{Name: "unclean.shutdown.trust.enable", Extension: true, Type: config.Bool, Default: config.Value("true"), Importance: config.Medium,
			Doc: "Whether any second replica suffices to check the log of a broker that has crashed, before that broker leads a partition " +
				"with three or more replicas. Set it to false where volumes are restored from snapshots. Every replicated partition " +
				"whose in-sync replicas have all crashed then waits until a second eligible replica or all replicas are running."},
		{Name: "max.incremental.fetch.session.cache.slots", Type: config.Int, Default: config.Value("1000"), Valid: config.AtLeast(0), Importance: config.Medium,
			Doc: "How many incremental fetch sessions are kept (KIP-227)."},
		{Name: "replica.lag.time.max.ms", Type: config.Long, Default: config.Value("30000"), Importance: config.High,
			Doc: "How long a follower may lag behind its leader before it is removed from the ISR. One that does not fetch at all is removed " +
				"sooner, after the longest of: three seconds, a tenth of this time, 1.5 times broker.session.timeout.ms, and twice " +
				"replica.fetch.wait.max.ms."},
		{Name: "replica.selector.class", Type: config.String, Valid: config.In(leaderSelector, rackSelector), Importance: config.Medium,
			Doc: "Where consumers read from: with RackAwareReplicaSelector from an in-sync replica that has their client.rack as its " +
				"broker.rack, otherwise from the leader."},
		{Name: "fetch.max.bytes", Type: config.Int, Default: config.Value("57671680"), Valid: config.AtLeast(1024), Importance: config.Medium,
			Doc: "The maximum number of bytes that one fetch returns, whatever the client asks for; at least one batch is always returned."},
		{Name: "producer.id.expiration.check.interval.ms", Type: config.Int, Default: config.Value("600000"), Valid: config.AtLeast(1), Importance: config.Low, Internal: true,
			Doc: "How often producers are looked for that were idle for producer.id.expiration.ms."},
		{Name: "producer.id.expiration.ms", Type: config.Int, Default: config.Value("86400000"), Valid: config.AtLeast(1), Importance: config.Low, Update: config.ClusterWide,
			Doc: "For how long a partition remembers an idempotent producer that writes nothing."},
	})
}

// Dir names one log directory.
type Dir struct {
	Path string
	ID   kafka.DirectoryID
}

// Cluster is what replicas need from the rest of the cluster. All methods except AlterPartition return at once; the implementation queues
// and retries.
type Cluster interface {
	// AssignDirectory says in which directory a replica on this node lies (AssignReplicasToDirs, KIP-858).
	AssignDirectory(replica kafka.TopicIDPartition, dir kafka.DirectoryID)
	// DirFailed says that a directory is offline for good, and how many others are left. With none left the
	// node must stop.
	DirFailed(dir Dir, remaining int, cause error)
	// AlterPartition asks the active controller for changes of ISRs, and returns its response. After an error the outcome is unknown.
	AlterPartition(ctx context.Context, request *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error)
	// SyncStalled reports that a sync or a write in the directory has been hanging for that long. The node should resign the leadership of
	// the partitions there, because its heartbeats continue while its writes do not.
	SyncStalled(dir Dir, stalled time.Duration)
	// SyncResumed says that nothing hangs any more.
	SyncResumed(dir Dir, stalled time.Duration)
}

// Peers carries requests to the brokers that lead.
type Peers = fetcher.Peers

// Options are the arguments of New.
type Options struct {
	NodeID int32
	// Peers reaches the other brokers. It is nil for a single node.
	Peers Peers
	// QueryBroker reaches them for comparisons of replicas. With nil, the replicas on other brokers are left out.
	QueryBroker VerifyTransport
	// OnTruncation hears of committed records that a follower has given up. It must not block, and may be nil.
	OnTruncation func(Truncation)
	// Sources reaches the clusters that links copy from. With nil, nothing is copied.
	Sources Sources
	// LinkRate returns the link.rate of a link in bytes a second. It is called when settings change. nil, or 0: no limit.
	LinkRate func(image *metadata.Image, link string) int64
	FS       vfs.FS
	Dirs     []Dir
	// Locked says that the caller holds the lock of every directory already; otherwise Load takes it.
	Locked bool
	// Cluster may be nil for a node on its own.
	Cluster Cluster
	Log     *slog.Logger
	// Budget pays for the small appends that logs hold in memory, and for the keys of a comparison. nil: no append is held.
	Budget *budget.Budget
	// Handles is how many files may be open at a time, over all directories. The default is 1024.
	Handles int
	// TopicConfig returns the effective settings of a topic, from an image and the broker's own defaults. For
	// "" it returns the broker's defaults. It is called from Load and from Apply.
	TopicConfig func(image *metadata.Image, topic string) (commitlog.Config, TopicConfig)
	Broker      BrokerConfig
	// DynamicBroker returns the broker's settings under an image. The manager adopts their numbers of threads. nil: Broker stays in effect.
	DynamicBroker func(image *metadata.Image) (BrokerConfig, error)
	// Tier is object storage; nil: no topic is tiered.
	Tier *tier.Tier
	// ProducerExpiration returns how long an idle producer is remembered under an image. nil: as Broker says.
	ProducerExpiration func(image *metadata.Image) time.Duration
	// ArrivalRate returns the limit, in bytes a second, for replicas that reassignments add. It is called when settings of brokers change.
	// nil or NoRate: no limit.
	ArrivalRate func(image *metadata.Image) int64
	// Cleaner returns the settings of compaction under an image. nil: the defaults.
	Cleaner func(image *metadata.Image) cleaner.Config
}
