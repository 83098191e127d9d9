package controller

import (
	"math/rand/v2"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// view is the state of the cluster on which one request is decided. Its methods are the request handlers, also called deciders: they
// return the records and the response for a request, and run.go proposes the records.
type view struct {
	*settings
	// image is the committed metadata plus the controller's own records that are not committed yet.
	image *metadata.Image
	// index knows which partitions of that image have a replica on a broker.
	index *replicaIndex
	// sessions are the heartbeat sessions of the brokers.
	sessions sessions
	now      time.Time
	rand     *rand.Rand
	// nextOffset is the offset that the next proposed record will get.
	nextOffset int64
	// checkFreeSpace is Proposer.CheckFreeSpace. It is called before a change that permanently uses more disk space,
	// such as a new topic.
	checkFreeSpace func() error
	// kraft is the level of kraft.version, the only feature that is not stored in the image.
	kraft int16
	// balancer is the state of the balancer, which moves replicas between brokers. drainModel is the balancer's model of the
	// cluster, including the broker drains that this request has started. It is nil until checkDrain needs it.
	balancer   *balancerState
	drainModel *balance.Cluster
}

// decide dispatches a request to its decider. Errors for which the response has a field are returned in the response.
func (v *view) decide(caller Caller, request wire.Message, version int16) (decision, error) {
	switch r := request.(type) {
	case *wire.CreateTopicsRequest:
		return v.createTopics(r)
	case *wire.DeleteTopicsRequest:
		return v.deleteTopics(r, version)
	case *wire.CreatePartitionsRequest:
		return v.createPartitions(r)
	case *wire.AlterConfigsRequest:
		return v.alterConfigs(caller, v.keepingProtection(r))
	case *wire.IncrementalAlterConfigsRequest:
		return v.incrementalAlterConfigs(caller, r)
	case *wire.BrokerRegistrationRequest:
		return v.registerBroker(r, version)
	case *wire.BrokerHeartbeatRequest:
		return v.heartbeatWithHandovers(r)
	case *wire.UnregisterBrokerRequest:
		return v.unregisterBroker(r)
	case *wire.AllocateProducerIdsRequest:
		return v.allocateProducerIDs(r)
	case *wire.AlterPartitionRequest:
		return v.alterPartition(r, version)
	case *wire.AssignReplicasToDirsRequest:
		return v.assignReplicas(r)
	case *wire.ElectLeadersRequest:
		return v.electLeaders(r, version)
	case *wire.AlterPartitionReassignmentsRequest:
		return v.alterReassignments(r)
	case *wire.ListPartitionReassignmentsRequest:
		return respond(v.listReassignments(r))
	case *wire.UpdateFeaturesRequest:
		return v.updateFeatures(r, version)
	case *wire.CreateAclsRequest:
		return v.createACLs(r)
	case *wire.DeleteAclsRequest:
		return v.deleteACLs(r)
	case *wire.AlterUserScramCredentialsRequest:
		return v.alterScram(r)
	case *wire.AlterClientQuotasRequest:
		return v.alterQuotas(r)
	case *wire.CreateDelegationTokenRequest:
		return v.createToken(caller, r)
	case *wire.RenewDelegationTokenRequest:
		return v.renewToken(caller, r)
	case *wire.ExpireDelegationTokenRequest:
		return v.expireToken(caller, r)
	case notesRequest:
		return v.updateNotes(r)
	}
	return decision{}, kafka.InvalidRequest.Errorf("%s is not answered by the controller", request.Info().Name)
}

// brokerLayers returns the config layers that supply the defaults of topics on this controller: the dynamic cluster-wide configs,
// and then this node's configuration file.
func (v *view) brokerLayers() []config.Layer {
	return []config.Layer{
		{Source: config.SourceDynamicDefaultBroker, Values: v.image.Config(kafka.ResourceBroker, "")},
		{Source: config.SourceStaticBroker, Values: v.static},
	}
}

// topicValue returns the effective value of a topic's key; "" when it is null or not declared.
func (v *view) topicValue(topic, key string) string {
	layers := append([]config.Layer{{Source: config.SourceTopic, Values: v.image.Config(kafka.ResourceTopic, topic)}}, v.brokerLayers()...)
	value, _ := v.topicKeys.Effective(key, layers...)
	return value
}

// electionConfig are the settings of a topic that decide which replicas may lead its partitions.
type electionConfig struct {
	minISR  int
	unclean bool
	// acksBeforeFsync is true for topics with durability=cache. A crash may then lose acknowledged records at the end of a replica's
	// log.
	acksBeforeFsync bool
}

func (v *view) electionRules(topic string) electionConfig {
	rules := electionConfig{minISR: 1, acksBeforeFsync: v.topicValue(topic, "durability") == "cache"}
	if n, err := config.ParseInt32(v.topicValue(topic, "min.insync.replicas")); err == nil {
		rules.minISR = int(n)
	}
	rules.unclean, _ = config.ParseBool(v.topicValue(topic, "unclean.leader.election.enable"))
	return rules
}

// checkEpoch returns STALE_BROKER_EPOCH unless the broker is registered with the given epoch.
func (v *view) checkEpoch(id int32, epoch int64) error {
	b := v.image.Broker(id)
	switch {
	case b == nil:
		return kafka.StaleBrokerEpoch.Errorf("broker %d is not registered", id)
	case b.Epoch != epoch:
		return kafka.StaleBrokerEpoch.Errorf("broker %d has the epoch %d, not %d", id, b.Epoch, epoch)
	}
	return nil
}

// isActiveBroker reports whether a broker may lead and be in sync: not fenced and not shutting down.
func (v *view) isActiveBroker(id int32) bool {
	b := v.image.Broker(id)
	return b != nil && !b.Fenced && !b.InControlledShutdown
}
