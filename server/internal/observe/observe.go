// Package observe defines what monitoring may read of a node.
//
// Its subpackages do the monitoring: watch produces findings, metrics produces Prometheus metrics, and endpoint serves both over HTTP.
// They also run while the node starts, so they reach its components only through [Parts].
package observe

import (
	"log/slog"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/network/expiry"
	"github.com/millrace-io/millrace/internal/rules/finding"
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
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/schemacheck"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Node is a node as monitoring sees it. Any goroutine may call its methods at any time.
type Node interface {
	// Parts returns the components that exist so far. It never returns nil.
	Parts() *Parts
	// Serving reports whether startup has completed and the shutdown has not begun. If so, later calls of Parts return every component.
	Serving() bool
	// StartStep describes the current step of the node's startup.
	StartStep() string
	// Err returns why the node cannot continue, or nil.
	Err() error
	// Unready returns the reasons why clients should not be sent to the node.
	Unready() []string
	// Impaired describes the partitions that the node should serve and cannot. It names only the topics that shows accepts.
	Impaired(shows func(topic string) bool) []string
	// Behind describes what the node has not caught up on. It names only the topics that shows accepts.
	Behind(shows func(topic string) bool) []string
	// Checks evaluates the production checklist for the node's current settings. It returns nil unless the node is serving.
	Checks() finding.Checks
	// HTTPStores reads the certificates of the HTTP port and of the schema registry's client.
	HTTPStores(owner string) []expiry.Stores
}

// Options are the facts about a node that are known before it starts.
type Options struct {
	NodeID                 int32
	Version                string // of the software
	KafkaLevel             string
	IsBroker, IsController bool
	LogDirs                []string
	MetadataLogDir         string
	PartitionMetrics       bool              // metrics.partitions
	Static                 map[string]string // the properties file
	ClockOffset            time.Duration     // added to the time that the node tells others; zero except in tests
	FS                     vfs.FS
	Log                    *slog.Logger
	Board                  *finding.Board
}

// Stage is how far the startup of a node has come.
type Stage uint8

// The stages, in their order. A node without the broker role ends at Electing.
const (
	Opening     Stage = iota // the directories and the metadata log are being opened
	Electing                 // the quorum has been started
	Registering              // the broker has been started
)

// Parts is an immutable snapshot of the components of a node. Startup publishes a new one after each step. A component is nil until it has been
// created, and stays nil if the node lacks its role.
type Parts struct {
	Options
	Started time.Time
	Stage   Stage

	MetadataDirID kafka.DirectoryID
	UnusableDirs  map[string]error // the log directories that were missing or failed at the start, by path
	Budget        *budget.Budget
	Census        *clientstats.Census
	Schemas       *schemacheck.Validator
	Authorizer    *audit.Authorizer // nil if everything is allowed
	Listeners     []*listener.Listener
	Certificates  []ListenerTLS
	TopicKeys     *config.Table
	BrokerKeys    *config.Table

	Controllers *peer.Pool
	Brokers     *peer.Pool
	Remotes     *broker.Peers
	Active      *broker.Active
	Quorum      *quorum.Node
	Loader      *metadata.Loader
	Controller  *controller.Controller

	Broker      *broker.Broker
	Replicas    *replica.Manager
	Groups      *group.Coordinator
	Txns        *txn.Coordinator
	Hanging     *broker.Hanging
	ShareStates *share.Coordinator
	Shares      *sharepartition.Manager
	DeadLetters *broker.DeadLetters
	Letters     *letterstore.Store
	Links       *link.Manager
	Configs     *broker.Configs
}

// ListenerTLS is the TLS configuration of a listener.
type ListenerTLS struct {
	Name string
	TLS  *login.TLS
}

// Ends asks the leaders of partitions for their end offsets.
func (p *Parts) Ends() *broker.Ends {
	return &broker.Ends{NodeID: p.NodeID, Image: p.Loader.Image, Here: p.Replicas.ListClientOffsets, Peers: p.Remotes}
}

// Obstacle returns why the node has no leader of the metadata quorum, if more is known than that a majority is missing.
func (p *Parts) Obstacle() string {
	if p.Stage < Electing {
		return ""
	}
	return p.Quorum.Obstacle()
}

// ServingGroups returns the group coordinator of a broker that serves, or nil.
func ServingGroups(n Node) *group.Coordinator {
	if !n.Serving() {
		return nil
	}
	return n.Parts().Groups
}

// GroupTimeout is how long monitoring waits for the coordinators. It is half of the default scrape timeout of Prometheus.
const GroupTimeout = 5 * time.Second
