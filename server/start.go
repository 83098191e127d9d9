package server

import (
	"context"
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/audit"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/clientstats"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/letterstore"
	"github.com/millrace-io/millrace/server/internal/link"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/observe/metrics"
	"github.com/millrace-io/millrace/server/internal/observe/watch"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/schemacheck"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// node is the components of a running node.
type node struct {
	outgoing []observe.ListenerTLS // of the connections to other nodes

	budget     *budget.Budget
	census     *clientstats.Census
	spare      int // file descriptors that are reserved for uses other than connections and logs
	dirs       *claimedDirs
	quorum     *quorum.Node
	loader     *metadata.Loader
	controller *controller.Controller // nil without the role of a controller
	replicas   *replica.Manager       // nil without the role of a broker
	broker     *broker.Broker         // nil without the role of a broker
	groups     *group.Coordinator
	txns       *txn.Coordinator
	between    *broker.Transactions // carries the transaction requests between coordinators and partitions
	// shareStates is this node's share coordinator. shareState reads and writes share group state at the coordinator of any broker.
	shareStates *share.Coordinator
	shareState  *broker.ShareState
	shareStarts *broker.ShareStarts
	shares      *sharepartition.Manager
	hanging     *broker.Hanging
	links       *link.Manager
	configs     *broker.Configs
	metrics     *metrics.Collector
	findings    *watch.Watcher
	deadLetters *broker.DeadLetters
	letters     *letterstore.Store
	schemas     *schemacheck.Validator
	authorizer  *audit.Authorizer // nil: everything is allowed
	audit       *audit.Writer     // nil without audit.topic

	// deaf is canceled, by deafen, when the metadata log has failed. The node then hears from no controller, neither its own nor another.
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
	stage   observe.Stage
	// retiring says that the node leaves the cluster for good (Retire).
	retiring atomic.Bool

	log   *slog.Logger
	names []string // of the listeners
	limits
	// Connections to the broker and to the controller are counted apart, as in Kafka.
	ofBroker, ofController *listener.Quotas

	gate      atomic.Pointer[api.Table] // the request handlers of a broker's listener; nil before the node serves
	listeners []*listener.Listener      // none before the node serves
}

// bringUp wires the components, from the disk upwards:
//
//	sockets bound ▸ directories claimed ▸ metadata read ▸ controller's sockets served ▸ quorum elects ▸ logs recovered ▸ broker
//	unfenced ▸ broker's sockets served
//
// What is started registers what undoes it, so that Close and a start that fails take the same way back. Each step waits only for
// steps before it, on this node or on others: the quorum elects when a majority serves its controllers' sockets.
// Sockets are bound first, since an address in use should be known before anything is touched, and those of clients are served last:
// a client that connects early waits, and then finds a node that is ready.
func (s *instance) bringUp(ctx context.Context) (err error) {
	n := &node{log: s.log, started: time.Now(), ofBroker: listener.NewQuotas(), ofController: listener.NewQuotas()}
	n.census = clientstats.New(clientstats.DefaultLimits, n.started)
	n.deaf, n.deafen = context.WithCancel(context.Background())
	s.publishParts(n)
	n.findings = watch.New(s)
	defer n.findings.WatchStart()()
	for _, l := range s.cfg.Listeners {
		n.names = append(n.names, l.Name)
	}
	n.clustered = s.cfg.clustered()
	if err := ownDescriptors().checkForCluster(); n.clustered && err != nil {
		return err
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
	if err := s.startMonitoring(n); err != nil {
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
	s.auditAtClose(n, "the last decisions", n.audit.OthersCanLead) // after the connections of clients
	s.serve(n, false)
	s.background("the check whether the broker was replaced", n.watchStanding)
	s.contract.serves(n)
	s.leaveFirst(n)
	return nil
}

// startQuorum lets the quorum elect. A node that is its only voter leads when it returns.
func (s *instance) startQuorum(n *node) error {
	s.at("the quorum elects a leader")
	n.stage = observe.Electing
	s.publishParts(n)
	if err := n.quorum.Start(); err != nil {
		return err
	}
	if s.cfg.Controller {
		s.background("the announcement of the controller's listeners", func(ctx context.Context) { n.others.announce(ctx, n) })
	}
	if n.clustered {
		s.background("the search for voters that have moved", func(ctx context.Context) { n.others.followMoves(ctx, n) })
	}
	s.background("the findings about the cluster", n.findings.Run)
	s.onClose("the leadership of the quorum", func(context.Context) error { // while others can still answer
		n.quorum.Resign()
		return nil
	})
	return nil
}

// openQuorum opens the metadata log and makes the controller of it.
func (s *instance) openQuorum(ctx context.Context, n *node) (err error) {
	s.at("the metadata log is being read")
	if n.authorizer, err = audit.NewAuthorizer(s.cfg.Static(), s.log); err != nil {
		return err
	}
	publishers := []metadata.Publisher{n.limitConnections, n.dropStaleConnections(), n.findings.Publish}
	if s.cfg.Controller {
		publishers = append(publishers, s.watchBrokers(n), func(image *metadata.Image, delta *metadata.Delta) { n.controller.ObserveCancellations(image, delta) })
	}
	if n.authorizer != nil {
		publishers = append(publishers, n.authorizer.Publish)
	}
	if s.cfg.Broker {
		n.broker = s.newBroker(n)
		s.startAudit(n)
		n.schemas = schemacheck.New(schemacheck.Options{NodeID: s.cfg.NodeID, Setting: s.cfg.values.lookup, Budget: n.budget})
		s.onClose("the client of the schema registry", func(context.Context) error {
			n.schemas.Close()
			return nil
		})
		// The broker comes last: it answers the clients that asked for a change, which must be in effect by then.
		publishers = append(publishers, s.cordon, s.contract.publish, n.schemas.Publish, n.broker.Publish)
	}
	n.loader = metadata.NewLoader(publishers...)
	machine := &stateMachine{Loader: n.loader, node: n}
	n.nodeID, n.static = s.cfg.NodeID, s.cfg.Static()
	n.addresses.refresher = newRefresher(n.lookUp)
	s.onClose("the limits of connections", func(context.Context) error {
		n.addresses.close()
		return nil
	})
	n.topicKeys, n.brokerKeys, n.linkKeys = topicTable(), s.cfg.values.table, linkTable()
	s.publishParts(n)
	if n.quorum, err = n.others.open(ctx, n, machine); err != nil {
		return err
	}
	s.onClose("the metadata quorum", func(context.Context) error { return n.quorum.Close() })
	if s.cfg.Controller {
		n.controller = controller.New(controller.Options{NodeID: s.cfg.NodeID, ClusterID: s.clusterID, Quorum: n.quorum, TopicConfigs: n.topicKeys, BrokerConfigs: n.brokerKeys, Static: s.cfg.Static(), Log: s.log,
			LinkConfigs: n.linkKeys, BalanceNewCluster: true, ProbeBroker: n.reach, OnUncleanElection: n.findings.ElectedUncleanly})
	}
	s.publishParts(n)
	s.background("the metadata loader", n.loader.Run)
	if n.controller == nil {
		return nil
	}
	machine.notifyCommitted(n.controller)
	n.controller.Start()
	s.onClose("the controller", func(context.Context) error {
		n.controller.Close()
		return nil
	})
	return nil
}

// stateMachine is the state machine of the quorum. The loader makes images of what is committed, and the controller gets each image before any
// request that waits for its records is answered.
type stateMachine struct {
	*metadata.Loader
	node *node
}

// notifyCommitted tells the controller what is committed.
func (m *stateMachine) notifyCommitted(c *controller.Controller) {
	_, open := m.InTransaction()
	c.SetOpenTransaction(open)
	c.Publish(m.Loader.Image(), nil)
}

// Apply implements quorum.StateMachine.
func (m *stateMachine) Apply(baseOffset int64, epoch int32, timestampMs int64, records [][]byte) error {
	before := m.Image()
	if err := m.Loader.Apply(baseOffset, epoch, timestampMs, records); err != nil {
		return err
	}
	if before.Offset() < 0 {
		m.reportDroppedUsers(before)
	}
	if c := m.node.controller; c != nil {
		m.notifyCommitted(c)
	}
	return nil
}

// Restore implements quorum.StateMachine. The next leader may begin right behind a snapshot, with nothing applied since.
func (m *stateMachine) Restore(endOffset int64, epoch int32, timestampMs int64, records iter.Seq2[[]byte, error]) error {
	if err := m.Loader.Restore(endOffset, epoch, timestampMs, records); err != nil {
		return err
	}
	if c := m.node.controller; c != nil {
		m.notifyCommitted(c)
	}
	return nil
}

// LeaderChanged implements quorum.StateMachine.
func (m *stateMachine) LeaderChanged(leader, epoch int32) {
	if leader == m.node.nodeID {
		m.drawHistory(epoch)
	}
	if c := m.node.controller; c != nil {
		c.LeaderChanged(leader, epoch)
	}
}

// layers are where this node's settings come from, the most specific first.
func (n *node) layers(image *metadata.Image) []config.Layer {
	return (&broker.Configs{NodeID: n.nodeID, Static: n.static}).Layers(image)
}
