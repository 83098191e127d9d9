package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// internalTopic is a topic of a coordinator, which is created when the first client asks for it.
type internalTopic struct {
	name string
	// what is its name in log messages.
	what string
	// The settings of brokers that begin with prefix say how it is created: num.partitions, replication.factor, segment.bytes.
	prefix string
	// partitions replaces num.partitions unless it is 0.
	partitions int32
	// configs are the topic's own settings.
	configs func(t *Table) map[string]string
}

var (
	groupTopic = &internalTopic{name: group.Topic, what: "offsets topic", prefix: "offsets.topic.", configs: func(*Table) map[string]string {
		return map[string]string{"cleanup.policy": "compact", "compression.type": "producer"}
	}}
	transactionTopic = &internalTopic{name: txn.Topic, what: "transaction state topic", prefix: "transaction.state.log.", configs: func(t *Table) map[string]string {
		return map[string]string{
			"cleanup.policy": "compact", "compression.type": "uncompressed", "unclean.leader.election.enable": "false",
			"min.insync.replicas": t.setting("transaction.state.log.min.isr"),
		}
	}}
	shareStateTopic = &internalTopic{name: share.Topic, what: "share group state topic", prefix: "share.coordinator.state.topic.", configs: func(t *Table) map[string]string {
		return map[string]string{
			"cleanup.policy": "delete", "retention.ms": "-1", "compression.type": "producer", // the coordinator deletes what it needs no more
			"min.insync.replicas": t.setting("share.coordinator.state.topic.min.isr"),
		}
	}}
	lettersTopic = &internalTopic{name: kafka.DeadLettersTopic, what: "topic of dead letters", prefix: shareStateTopic.prefix, partitions: 1,
		configs: func(t *Table) map[string]string {
			return map[string]string{
				"cleanup.policy": "compact", "compression.type": "uncompressed", "min.insync.replicas": t.setting("share.coordinator.state.topic.min.isr"),
			}
		}}
)

// InternalFactors returns the replication factors that the settings, which number returns by key, ask for the topics of the coordinators.
func InternalFactors(number func(key string) int64) (all []wire.ReportLoadRequestInternalTopics) {
	for _, topic := range []*internalTopic{groupTopic, transactionTopic, shareStateTopic, lettersTopic} {
		factor := int16(number(topic.prefix + "replication.factor"))
		all = append(all, wire.ReportLoadRequestInternalTopics{Name: topic.name, ReplicationFactor: factor})
	}
	return all
}

// creation is the state of the automatic creation of one internal topic.
type creation struct {
	// underWay is true while a request to create the topic is in progress.
	underWay atomic.Bool
	// refused is the last error of a creation, and requestedAt the time of the first request for the topic. Only the caller that has set
	// underWay uses them.
	refused     lastLogged
	requestedAt time.Time
}

// creationOf returns the creation of an internal topic.
func (t *Table) creationOf(topic *internalTopic) *creation {
	switch topic {
	case transactionTopic:
		return &t.txnCreation
	case shareStateTopic:
		return &t.shareCreation
	case lettersTopic:
		return &t.lettersCreation
	}
	return &t.groupCreation
}

// CreateShareTopic asks for the topic of the state of share groups in the name of this node, and does not wait.
func (t *Table) CreateShareTopic() { t.createInternal(t.o.Image(), t.self(), shareStateTopic) }

// CreateGroupTopic does the same for the topic of the groups.
func (t *Table) CreateGroupTopic() { t.createInternal(t.o.Image(), t.self(), groupTopic) }

// CreateLettersTopic does the same for the topic of dead letters.
func (t *Table) CreateLettersTopic() { t.createInternal(t.o.Image(), t.self(), lettersTopic) }

// self is the caller of requests in the name of this node.
func (t *Table) self() controller.Caller {
	return controller.Caller{Principal: "User:ANONYMOUS", ClientID: fmt.Sprintf("broker-%d", t.o.NodeID), ViaBroker: true, Broker: t.o.NodeID}
}

// createInternal asks the controller for the topic of a coordinator, one request at a time, and does not wait.
func (t *Table) createInternal(image *metadata.Image, caller controller.Caller, topic *internalTopic) {
	creation := t.creationOf(topic)
	if !creation.underWay.CompareAndSwap(false, true) {
		return
	}
	wanted := t.number(topic.prefix + "replication.factor")
	replicas, more := internalReplicas(image, wanted, t.voters(), t.o.NodeID)
	if creation.requestedAt.IsZero() {
		creation.requestedAt = time.Now()
	}
	if more && time.Since(creation.requestedAt) < brokersWait {
		if creation.refused.shouldLog("waits", time.Now()) {
			t.o.Log.Info("delaying the creation of the "+topic.what+" until enough brokers for its replication factor have registered",
				"topic", topic.name, "brokers", replicas, "wanted", wanted, "at most", brokersWait)
		}
		creation.underWay.Store(false)
		return
	}
	configs := topic.configs(t)
	configs["segment.bytes"] = t.setting(topic.prefix + "segment.bytes")
	if minISR, err := strconv.Atoi(configs["min.insync.replicas"]); err == nil && minISR > int(replicas) {
		configs["min.insync.replicas"] = strconv.Itoa(int(replicas)) // else nothing could be written to it
	}
	request := wire.NewCreateTopicsRequest()
	request.TimeoutMs = 30_000
	one := wire.CreateTopicsRequestTopics{
		Name: topic.name, NumPartitions: cmp.Or(topic.partitions, int32(t.number(topic.prefix+"num.partitions"))), ReplicationFactor: replicas,
	}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		value := configs[name]
		one.Configs = append(one.Configs, wire.CreateTopicsRequestConfigs{Name: name, Value: &value})
	}
	request.Topics = []wire.CreateTopicsRequestTopics{one}
	go func() {
		defer creation.underWay.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		response, err := t.o.Forwarder.Forward(ctx, caller, request, 7)
		if err != nil {
			if creation.refused.shouldLog(err.Error(), time.Now()) {
				// Verdict: harmless.
				t.o.Log.Warn("an internal topic could not be created; will retry at the next client request. Check that the active "+
					"controller is reachable", logged.InternalTopicNotCreated, "topic", topic.name, "err", err)
			}
			return
		}
		for _, result := range response.(*wire.CreateTopicsResponse).Topics {
			switch result.ErrorCode {
			case kafka.None:
				t.o.Log.Info("created the "+topic.what, "topic", topic.name, "partitions", one.NumPartitions, "replicas", one.ReplicationFactor)
				if int64(replicas) < wanted {
					// Verdict: harmless.
					t.o.Log.Warn("an internal topic has fewer replicas than its configured replication factor, because there are too "+
						"few brokers; when more join, the balancer adds replicas unless balance.mode is off",
						"topic", topic.name, "setting", topic.prefix+"replication.factor", "wanted", wanted, "replicas", replicas)
				}
			case kafka.TopicAlreadyExists:
			default:
				message := result.ErrorCode.String()
				if result.ErrorMessage != nil {
					message = *result.ErrorMessage
				}
				if !creation.refused.shouldLog(message, time.Now()) {
					continue
				}
				// Verdict: harmless.
				t.o.Log.Error("an internal topic could not be created; is "+topic.prefix+"replication.factor larger than the number of brokers?",
					logged.InternalTopicRefused, "topic", topic.name, "replicas", one.ReplicationFactor, "err", message)
			}
		}
	}()
}

// brokersWait is for how long the topic of a coordinator is not created while other nodes of a new cluster have yet to register: it would have
// too few replicas for good.
const brokersWait = 30 * time.Second

// internalReplicas is how many replicas an internal topic gets: as many as a setting says, or as there are brokers. A single node
// whose file leaves the setting at its default of 3 would otherwise never have it. A broker that is down counts: its replica follows when it is
// back. more says that there will be more brokers, as far as is known: where this one is a voter, the other voters may be brokers, too.
func internalReplicas(image *metadata.Image, wanted int64, voters []int32, self int32) (n int16, more bool) {
	brokers := int64(controller.ReplicaHosts(image))
	if brokers == 0 {
		return int16(wanted), false
	}
	more = brokers < wanted && slices.Contains(voters, self) && slices.ContainsFunc(voters, func(id int32) bool { return image.Broker(id) == nil })
	return int16(min(wanted, brokers)), more
}

// voters are the nodes that vote on the metadata.
func (t *Table) voters() (ids []int32) {
	if t.o.Quorum == nil {
		return nil
	}
	if all := t.o.Quorum.Voters(); all != nil {
		for _, v := range all.Voters {
			ids = append(ids, v.VoterID)
		}
	}
	return ids
}

// lastLogged is the last message that was logged. Each client repeats its request ten times a second.
type lastLogged struct {
	what string
	at   time.Time
}

// logRepeatInterval is how long the same message is not logged again.
const logRepeatInterval = time.Minute

// shouldLog reports whether a message is to be logged: it differs from the last one, or that was logged long ago.
func (t *lastLogged) shouldLog(what string, now time.Time) bool {
	if t.what == what && now.Sub(t.at) < logRepeatInterval {
		return false
	}
	*t = lastLogged{what, now}
	return true
}
