package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/link"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// newBroker makes the broker. Its registration comes from the configuration, and from what recovery finds.
func (s *instance) newBroker(n *node) *broker.Broker {
	v, active := s.cfg.values, s.active(n)
	return broker.New(broker.Options{
		NodeID: s.cfg.NodeID, ClusterID: s.clusterID, Incarnation: kafka.NewUUID(), Rack: v.text("broker.rack"),
		Endpoints: s.endpoints(false), Features: metadata.BrokerFeatures(),
		Controller: active, Led: func() bool { leader, _ := active.Leader(); return leader != kafka.NoNode }, Log: s.log, Failed: s.fail,
		MetadataDir: n.dirs.metadata, InternalTopics: api.InternalFactors(v.int), Settings: s.fitSettings(n),
		Config: broker.Config{
			HeartbeatInterval:   v.millis("broker.heartbeat.interval.ms"),
			HeartbeatTimeout:    s.controllerTimeout(),
			RegistrationTimeout: v.millis("initial.broker.registration.timeout.ms"),
			ControlledShutdown:  v.bool("controlled.shutdown.enable"),
			ForwardTimeout:      v.millis("request.timeout.ms"),
		},
	})
}

// startBroker recovers the logs and runs the broker. It returns when the controller has unfenced the broker.
func (s *instance) startBroker(ctx context.Context, n *node) error {
	settings, err := replica.ParseBrokerConfig(func(key string) string {
		value, _ := n.brokerKeys.Effective(key, n.layers(n.loader.Image())...) // a dynamic change takes effect at the next start
		return value
	})
	if err != nil {
		return err
	}
	settings.SessionPartitions = int(s.cfg.MemoryBudget / sessionShare)
	n.configs = &broker.Configs{NodeID: s.cfg.NodeID, Topics: n.topicKeys, Static: s.cfg.Static(), Log: s.log}
	tiered, store, err := s.startTier(n)
	if err != nil {
		return err
	}
	links := s.newLinks(n)
	n.replicas = replica.New(replica.Options{
		NodeID: s.cfg.NodeID, FS: s.fs, Dirs: n.dirs.logs, Locked: true, Cluster: n.broker, Log: s.log, Budget: n.budget, Handles: ownDescriptors().logs,
		TopicConfig: n.configs.OfTopic, Broker: settings, Peers: leaders{n.brokers}, Tier: tiered, Cleaner: n.cleanerConfig, ProducerExpiration: n.producerExpiration,
		Sources: n.links, LinkRate: link.Rate, QueryBroker: n.callBroker, OnTruncation: n.findings.NoteTruncation, DynamicBroker: n.dynamicBrokerConfig,
		ArrivalRate: func(image *metadata.Image) int64 {
			return controller.AddingReplicasThrottle(image, n.brokerKeys, n.layers(image))
		},
	})
	s.publishParts(n)
	s.onClose("the logs", n.replicas.Close)
	n.findings.WatchComparisons()
	s.onClose("the broker", func(context.Context) error {
		n.broker.Close()
		return nil
	})
	s.at("logs are being recovered")
	last := time.Now()
	if err := n.replicas.Load(ctx, func(done, total int) {
		s.at("logs are being recovered: %d of %d", done, total)
		if time.Since(last) > 2*time.Second {
			last = time.Now()
			s.log.Info("recovering logs", "done", done, "of", total)
		}
	}); err != nil {
		return err
	}
	online := n.replicas.OnlineDirs()
	if len(online) == 0 {
		return errors.New("none of the log directories can be used")
	}
	if err := s.startShareState(n); err != nil {
		return err
	}
	if err := s.startShares(n); err != nil {
		return err
	}
	if err := s.startGroups(n); err != nil {
		return err
	}
	if err := s.startTransactions(n); err != nil {
		return err
	}
	s.startLinks(n, links)
	recovered := broker.Recovered{Replicas: n.replicas, Load: n.replicas, Store: store,
		Coordinators:  []broker.Coordinator{n.shareStates, n.groups, n.txns, n.shares, n.links},
		PreviousEpoch: n.replicas.RegistrationEpoch()}
	for _, d := range online {
		recovered.Online = append(recovered.Online, d.ID)
	}
	s.onClose(theCreation, func(context.Context) error {
		n.replicas.StopCreatingLogs()
		return nil
	})
	n.broker.Loaded(recovered)
	s.at("the broker registers with the controller")
	n.stage = observe.Registering
	s.publishParts(n)
	n.broker.Start()
	select {
	case <-n.broker.Ready():
		return nil
	case <-s.failed:
		return s.Err()
	case <-ctx.Done():
		return fmt.Errorf("the controller did not register and unfence the broker in time: %w", ctx.Err())
	}
}

// cleanerConfig returns the settings of compaction under an image.
func (n *node) cleanerConfig(image *metadata.Image) cleaner.Config {
	c, err := cleaner.ParseConfig(func(key string) string {
		value, _ := n.brokerKeys.Effective(key, n.layers(image)...)
		return value
	})
	if err != nil { // values are checked when they are set; these came from another release
		return cleaner.DefaultConfig()
	}
	return c
}

// dynamicBrokerConfig returns the settings of the replicas under an image.
func (n *node) dynamicBrokerConfig(image *metadata.Image) (replica.BrokerConfig, error) {
	layers := n.layers(image)
	return replica.ParseBrokerConfig(func(key string) string {
		value, _ := n.brokerKeys.Effective(key, layers...)
		return value
	})
}

// producerExpiration returns how long an idle producer is remembered under an image.
func (n *node) producerExpiration(image *metadata.Image) time.Duration {
	value, _ := n.brokerKeys.Effective("producer.id.expiration.ms", n.layers(image)...)
	ms, err := config.ParseInt64(value)
	if err != nil { // it is checked when it is set; this one came from another release
		return 24 * time.Hour
	}
	return time.Duration(ms) * time.Millisecond
}

// theCreation names the step of a shutdown that stops creating logs. It runs when no request can ask for new replicas any more, and before
// any step that waits for those in progress.
const theCreation = "the creation of logs"

// startGroups makes the coordinator of groups, over the partitions that this node leads.
func (s *instance) startGroups(n *node) error {
	settings, err := group.ParseConfig(s.cfg.values.text)
	if err != nil {
		return err
	}
	n.shareStarts = broker.NewShareStarts(*s.Parts().Ends(), n.broker.Forward, s.log)
	s.onClose("the starts of share groups", n.shareStarts.Close)
	n.groups = group.New(group.Options{
		NodeID: s.cfg.NodeID, Config: settings, Log: s.log, Replaced: n.replaced,
		Open: func(partition, epoch int32) (coordinator.Log, error) {
			return n.replicas.LeaderLog(group.Topic, partition, epoch)
		},
		Admit: func(id string, by coordinator.Producer, partition int32, implicit bool, done func(error)) {
			if !implicit && !n.verifiesTransactions() {
				done(nil)
				return
			}
			n.between.Admit(id, txn.Producer(by), []kafka.TopicPartition{{Topic: group.Topic, Partition: partition}}, implicit, func(errs []error) { done(errs[0]) })
		},
		ShareState: n.shareState,
		EndOffsets: s.Parts().Ends().Of,

		ForgetConfigured: n.shareStarts.Forget,
	})
	n.groups.Start()
	s.onClose("the coordinator of groups", func(context.Context) error {
		n.groups.Close()
		return nil
	})
	return nil
}

// verifiesTransactions is transaction.partition.verification.enable as it is now.
func (n *node) verifiesTransactions() bool {
	value, _ := n.brokerKeys.Effective("transaction.partition.verification.enable", n.layers(n.loader.Image())...)
	return value != "false"
}

// startTransactions makes the coordinator of transactions, over the partitions that this node leads.
func (s *instance) startTransactions(n *node) error {
	settings, err := txn.ParseConfig(s.cfg.values.text)
	if err != nil {
		return err
	}
	n.between = &broker.Transactions{NodeID: s.cfg.NodeID, Image: n.loader.Image, Replicas: n.replicas, Groups: n.groups, Remote: n.remotes.At,
		MarkerTimeout: s.cfg.values.millis("request.timeout.ms"), RetryBackoff: settings.RetryBackoff, MaxRetryBackoff: settings.MaxRetryBackoff}
	n.txns = txn.New(txn.Options{
		NodeID: s.cfg.NodeID, Config: settings, Log: s.log, ProducerID: n.broker.ProducerID, Markers: n.between, Replaced: n.replaced,
		Open: func(partition, epoch int32) (coordinator.Log, error) {
			return n.replicas.LeaderLog(txn.Topic, partition, epoch)
		},
	})
	n.between.Txns = n.txns
	n.txns.Start()
	n.hanging = &broker.Hanging{Late: n.replicas.LateTransactions, Held: n.txns.Holds, CoordinatesAll: n.coordinatesAllTransactions,
		Longest: settings.MaxTimeout, Log: s.log}
	n.hanging.Start()
	s.onClose("the coordinator of transactions", func(context.Context) error {
		n.hanging.Close()
		n.txns.Close()
		return nil
	})
	return nil
}

// coordinatesAllTransactions reports whether no other broker can coordinate a transaction.
func (n *node) coordinatesAllTransactions() bool {
	image := n.broker.Image()
	if image == nil { // the broker is starting
		return false
	}
	t := image.Topic(txn.Topic)
	return t == nil || !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader != n.nodeID })
}

// sessionShare is for how many bytes of the memory budget fetch sessions may hold one partition: at some 400 bytes for each
// they come to a fifth of it.
const sessionShare = 2048

// leaveTimeout bounds a controlled shutdown: it hands over what can be handed over.
const leaveTimeout = 5 * time.Second

// leaveFirst has a clean stop begin with what others depend on, while everything serves.
func (s *instance) leaveFirst(n *node) {
	if n.groups != nil { // members that wait are sent on before connections are closed under them
		s.onClose("the members of groups", func(context.Context) error {
			n.groups.End()
			n.txns.End()
			n.shareStates.End()
			return nil
		})
	}
	if n.broker != nil {
		s.onClose("the registration of the broker", func(ctx context.Context) error { return s.unregister(ctx, n) })
	}
	if n.broker != nil { // the first step of a clean stop, while clients are still answered
		s.onClose("the leaderships of the broker", func(ctx context.Context) error {
			leaving, cancel := context.WithTimeout(ctx, leaveTimeout)
			defer cancel()
			defer context.AfterFunc(n.deaf, cancel)()
			if err := n.broker.Leave(leaving); n.deaf.Err() == nil {
				return err
			}
			return nil // no controller can agree
		})
	}
	s.auditAtClose(n, "the decisions so far", func() bool { return true }) // before that, while the log of decisions has a leader
}
