package controller

import (
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Proposer is the part of the quorum that the controller needs.
type Proposer interface {
	// ProposeAsync appends the framed records as one atomic batch in the given leader epoch and returns the
	// offset its last record will have. done is called once, from any goroutine, after the batch was committed
	// and applied, or when it never will be. Batches are appended in the order of the calls. An error means that
	// nothing was appended and done is not called; it is NOT_CONTROLLER when the epoch is over, and
	// KAFKA_STORAGE_ERROR while the disk is full.
	// done is never called from inside the call, and the call waits neither for done nor for a caller of Publish or LeaderChanged: the controller
	// holds its lock meanwhile.
	ProposeAsync(epoch int32, records [][]byte, done func(lastOffset int64, err error)) (expectedOffset int64, err error)
	// EndOffset is the offset that the next record will get.
	EndOffset() int64
	// CheckFreeSpace reports whether there is room for what is no remedy for a full disk, as new topics are not: the error
	// carries KAFKA_STORAGE_ERROR. Fewer records are refused by ProposeAsync, those of a deletion last of all.
	CheckFreeSpace() error
	// KRaftVersion is the level of kraft.version, which the quorum keeps beside its voters.
	KRaftVersion() int16
}

// Caller identifies the sender of a request, as the listener knows it.
type Caller struct {
	Principal string
	ClientID  string
	Host      string
	Listener  string
	// ViaBroker tells that the request came to a broker's listener, and Broker to whose: a broker takes
	// configuration only for itself. False for requests of a controller's listener.
	ViaBroker bool
	Broker    int32
	// Ticket bounds a forwarded request in time; nil for others.
	Ticket *Ticket
}

// Options are what a controller is made of.
type Options struct {
	NodeID    int32
	ClusterID string
	Quorum    Proposer
	// TopicConfigs and BrokerConfigs are the joined tables of all rooms; GroupConfigs, ClientMetricsConfigs and LinkConfigs
	// default to the controller's own.
	TopicConfigs, BrokerConfigs, GroupConfigs, ClientMetricsConfigs, LinkConfigs *config.Table
	// Static are the values of the server's own file, by broker key.
	Static map[string]string
	// Features are the levels that this build supports; nil means metadata.ServedFeatures.
	Features map[string]metadata.FeatureRange
	Log      *slog.Logger
	// Rand places replicas and draws topic ids; nil draws from the system's entropy.
	Rand *rand.Rand
	// Now reads the clock of the loop; nil is time.Now. Deciders are handed the time.
	Now func() time.Time
	// BalanceNewCluster stores balance.mode=needed in a cluster that has neither brokers nor topics yet.
	BalanceNewCluster bool
	// ProbeBroker sends a broker a request at its advertised address, and returns within seconds. Nil: every broker counts as reachable.
	ProbeBroker func(broker int32) error
	// OnUncleanElection is told of each unclean election when it is committed. It must not call the controller, or wait.
	OnUncleanElection func(partition kafka.TopicPartition, leader int32)
	// ElectsAddingReplicas plants a bug in a build with the tag "planted": unclean elections take replicas that are being added.
	ElectsAddingReplicas bool
	// TrustsRestored plants another: an older copy of a log directory is taken for the directory itself.
	TrustsRestored bool
	// TrustsUnfenced plants a third: a leader may resign to any unfenced broker.
	TrustsUnfenced bool
	// MaxBatchRecords bounds the records of one proposed batch; 0 means 10,000. Longer changes are cut into several batches, each of which leaves
	// the cluster in a state from which the next controller can continue.
	MaxBatchRecords int
}

// Limits of one request (KIP-599 left them to the implementation; Kafka's values).
const (
	maxPartitionsPerRequest = 10_000
	maxRecordsPerRequest    = 10_000
)

// tooManyRecords refuses a request as a whole.
var tooManyRecords = kafka.PolicyViolation.Errorf("the request needs more than %d records", maxRecordsPerRequest)

// settings are what deciders know beside the image.
type settings struct {
	nodeID                                int32
	clusterID                             string
	topic, broker, group, telemetry, link *config.Table
	static                                map[string]string
	features                              map[string]metadata.FeatureRange

	sessionTimeout time.Duration
	suspectTimeout time.Duration
	// autoLeaderRebalance is auto.leader.rebalance.enable.
	autoLeaderRebalance     bool
	leaderRebalanceInterval time.Duration
	balanceNewCluster       bool // Options.BalanceNewCluster
	electsAddingReplicas    bool
	trustsRestored          bool
	trustsUnfenced          bool
	probeBroker             func(broker int32) error
	onUncleanElection       func(kafka.TopicPartition, int32)
	log                     *slog.Logger
}

// staticValue returns what the server's file says of a broker key, or its default; "" for null.
func (s *settings) staticValue(key string) string {
	v, _ := s.broker.Effective(key, config.Layer{Source: config.SourceStaticBroker, Values: s.static})
	return v
}

func (s *settings) staticInt(key string, otherwise int64) int64 {
	if n, err := config.ParseInt64(s.staticValue(key)); err == nil {
		return n
	}
	return otherwise
}

func (s *settings) staticBool(key string, otherwise bool) bool {
	if b, err := config.ParseBool(s.staticValue(key)); err == nil {
		return b
	}
	return otherwise
}
