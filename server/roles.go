package server

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/census"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/link"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// node is the rooms of a running node.
type node struct {
	budget     *budget.Budget
	census     *census.Census
	registry   func() *prometheus.Registry // made when it is first needed
	spare      int                         // file descriptors that are for others than connections and logs
	dirs       *claimed
	quorum     *quorum.Node
	loader     *metadata.Loader
	controller *controller.Controller        // nil without the role of a controller
	replicas   *replica.Manager              // nil without the role of a broker
	broker     *broker.Broker                // nil without the role of a broker
	life       atomic.Pointer[broker.Broker] // the same, for goroutines that read it while the node starts
	groups     *group.Coordinator
	txns       *txn.Coordinator
	between    *broker.Transactions // what coordinators and partitions say to each other
	// shareStates is the coordinator of the state of share groups that is stored on this node, shareState reads and writes all of it.
	shareStates *share.Coordinator
	shareState  *broker.ShareState
	shares      *sharepartition.Manager
	hanging     *broker.Hanging
	links       *link.Manager
	configs     *broker.Configs
	requests    *requestFigures
	findings    *findings
	starting    startWatch
	deadLetters *broker.DeadLetters
	authorizer  *authorizer // nil: everything is allowed

	// deaf is over when the metadata log has failed, as deafen says: no controller is heard of any more, this node's own or another.
	deaf   context.Context
	deafen context.CancelFunc

	// controllers and brokers are the connections to the other nodes, by node id.
	controllers, brokers *peer.Pool
	others               *controllers // where the controllers are
	remotes              *broker.Peers

	topicKeys, brokerKeys, linkKeys *config.Table
	nodeID                          int32
	static                          map[string]string

	started time.Time
	// retiring says that the node leaves the cluster for good (Retire).
	retiring atomic.Bool

	log   *slog.Logger
	names []string // of the listeners
	limits
	// Connections to the broker and to the controller are counted apart, as in Kafka.
	ofBroker, ofController *listener.Quotas

	gate      atomic.Pointer[api.Table] // of a broker's listener; nil before the node serves
	mu        sync.Mutex
	listeners []*listener.Listener // none before the node serves
}

// bringUp wires the rooms, from the disk upwards:
//
//	sockets bound ▸ directories claimed ▸ metadata read ▸ controller's sockets served ▸ quorum elects ▸ logs recovered ▸ broker
//	unfenced ▸ broker's sockets served
//
// What is started registers what undoes it, so that Close and a start that fails take the same way back. Each step waits only for
// steps before it, on this node or on others: the quorum elects when a majority serves its controllers' sockets.
// Sockets are bound first, since an address in use should be known before anything is touched, and those of clients are served last:
// a client that connects early waits, and then finds a node that is ready.
func (s *Server) bringUp(ctx context.Context) (err error) {
	n := &node{log: s.log, started: time.Now(), ofBroker: listener.NewQuotas(), ofController: listener.NewQuotas()}
	n.census = census.New(census.DefaultLimits, n.started)
	n.deaf, n.deafen = context.WithCancel(context.Background())
	n.findings = newFindings(s, n)
	defer s.watchStart(n)()
	for _, l := range s.cfg.Listeners {
		n.names = append(n.names, l.Name)
	}
	if err := s.bindSockets(); err != nil {
		return err
	}
	if err := s.secure(n); err != nil {
		return err
	}
	s.at("its directories are being looked at")
	if n.dirs, err = s.claimDirectories(); err != nil {
		return err
	}
	s.clusterID = n.dirs.clusterID
	n.budget, n.spare = budget.New(s.cfg.MemoryBudget), s.spare
	s.node = n
	if err := s.observe(n); err != nil {
		return err
	}
	if err := s.connect(n); err != nil {
		return err
	}
	s.contract.watchNames()
	if err := s.noteMissingMetadata(n); err != nil {
		return err
	}
	if err := s.openQuorum(ctx, n); err != nil {
		return err
	}
	if err := s.identifyDirectories(n.dirs); err != nil {
		return err
	}
	s.serve(n, true)
	if err := s.checkMembership(ctx, n); err != nil { // after serve: controllers that start together ask each other
		return err
	}
	empty := n.quorum.EndOffset() == 0
	if err := s.startQuorum(n); err != nil {
		return err
	}
	s.contract.watchCluster(n)
	if !s.cfg.Broker {
		s.awaitVote(ctx, n)
		return nil
	}
	if empty && s.cfg.Controller {
		if err := s.awaitFirstLeader(ctx, n); err != nil {
			return err
		}
	}
	if err := s.startBroker(ctx, n); err != nil {
		return err
	}
	s.awaitVote(ctx, n)
	s.auditAtClose(n, "the last decisions", func() bool { return s.othersTakeNotes(n) }) // after the connections of clients
	s.serve(n, false)
	s.contract.serves(n)
	s.leaveFirst(n)
	return nil
}

// startQuorum lets the quorum elect. A node that is its only voter leads when it returns.
func (s *Server) startQuorum(n *node) error {
	s.at("the quorum elects a leader")
	s.electing.Store(n.quorum)
	if err := n.quorum.Start(); err != nil {
		return err
	}
	if s.cfg.Controller {
		s.background("the announcement of the controller's listeners", func(ctx context.Context) { n.others.announce(ctx, n) })
	}
	s.background("the findings about the cluster", n.findings.run)
	s.onClose("the leadership of the quorum", func(context.Context) error { // while others can still answer
		n.quorum.Resign()
		return nil
	})
	return nil
}

// openQuorum opens the metadata log and makes the controller of it.
func (s *Server) openQuorum(ctx context.Context, n *node) (err error) {
	s.at("the metadata log is being read")
	if n.authorizer, err = newAuthorizer(s.cfg.Static(), s.log); err != nil {
		return err
	}
	publishers := []metadata.Publisher{n.limitConnections, n.findings.publish}
	if s.cfg.Controller {
		publishers = append(publishers, s.watchBrokers(n), func(image *metadata.Image, delta *metadata.Delta) { n.controller.Observe(image, delta) })
	}
	if n.authorizer != nil {
		publishers = append(publishers, n.authorizer.publish)
	}
	if s.cfg.Broker {
		n.broker = s.newBroker(n)
		n.life.Store(n.broker)
		// The broker comes last: it answers the clients that asked for a change, which must be in effect by then.
		publishers = append(publishers, s.cordon, s.contract.publish, n.broker.Publish)
	}
	n.loader = metadata.NewLoader(publishers...)
	machine := &machine{Loader: n.loader, node: n}
	n.nodeID, n.static = s.cfg.NodeID, s.cfg.Static()
	n.addresses.refresher = newRefresher(n.lookUp)
	s.onClose("the limits of connections", func(context.Context) error {
		n.addresses.close()
		return nil
	})
	n.topicKeys, n.brokerKeys, n.linkKeys = topicTable(), s.cfg.values.table, linkTable()
	if n.quorum, err = n.others.open(ctx, n, machine); err != nil {
		return err
	}
	s.onClose("the metadata quorum", func(context.Context) error { return n.quorum.Close() })
	if s.cfg.Controller {
		n.controller = controller.New(controller.Options{NodeID: s.cfg.NodeID, ClusterID: s.clusterID, Quorum: n.quorum, TopicConfigs: n.topicKeys, BrokerConfigs: n.brokerKeys, Static: s.cfg.Static(), Log: s.log,
			LinkConfigs: n.linkKeys, BalanceNewCluster: true, Reach: n.reach, Unclean: n.findings.electedUncleanly})
	}
	s.background("the metadata loader", n.loader.Run)
	if n.controller == nil {
		return nil
	}
	machine.tell(n.controller)
	n.controller.Start()
	s.onClose("the controller", func(context.Context) error {
		n.controller.Close()
		return nil
	})
	return nil
}

// machine is the state machine of the quorum. The loader makes images of what is committed, and the controller gets each image before any
// request that waits for its records is answered.
type machine struct {
	*metadata.Loader
	node *node
}

// tell tells the controller what is committed.
func (m *machine) tell(c *controller.Controller) {
	_, open := m.InTransaction()
	c.Unfinished(open)
	c.Publish(m.Loader.Image(), nil)
}

// Apply implements quorum.StateMachine.
func (m *machine) Apply(baseOffset int64, epoch int32, timestampMs int64, records [][]byte) error {
	if err := m.Loader.Apply(baseOffset, epoch, timestampMs, records); err != nil {
		return err
	}
	if c := m.node.controller; c != nil {
		m.tell(c)
	}
	return nil
}

// Restore implements quorum.StateMachine. The next leader may begin right behind a snapshot, with nothing applied since.
func (m *machine) Restore(endOffset int64, epoch int32, timestampMs int64, records iter.Seq2[[]byte, error]) error {
	if err := m.Loader.Restore(endOffset, epoch, timestampMs, records); err != nil {
		return err
	}
	if c := m.node.controller; c != nil {
		m.tell(c)
	}
	return nil
}

// LeaderChanged implements quorum.StateMachine.
func (m *machine) LeaderChanged(leader, epoch int32) {
	if leader == m.node.nodeID {
		m.drawHistory(epoch)
	}
	if c := m.node.controller; c != nil {
		c.LeaderChanged(leader, epoch)
	}
}

// newBroker makes the broker. Its registration comes from the configuration, and from what recovery finds.
func (s *Server) newBroker(n *node) *broker.Broker {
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

// startBroker recovers the logs and lives: it returns when the controller sends clients here.
func (s *Server) startBroker(ctx context.Context, n *node) error {
	settings, err := replica.ParseBrokerConfig(func(key string) string {
		value, _ := n.brokerKeys.Effective(key, n.layers(n.loader.Image())...) // what was set while it ran holds from the next start on
		return value
	})
	if err != nil {
		return err
	}
	settings.SessionPartitions = int(s.cfg.MemoryBudget / sessionShare)
	n.configs = &broker.Configs{NodeID: s.cfg.NodeID, Topics: n.topicKeys, Static: s.cfg.Static(), Log: s.log}
	tiered, err := s.startTier(n)
	if err != nil {
		return err
	}
	links := s.newLinks(n)
	n.replicas = replica.New(replica.Options{
		NodeID: s.cfg.NodeID, FS: s.fs, Dirs: n.dirs.logs, Locked: true, Cluster: n.broker, Log: s.log, Budget: n.budget, Handles: ownDescriptors().logs,
		TopicConfig: n.configs.OfTopic, Broker: settings, Peers: leaders{n.brokers}, Tier: tiered, Cleaner: n.cleanerConfig, ProducerExpiration: n.producerExpiration,
		Sources: n.links, LinkRate: link.Rate, AskBroker: n.askBroker, OnCut: s.noteCut,
		ArrivalRate: func(image *metadata.Image) int64 { return controller.ArrivalRate(image, n.brokerKeys, n.layers(image)) },
	})
	n.starting.replicas.Store(n.replicas)
	s.onClose("the logs", n.replicas.Close)
	s.watchComparisons(n)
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
	recovered := broker.Recovered{Replicas: n.replicas, Load: n.replicas,
		Coordinators:  []broker.Coordinator{n.shareStates, n.groups, n.txns, n.shares, n.links},
		PreviousEpoch: n.replicas.RegistrationEpoch()}
	for _, d := range online {
		recovered.Online = append(recovered.Online, d.ID)
	}
	s.onClose(theCreation, func(context.Context) error {
		n.replicas.GiveUp()
		return nil
	})
	n.broker.Loaded(recovered)
	s.at("the broker registers with the controller")
	n.starting.registering.Store(true)
	n.broker.Start()
	select {
	case <-n.broker.Ready():
		return nil
	case <-s.failed:
		return s.Err()
	case <-ctx.Done():
		return fmt.Errorf("the broker was not let in by the controller in time: %w", ctx.Err())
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
func (s *Server) startGroups(n *node) error {
	settings, err := group.ParseConfig(s.cfg.values.text)
	if err != nil {
		return err
	}
	n.groups = group.New(group.Options{
		NodeID: s.cfg.NodeID, Config: settings, Log: s.log,
		Open: func(partition, epoch int32) (coordinator.Log, error) {
			return n.replicas.Led(group.Topic, partition, epoch)
		},
		Admit: func(id string, by coordinator.Producer, partition int32, implicit bool, done func(error)) {
			if !implicit && !n.verifiesTransactions() {
				done(nil)
				return
			}
			n.between.Admit(id, txn.Producer(by), []kafka.TopicPartition{{Topic: group.Topic, Partition: partition}}, implicit, func(errs []error) { done(errs[0]) })
		},
		ShareState: n.shareState,
		EndOffsets: n.ends().Of,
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
func (s *Server) startTransactions(n *node) error {
	settings, err := txn.ParseConfig(s.cfg.values.text)
	if err != nil {
		return err
	}
	n.between = &broker.Transactions{NodeID: s.cfg.NodeID, Image: n.loader.Image, Replicas: n.replicas, Groups: n.groups, Remote: n.remotes.At,
		MarkerTimeout: s.cfg.values.millis("request.timeout.ms"), RetryBackoff: settings.RetryBackoff, RetryMost: settings.RetryMost}
	n.txns = txn.New(txn.Options{
		NodeID: s.cfg.NodeID, Config: settings, Log: s.log, ProducerID: n.broker.ProducerID, Markers: n.between,
		Open: func(partition, epoch int32) (coordinator.Log, error) {
			return n.replicas.Led(txn.Topic, partition, epoch)
		},
	})
	n.between.Txns = n.txns
	n.txns.Start()
	n.hanging = &broker.Hanging{Late: n.replicas.LateTransactions, Held: n.txns.Holds, Longest: settings.MaxTimeout, Log: s.log}
	n.hanging.Start()
	s.onClose("the coordinator of transactions", func(context.Context) error {
		n.hanging.Close()
		n.txns.Close()
		return nil
	})
	return nil
}

// sessionShare is for how many bytes of the memory budget fetch sessions may hold one partition: at some 400 bytes for each
// they come to a fifth of it.
const sessionShare = 2048

// leaveTimeout bounds a controlled shutdown: it hands over what can be handed over.
const leaveTimeout = 5 * time.Second

// layers are where this node's settings come from, the most specific first.
func (n *node) layers(image *metadata.Image) []config.Layer {
	return (&broker.Configs{NodeID: n.nodeID, Static: n.static}).Layers(image)
}

// serve starts accepting connections on the listeners of the controller, or on those of the broker.
func (s *Server) serve(n *node, controllers bool) {
	options := api.Options{NodeID: s.cfg.NodeID, ClusterID: s.clusterID, Image: n.loader.Image, Quorum: n.quorum, Features: metadata.ServedFeatures(),
		ControllerEndpoints: s.endpoints(true), TopicConfigs: n.topicKeys, BrokerConfigs: n.brokerKeys, LinkConfigs: n.linkKeys,
		GroupConfigs: config.NewTable(controller.GroupKeys()...), ClientMetricsConfigs: config.NewTable(controller.ClientMetricsKeys()...), Static: s.cfg.Static(), Log: s.log,
		AutoAdvertised: func(name string) bool { return s.autoAdvertised(name) }, Version: s.version, Started: n.started, Findings: n.findings}
	options.Metrics = n.writeMetrics
	if n.authorizer != nil {
		options.Authorizer = n.authorizer
	}
	ofController := options
	decider := deciding{n.controller, n.quorum, n.findings}
	ofController.Founder = func(r *wire.FoundQuorumRequest) *wire.FoundQuorumResponse { return n.others.answerFounder(n, r) }
	ofController.Forwarder, ofController.Decider, ofController.OpenEnvelope = direct{decider}, decider, broker.OpenEnvelope
	v := s.cfg.values
	n.lookUp(context.Background())
	schemas := newSchemaCheck(v)
	s.onClose("the client of the schema registry", func(context.Context) error { schemas.close(); return nil })
	for _, k := range s.sockets {
		if k.cfg.Controller != controllers {
			continue
		}
		var gate *api.Table
		if k.cfg.Controller {
			gate = api.NewController(ofController)
		} else {
			options.Image, options.Forwarder, options.Replicas, options.ProducerID, options.Groups = n.broker.Image, n.broker, n.replicas, n.broker.ProducerID, n.groups
			options.Txns, options.Transactions, options.ShareStates, options.Shares = n.txns, n.between, n.shareStates, n.shares
			options.Schemas, options.Links, options.Census = schemas, n.links, n.census
			options.AskController = n.askController
			gate = api.New(options)
			n.gate.Store(gate)
		}
		var handler listener.Handler = gate
		if k.sasl != nil {
			handler = gate.Behind(k.sasl)
		}
		if k.tls != nil {
			k.tls.Refresh() // by the metadata
		}
		if f := k.founding; f != nil {
			f.full = handler
			close(f.ready)
			s.onClose("the connections of "+k.cfg.Name, f.listener.Close) // before what they need now
		} else {
			s.listen(n, k, handler)
		}
		s.log.Info("listening", "listener", k.cfg.Name, "address", k.tcp.Addr())
		if controllers && (len(s.cfg.Voters) > 1 || len(s.cfg.ControllerServers) > 1) && k.cfg.Protocol == "PLAINTEXT" && !ownMachine(k.cfg.Host) {
			s.log.Warn("the controller's listener has no authentication: a client that reaches it can change the cluster. Let only the nodes of the cluster reach it, or give it the security protocol SASL_SSL", "listener", k.cfg.Name)
		}
	}
}

// listen takes the connections of a listener.
func (s *Server) listen(n *node, k *socket, handler listener.Handler) *listener.Listener {
	v, quotas, clients := s.cfg.values, n.ofBroker, n.census
	if k.cfg.Controller {
		quotas, clients = n.ofController, nil
	}
	var secure listener.Secure
	if k.tls != nil {
		secure = k.tls
	}
	loginBytes := 0
	if k.sasl != nil {
		loginBytes = max(1, int(v.int("sasl.server.max.receive.size")))
	}
	l := listener.New(listener.Config{Name: k.cfg.Name, Controller: k.cfg.Controller, Proxy: k.cfg.Proxy, MaxRequestBytes: int(v.int("socket.request.max.bytes")), IdleTimeout: v.millis("connections.max.idle.ms"),
		TLS: secure, LoginBytes: loginBytes, RejectDelay: v.millis("connection.failed.authentication.delay.ms"),
		Quotas: quotas, Protected: s.cfg.protected(k.cfg), Budget: n.budget, Census: clients, Observe: n.requests.observe, Log: s.log}, handler)
	n.mu.Lock()
	n.listeners = append(n.listeners, l)
	n.mu.Unlock()
	s.onClose("the connections of "+k.cfg.Name, l.Close)
	for _, accept := range []net.Listener{k.tcp, k.memory} {
		go func() {
			if err := l.Serve(accept); err != nil {
				s.fail(fmt.Errorf("the listener %s has ended: %w", k.cfg.Name, err))
			}
		}()
	}
	return l
}

// leaveFirst has a clean stop begin with what others depend on, while everything serves.
func (s *Server) leaveFirst(n *node) {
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

// direct is api.Forwarder on the controller itself.
type direct struct{ deciding }

func (d direct) Forward(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, error) {
	return d.Handle(ctx, caller, request, version)
}

// autoAdvertised reports whether a listener advertises to each client the address that it connected to.
func (s *Server) autoAdvertised(name string) bool {
	for _, k := range s.sockets {
		if k.cfg.Name == name {
			return k.cfg.Advertise.Host == ""
		}
	}
	return false
}

// observe opens the HTTP port, if there is to be one.
func (s *Server) observe(n *node) error {
	n.requests = &requestFigures{}
	groups := func() *group.Coordinator {
		if s.phaseNow() != serving {
			return nil
		}
		return n.groups
	}
	figures := newFigures(s, n, groups)
	n.registry = sync.OnceValue(func() *prometheus.Registry { return newRegistry(figures) })
	if s.cfg.HTTP == "" && s.around.http == nil {
		return nil
	}
	certificate, err := s.cfg.certificate()
	if err != nil {
		return err
	}
	l, err := s.httpSocket()
	if err != nil {
		return err
	}
	s.observer = s.newObserver(l, certificate, n.registry(), groups)
	s.onClose("the HTTP port", closing(s.observer))
	return nil
}

func (s *Server) phaseNow() phase {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.phase
}

// unready says why clients should not be sent to a node that serves.
func (n *node) unready() []string {
	why := append([]string(nil), n.dirs.lost...)
	if n.broker != nil {
		why = append(why, n.broker.Unready()...)
	}
	if n.replicas != nil {
		for _, d := range n.replicas.Dirs() {
			switch {
			case d.Offline:
				why = append(why, fmt.Sprintf("the log directory %s has failed and is offline", d.Path))
			case d.Full:
				why = append(why, fmt.Sprintf("the disk of the log directory %s is full: writes are refused until space is free", d.Path))
			}
		}
	}
	if leader, _ := n.quorum.Leader(); leader == kafka.NoNode {
		why = append(why, "the metadata quorum has no leader")
	}
	return why
}

// namedBroken is how many partitions an answer about the state of the node names.
const namedBroken = 20

// impaired says which partitions this node should serve and cannot. The others are served, so clients are sent here all the
// same: for these there is no other place to be sent to.
func (s *Server) impaired(shows func(topic string) bool) (what []string) {
	if s.phaseNow() != serving || s.node.replicas == nil {
		return nil
	}
	broken := s.node.replicas.Broken()
	for _, p := range broken {
		if len(what) < namedBroken && shows(p.Topic) {
			const offline = "the partition %s is offline: its log is damaged or could not be created, the log of the broker says which"
			what = append(what, fmt.Sprintf(offline, p))
		}
	}
	return withRest(what, len(broken), "partitions", "offline")
}

// withRest adds a line that counts what the others do not name.
func withRest(named []string, total int, things, state string) []string {
	switch {
	case total == len(named):
		return named
	case len(named) == 0:
		return []string{fmt.Sprintf("%s that are %s: %d; a user who may describe their topics gets the names", things, state, total)}
	}
	return append(named, fmt.Sprintf("and %d more %s", total-len(named), things))
}

// behind lists what this node has not caught up on after a start: replicas that are not in sync, and its vote. Replicas that a reassignment
// adds or removes do not count.
func (s *Server) behind(shows func(topic string) bool) (what []string) {
	if s.phaseNow() != serving {
		return nil // which Unready says
	}
	n, me := s.node, s.cfg.NodeID
	if s.seeksVote(n) {
		what = append(what, "this controller has no vote in the metadata quorum yet")
	} else if lost := s.lostVote(n); lost != "" {
		what = append(what, lost)
	}
	if !s.cfg.Broker {
		return what
	}
	var named []string
	late := 0
	for t := range n.broker.Image().Topics() {
		for i, p := range t.Partitions {
			if !lags(p, me) {
				continue
			}
			if late++; len(named) < namedBroken && shows(t.Name) {
				named = append(named, fmt.Sprintf("the replica of %s-%d is not in sync", t.Name, i))
			}
		}
	}
	return append(what, withRest(named, late, "replicas", "not in sync")...)
}

// lags reports whether a broker has a replica of the partition that should be in sync and is not.
func lags(p *metadata.Partition, broker int32) bool {
	return p.HasReplica(broker) && !slices.Contains(p.ISR, broker) && !slices.Contains(p.Adding, broker) && !slices.Contains(p.Removing, broker)
}

// bindSockets takes the address of every listener. Nothing is served on them yet.
func (s *Server) bindSockets() error {
	for _, cfg := range s.cfg.Listeners {
		tcp, err := s.socketOf(cfg)
		if err != nil {
			return err
		}
		k := &socket{cfg: cfg, tcp: tcp, memory: newMemoryListener(tcp.Addr())}
		s.sockets = append(s.sockets, k)
		s.onClose("the listener "+cfg.Name, func(context.Context) error {
			k.memory.Close()
			if err := k.tcp.Close(); !errors.Is(err, net.ErrClosed) {
				return err
			}
			return nil
		})
	}
	bound := slices.Clone(s.sockets)
	s.bound.Store(&bound)
	return nil
}

// socketOf takes the address of a listener.
func (s *Server) socketOf(cfg Listener) (net.Listener, error) {
	if !s.noSockets {
		return bind(cfg.Name, cfg.Address())
	}
	ip := net.ParseIP(cfg.Host)
	if ip == nil || ip.IsUnspecified() {
		ip = net.IPv4(127, 0, 0, 1)
	}
	port := cfg.Port
	if port == 0 {
		port = 9092 + len(s.sockets) // a made-up port: this listener binds no socket
	}
	return newMemoryListener(&net.TCPAddr{IP: ip, Port: port}), nil
}

// endpoints is what the broker registers: for each listener that is advertised the address to tell. An automatic
// one is the host that was bound, or the name of this machine where every interface was.
func (s *Server) endpoints(ofController bool) []metadata.Endpoint {
	var all []metadata.Endpoint
	for _, k := range s.sockets {
		if k.cfg.Controller != ofController || k.cfg.Hidden {
			continue
		}
		e := metadata.Endpoint{Name: k.cfg.Name, Host: k.cfg.Advertise.Host, Port: uint16(k.cfg.Advertise.Port), Protocol: protocolIDs[k.cfg.Protocol]}
		if e.Host == "" {
			if e.Host = k.cfg.Host; wildcard(e.Host) {
				e.Host = hostname()
			}
		}
		if e.Port == 0 {
			e.Port = boundPort(k.tcp)
		}
		all = append(all, e)
	}
	return all
}

// protocolIDs are the numbers of the security protocols in registrations.
var protocolIDs = map[string]int16{"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}

// hostname is the name of this machine, for others to find it by.
func hostname() string {
	if name, err := os.Hostname(); err == nil && name != "" {
		return name
	}
	return "localhost"
}

func boundPort(l net.Listener) uint16 {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	n, _ := strconv.ParseUint(port, 10, 16)
	return uint16(n)
}
