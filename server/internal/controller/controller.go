package controller

import (
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Proposer is the part of the metadata quorum (quorum.Node) that the controller uses to write to the metadata log.
type Proposer interface {
	// ProposeAsync appends the framed records as one atomic batch in the given leader epoch and returns the
	// offset its last record will have. done is called once, from any goroutine, after the batch was committed
	// and applied, or when it never will be. Batches are appended in the order of the calls. An error means that
	// nothing was appended and done is not called; it is NOT_CONTROLLER when the epoch is over, and
	// KAFKA_STORAGE_ERROR while the disk is full.
	//
	// The controller holds its lock during the call. So the implementation must not call done from inside the call, and must wait
	// neither for done nor for a caller of Publish or LeaderChanged.
	ProposeAsync(epoch int32, records [][]byte, done func(lastOffset int64, err error)) (expectedOffset int64, err error)
	// EndOffset is the offset that the next record will get.
	EndOffset() int64
	// CheckFreeSpace returns KAFKA_STORAGE_ERROR if the disk is too full for changes that add data, such as new topics. ProposeAsync
	// needs less free space than this check, so that a topic can still be deleted to free space.
	CheckFreeSpace() error
	// KRaftVersion returns the level of kraft.version, which the quorum stores with its voters instead of in the metadata image.
	KRaftVersion() int16
}

// Caller identifies the sender of a request, as the listener knows it.
type Caller struct {
	Principal string
	ClientID  string
	Host      string
	Listener  string
	// ViaBroker is true if the request arrived at a broker's listener, and false if it arrived at a controller's. Broker is the id of
	// that broker, which is needed because a broker accepts per-broker configs only for itself.
	ViaBroker bool
	Broker    int32
	// Ticket limits how long after its arrival at a broker a forwarded request may still be applied (ticket.go). It is nil for
	// requests that were not forwarded.
	Ticket *Ticket
	// Late, if it is not nil, is set to true by the forwarding broker when it has waited for the controller for LateAfter or longer.
	// The listener cannot measure that, because the broker goes on to wait for its own new logs. It is not sent to the controller.
	Late *bool
}

// Options are the dependencies and settings of a Controller.
type Options struct {
	NodeID    int32
	ClusterID string
	Quorum    Proposer
	// TopicConfigs and BrokerConfigs declare the config keys of all packages together. GroupConfigs, ClientMetricsConfigs and
	// LinkConfigs default to the keys that this package declares.
	TopicConfigs, BrokerConfigs, GroupConfigs, ClientMetricsConfigs, LinkConfigs *config.Table
	// Static holds the values in this node's configuration file, by broker config key.
	Static map[string]string
	// Features are the levels that this build supports; nil means metadata.ServedFeatures.
	Features map[string]metadata.FeatureRange
	Log      *slog.Logger
	// Rand is used for replica placement and topic ids. If it is nil, a source is seeded from the system's entropy.
	Rand *rand.Rand
	// Now is the controller's clock; nil means time.Now. The request handlers read no clock, and get the time from view.now.
	Now func() time.Time
	// BalanceNewCluster enables the balancer, which moves replicas between brokers, in a cluster that has neither brokers nor topics
	// yet. It does so by storing balance.mode=needed.
	BalanceNewCluster bool
	// ProbeBroker sends a request to a broker's advertised address, and must return within seconds. If it is nil, every broker counts
	// as reachable.
	ProbeBroker func(broker int32) error
	// OnUncleanElection is called for each unclean election once it is committed. It must neither block nor call the controller.
	OnUncleanElection func(partition kafka.TopicPartition, leader int32)
	// ElectsAddingReplicas enables a deliberate bug that the simulator must find: unclean elections may choose replicas that a
	// reassignment is adding. Like the next two fields, it has an effect only with the build tag "planted".
	ElectsAddingReplicas bool
	// TrustsRestored enables a deliberate bug: an older copy of a log directory is treated as the current directory.
	TrustsRestored bool
	// TrustsUnfenced enables a deliberate bug: a leader may resign in favor of any unfenced broker, even one without
	// a recent heartbeat.
	TrustsUnfenced bool
	// MaxBatchRecords is the maximum number of records in one proposed batch; 0 means 10,000. A longer change is split into several
	// batches, each of which leaves the cluster in a state from which the next controller can continue.
	MaxBatchRecords int
}

// Limits of one request (KIP-599 left them to the implementation; Kafka's values).
const (
	maxPartitionsPerRequest = 10_000
	maxRecordsPerRequest    = 10_000
)

// tooManyRecords is the error that rejects a whole request because it would exceed maxRecordsPerRequest.
var tooManyRecords = kafka.PolicyViolation.Errorf("the request needs more than %d records", maxRecordsPerRequest)

// settings are the static inputs of the request handlers, in addition to the metadata image. They do not change after New.
type settings struct {
	nodeID                                                        int32
	clusterID                                                     string
	topicKeys, brokerKeys, groupKeys, clientMetricsKeys, linkKeys *config.Table
	static                                                        map[string]string
	features                                                      map[string]metadata.FeatureRange

	sessionTimeout time.Duration
	// disconnectTimeout is how long a broker whose connection was closed may stay silent before it is fenced (fast_fencing.go).
	disconnectTimeout time.Duration
	// autoLeaderRebalance is auto.leader.rebalance.enable.
	autoLeaderRebalance     bool
	leaderRebalanceInterval time.Duration
	balanceNewCluster       bool // Options.BalanceNewCluster
	// The next three fields enable deliberate bugs that the simulator must find; see Options.
	electsAddingReplicas bool
	trustsRestored       bool
	trustsUnfenced       bool
	probeBroker          func(broker int32) error
	onUncleanElection    func(kafka.TopicPartition, int32)
	log                  *slog.Logger
}

// staticValue returns the value of a broker config in this node's configuration file, or else its default. It returns "" for null.
func (s *settings) staticValue(key string) string {
	v, _ := s.brokerKeys.Effective(key, config.Layer{Source: config.SourceStaticBroker, Values: s.static})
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
