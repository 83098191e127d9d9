package api

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/clientstats"
	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/letterstore"
	"github.com/millrace-io/millrace/server/internal/link"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/schemacheck"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// Forwarder sends a request to the active controller on behalf of its caller. The broker implements it, and on a controller's listener the
// controller itself does.
type Forwarder interface {
	// Forward returns the controller's answer. An error carries the code to answer with instead.
	Forward(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, error)
}

// Authorizer decides which operations a caller may perform. Without one, everything is allowed.
type Authorizer interface {
	Allowed(caller controller.Caller, operation ACLOperation, resource ACLResource, name string) bool
	// Shows is like Allowed, but is not audited. It decides what a response shows the caller, such as the resources in a list or its
	// authorized operations.
	Shows(caller controller.Caller, operation ACLOperation, resource ACLResource, name string) bool
	// AllowedAny reports whether the caller may do something with at least one resource of a kind, whichever it is.
	AllowedAny(caller controller.Caller, operation ACLOperation, resource ACLResource) bool
	// Listed is called when the caller asks for all resources of a kind, of which it gets those that Shows allows.
	Listed(caller controller.Caller, resource ACLResource)
}

// Options are the components and settings that the handlers use.
type Options struct {
	NodeID    int32
	ClusterID string
	// Version is that of the software, and Started when this node was started.
	Version string
	Started time.Time
	// Metrics writes the page /metrics; nil while the node has none.
	Metrics func(io.Writer) error
	// Image returns the metadata as all components of this node have it.
	Image     func() *metadata.Image
	Forwarder Forwarder
	Quorum    *quorum.Node
	// Decider and OpenEnvelope are set on a controller, and handle the requests that other nodes forward.
	Decider      Decider
	OpenEnvelope func(*wire.EnvelopeRequest) (controller.Caller, wire.Message, wire.RequestHeader, error)
	// Features are the levels that this build supports.
	Features map[string]metadata.FeatureRange

	// Founder answers a controller that has no metadata; nil on a broker.
	Founder func(*wire.FoundQuorumRequest) *wire.FoundQuorumResponse

	// ControllerEndpoints are the listeners of this node as a controller.
	ControllerEndpoints []metadata.Endpoint
	// SendToController sends a request to another controller. It is nil on a controller's own listeners.
	SendToController func(ctx context.Context, node int32, request wire.Message) (wire.Message, error)

	// Replicas and ProducerID are a broker's.
	Replicas   *replica.Manager
	ProducerID func(ctx context.Context) (int64, error)
	Groups     *group.Coordinator
	Txns       *txn.Coordinator
	// Transactions is how partitions and coordinators talk about transactions.
	Transactions Transactions
	// ShareStates keeps the state of share groups that is stored on this node.
	ShareStates *share.Coordinator
	// Shares has the share partitions and share sessions.
	Shares *sharepartition.Manager
	// Letters has the dead letters of share groups without a dead-letter topic; nil on a controller.
	Letters *letterstore.Store
	// RecordShareStarts stores where share groups start that were just configured; nil on a controller.
	RecordShareStarts func(groups []string)
	// Links and Census are a broker's.
	Links  *link.Manager
	Census *clientstats.Census
	// Budget pays for records that are converted or decompressed. A broker needs it.
	Budget *budget.Budget

	TopicConfigs, BrokerConfigs, GroupConfigs, ClientMetricsConfigs, LinkConfigs *config.Table
	// Static is the properties file.
	Static map[string]string
	// PlainPassword says where the node has a PLAIN password of a user, or returns "". It may be nil.
	PlainPassword func(user string) string
	// AutoAdvertised says that a listener tells each client the address it came in on (advertised.listeners=auto).
	AutoAdvertised func(listener string) bool

	Authorizer Authorizer
	Findings   Findings
	// Schemas is a broker's.
	Schemas *schemacheck.Validator
	Log     *slog.Logger
	// LogLevel is what DescribeConfigs shows. By default it is the level of Log.
	LogLevel *LogLevel
}

// Table routes the requests of a listener; it is a listener.Handler.
type Table struct {
	o        Options
	ofBroker bool
	opened   time.Time // when the table was made, and its listener began to serve
	handlers [wire.KeyUnregisterController + 1]handler
	versions []wire.ApiVersionsResponseApiKeys // what ApiVersions lists
	reach    reach
	creating creations
	// streamsRefusals are of internal topics of Kafka Streams applications.
	streamsRefusals creationRefusals
	later           listener.Handler // for requests without a handler; nil: they end the connection
	// groupCreation, txnCreation, shareCreation and lettersCreation are those of the internal topics.
	groupCreation, txnCreation, shareCreation, lettersCreation creation

	wide       chan struct{} // holds a token for each request about many partitions that is at work
	converting chan struct{} // holds a token for each old Fetch that converts records
	noise      listener.LogLimiter
	// produceCalls is not shared with other nodes of the process: a call keeps its timer, which may belong to a testing/synctest bubble.
	produceCalls sync.Pool
}

// complain logs an error that a client may cause as often as it likes.
func (t *Table) complain(message string, args ...any) {
	t.noise.Log(t.o.Log, slog.LevelError, message, args...)
}

// setting is the effective value of a broker's setting, number one that is a whole number.
func (t *Table) setting(key string) string {
	value, _ := t.o.BrokerConfigs.Effective(key, config.Layer{Source: config.SourceStaticBroker, Values: t.o.Static})
	return value
}

func (t *Table) number(key string) int64 {
	n, err := strconv.ParseInt(t.setting(key), 10, 64)
	if err != nil {
		panic("api: the setting " + key + " was not checked at start: " + err.Error())
	}
	return n
}

// manyPartitions is from how many partitions on a request waits for a token, and a Produce must have something for each.
const manyPartitions = 1024

// token waits until few enough requests about many partitions are at work. A client asks for the metadata of everything in
// a few bytes, again and again; half of the processors answer such clients and the others are there for the rest, the
// node's own heartbeats among them. The caller gives the token back by calling what it gets.
func (t *Table) token(partitions int) (back func()) {
	if partitions < manyPartitions {
		return func() {}
	}
	t.wide <- struct{}{}
	return func() { <-t.wide }
}

// handler completes a request, or arranges for it to be completed later.
type handler func(t *Table, r *listener.Request)

// call is a request on its way through a handler.
type call struct {
	*listener.Request
	context.Context
	image *metadata.Image
	t     *Table
	// back gives back the token of a request about many partitions, when it is answered.
	back func()
	// confirmed is set for a held request (coordinates.go).
	confirmed replica.Confirmation
}

// caller identifies the client for the controller and the authorizer.
func (c *call) caller() controller.Caller {
	return controller.Caller{Principal: c.Conn.Principal, ClientID: c.Header.ClientID, Host: host(c.Conn.Remote), Listener: c.Conn.Listener, ViaBroker: c.t.ofBroker, Broker: c.t.o.NodeID}
}

// version is the version of the request.
func (c *call) version() int16 { return c.Header.Version }

// synchronous makes a handler from a function that returns its response at once.
func synchronous[M any, P interface {
	*M
	wire.Message
}](f func(c *call, request P) wire.Message) handler {
	return func(t *Table, r *listener.Request) {
		request := P(new(M))
		if err := wire.DecodeRequest(request, r.Header.Version, r.Body); err != nil {
			r.Fail(err)
			return
		}
		respond(r, f(&call{Request: r, Context: context.Background(), image: t.o.Image(), t: t}, request))
	}
}

// blocking makes a handler of a function that may take its time: it runs on a goroutine of its own, and its context
// ends when the client goes away.
func blocking[M any, P interface {
	*M
	wire.Message
}](f func(c *call, request P) wire.Message) handler {
	return func(t *Table, r *listener.Request) {
		request := P(new(M))
		if err := wire.DecodeRequest(request, r.Header.Version, r.Body); err != nil {
			r.Fail(err)
			return
		}
		ctx, cancel := context.WithCancel(context.Background())
		r.OnClose(cancel)
		c := &call{Request: r, Context: ctx, image: t.o.Image(), t: t, back: func() {}}
		go func() {
			defer cancel()
			defer func() { c.back() }()
			defer t.failOnPanic(r)
			respond(r, f(c, request))
		}()
	}
}

// failOnPanic is deferred by a goroutine that runs a request, so that a panic costs the connection and not the node.
func (t *Table) failOnPanic(r *listener.Request) {
	if p := recover(); p != nil {
		// Verdict: harmless.
		t.o.Log.Error("a request ended in a panic; its connection is closed. Report this as a bug", logged.RequestPanicked,
			"api", r.Header.Key, "version", r.Header.Version, "panic", p)
		r.Fail(fmt.Errorf("%s version %d ended in a panic: %v", r.Header.Key, r.Header.Version, p))
	}
}

// listing makes a handler of a function that answers at once, unless it may have to search in object storage.
func listing[M any, P interface {
	*M
	wire.Message
}](f func(c *call, request P) wire.Message) handler {
	atOnce, later := synchronous(f), blocking(f)
	return func(t *Table, r *listener.Request) {
		if t.o.Replicas.Tiered() {
			later(t, r)
			return
		}
		atOnce(t, r)
	}
}

// deferred makes a handler of a function that answers when it can: before it returns, or later from any goroutine.
func deferred[M any, P interface {
	*M
	wire.Message
}](f func(c *call, request P, respond func(wire.Message))) handler {
	return func(t *Table, r *listener.Request) {
		request := P(new(M))
		if err := wire.DecodeRequest(request, r.Header.Version, r.Body); err != nil {
			r.Fail(err)
			return
		}
		c := &call{Request: r, Context: context.Background(), image: t.o.Image(), t: t}
		f(c, request, func(response wire.Message) { respond(r, response) })
	}
}

// respond completes a request with a message; nil closes the connection.
func respond(r *listener.Request, response wire.Message) {
	if response == nil {
		r.Fail(fmt.Errorf("%s version %d holds a value that does not exist", r.Header.Key, r.Header.Version))
		return
	}
	r.Complete(wire.MessageResponse(r.Header.Key, r.Header.Version, r.Header.CorrelationID, response))
}

// New returns the gate of a broker's listeners.
func New(o Options) *Table {
	t := &Table{o: o, ofBroker: true}
	for key, h := range brokerHandlers() {
		t.handlers[key] = h
	}
	return t.ready()
}

// NewController returns the gate of a controller's listeners.
func NewController(o Options) *Table {
	t := &Table{o: o}
	for key, h := range controllerHandlers() {
		t.handlers[key] = h
	}
	return t.ready()
}

func (t *Table) ready() *Table {
	t.opened = time.Now()
	t.wide = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))
	t.converting = make(chan struct{}, max(2, codecs.Limit()/2))
	if t.o.Log == nil {
		t.o.Log = slog.New(slog.DiscardHandler)
	}
	if t.o.LogLevel == nil {
		t.o.LogLevel = NewLogLevel(t.o.Log, t.o.NodeID)
	}
	for _, info := range wire.APIs() {
		if t.handlers[info.Key] == nil {
			continue
		}
		low := info.MinVersion
		if !t.ofBroker && info.Key == wire.KeyFetch {
			low = info.Key.Baseline() // the metadata log is never converted
		}
		t.versions = append(t.versions, wire.ApiVersionsResponseApiKeys{ApiKey: int16(info.Key), MinVersion: low, MaxVersion: info.MaxVersion})
	}
	slices.SortFunc(t.versions, func(a, b wire.ApiVersionsResponseApiKeys) int { return int(a.ApiKey) - int(b.ApiKey) })
	t.reach.log = t.o.Log
	return t
}

// sharedHandlers lists what brokers and controllers answer alike.
func sharedHandlers() map[wire.APIKey]handler {
	return map[wire.APIKey]handler{
		wire.KeyApiVersions:                  synchronous(apiVersions),
		wire.KeyCreateTopics:                 blocking(createTopicsWithin),
		wire.KeyDeleteTopics:                 blocking(deleteTopicsWithin),
		wire.KeyCreatePartitions:             blocking(createPartitionsWithin),
		wire.KeyDescribeConfigs:              deferred(describingConfigs),
		wire.KeyAlterConfigs:                 blocking(alterConfigs),
		wire.KeyIncrementalAlterConfigs:      blocking(alterConfigsWithPreview),
		wire.KeyDescribeCluster:              blocking(describeCluster),
		wire.KeyDescribeQuorum:               synchronous(describeQuorum),
		wire.KeyElectLeaders:                 blocking(electLeaders),
		wire.KeyUpdateFeatures:               blocking(updateFeatures),
		wire.KeyUnregisterBroker:             blocking(unregisterBroker),
		wire.KeyAddRaftVoter:                 blocking(addRaftVoter),
		wire.KeyRemoveRaftVoter:              blocking(removeRaftVoter),
		wire.KeyDescribeAcls:                 synchronous(describeACLs),
		wire.KeyCreateAcls:                   blocking(createACLs),
		wire.KeyDeleteAcls:                   blocking(deleteACLs),
		wire.KeyAlterPartitionReassignments:  blocking(alterPartitionReassignments),
		wire.KeyListPartitionReassignments:   blocking(listPartitionReassignments),
		wire.KeyDescribeUserScramCredentials: synchronous(describeUserScramCredentials),
		wire.KeyAlterUserScramCredentials:    blocking(alterUserScramCredentials),
		wire.KeySaslHandshake:                synchronous(saslHandshake),
		wire.KeySaslAuthenticate:             synchronous(saslAuthenticate),
		wire.KeyAlterClientQuotas:            blocking(alterClientQuotas),
		wire.KeyCreateDelegationToken:        blocking(createDelegationToken),
		wire.KeyRenewDelegationToken:         blocking(renewDelegationToken),
		wire.KeyExpireDelegationToken:        blocking(expireDelegationToken),
		wire.KeyDescribeDelegationToken:      synchronous(describeDelegationToken),
	}
}

// brokerHandlers lists what a broker answers.
func brokerHandlers() map[wire.APIKey]handler {
	handlers := sharedHandlers()
	maps.Copy(handlers, map[wire.APIKey]handler{
		wire.KeyDescribeQuorum:                        blocking(describeQuorumByLeader),
		wire.KeyProduce:                               (*Table).produce,
		wire.KeyFetch:                                 (*Table).fetch,
		wire.KeyListOffsets:                           held(listing, listOffsets, aboutListOffsets),
		wire.KeyMetadata:                              blocking(describeMetadata),
		wire.KeyDeleteRecords:                         held(blocking, deleteRecords, aboutDeleteRecords),
		wire.KeyInitProducerId:                        blocking(initProducerID),
		wire.KeyOffsetForLeaderEpoch:                  held(synchronous, offsetForLeaderEpoch, aboutOffsetForLeaderEpoch),
		wire.KeyFindCoordinator:                       synchronous(findCoordinator),
		wire.KeyJoinGroup:                             deferred(joinGroup),
		wire.KeySyncGroup:                             deferred(syncGroup),
		wire.KeyHeartbeat:                             deferred(heartbeat),
		wire.KeyLeaveGroup:                            deferred(leaveGroup),
		wire.KeyDescribeGroups:                        heldDeferred(describeGroups, aboutDescribeGroups),
		wire.KeyListGroups:                            deferred(listGroups),
		wire.KeyDeleteGroups:                          heldDeferred(deleteGroups, aboutDeleteGroups),
		wire.KeyOffsetCommit:                          deferred(offsetCommit),
		wire.KeyOffsetFetch:                           heldDeferred(offsetFetch, aboutOffsetFetch),
		wire.KeyOffsetDelete:                          heldDeferred(offsetDelete, aboutOffsetDelete),
		wire.KeyConsumerGroupHeartbeat:                deferred(consumerGroupHeartbeat),
		wire.KeyConsumerGroupDescribe:                 heldDeferred(consumerGroupDescribe, aboutConsumerGroupDescribe),
		wire.KeyShareGroupHeartbeat:                   deferred(shareGroupHeartbeat),
		wire.KeyShareGroupDescribe:                    heldDeferred(shareGroupDescribe, aboutShareGroupDescribe),
		wire.KeyStreamsGroupHeartbeat:                 deferred(streamsGroupHeartbeat),
		wire.KeyStreamsGroupDescribe:                  heldDeferred(streamsGroupDescribe, aboutStreamsGroupDescribe),
		wire.KeyStreamsGroupTopologyDescriptionUpdate: synchronous(streamsGroupTopologyDescriptionUpdate),
		wire.KeyDescribeShareGroupOffsets:             heldDeferred(describeShareGroupOffsets, aboutDescribeShareGroupOffsets),
		wire.KeyAlterShareGroupOffsets:                heldDeferred(alterShareGroupOffsets, aboutAlterShareGroupOffsets),
		wire.KeyDeleteShareGroupOffsets:               heldDeferred(deleteShareGroupOffsets, aboutDeleteShareGroupOffsets),
		wire.KeyListConfigResources:                   synchronous(listConfigResources),
		wire.KeyDescribeLogDirs:                       deferred(describingLogDirs),
		wire.KeyAlterReplicaLogDirs:                   blocking(alterReplicaLogDirs),
		wire.KeyDescribeTopicPartitions:               synchronous(describeTopicPartitions),
		wire.KeyDescribeClientQuotas:                  synchronous(describeClientQuotas),
		wire.KeyDescribeProducers:                     synchronous(describeProducers),
		wire.KeyListTransactions:                      deferred(listTransactions),
		wire.KeyDescribeTransactions:                  heldDeferred(describeTransactions, aboutDescribeTransactions),
		wire.KeyAddPartitionsToTxn:                    deferred(addPartitionsToTxn),
		wire.KeyAddOffsetsToTxn:                       deferred(addOffsetsToTxn),
		wire.KeyEndTxn:                                deferred(endTxn),
		wire.KeyWriteTxnMarkers:                       deferred(writeTxnMarkers),
		wire.KeyTxnOffsetCommit:                       deferred(txnOffsetCommit),
		wire.KeyInitializeShareGroupState:             deferred(initializeShareGroupState),
		wire.KeyReadShareGroupState:                   deferred(readShareGroupState),
		wire.KeyWriteShareGroupState:                  deferred(writeShareGroupState),
		wire.KeyDeleteShareGroupState:                 deferred(deleteShareGroupState),
		wire.KeyReadShareGroupStateSummary:            deferred(readShareGroupStateSummary),
		wire.KeyShareFetch:                            (*Table).shareFetch,
		wire.KeyShareAcknowledge:                      deferred(shareAcknowledge),
	})
	return handlers
}

// controllerHandlers lists what a controller answers (KIP-919 among it).
func controllerHandlers() map[wire.APIKey]handler {
	handlers := sharedHandlers()
	maps.Copy(handlers, map[wire.APIKey]handler{
		wire.KeyBrokerRegistration:   blocking(brokerRegistration),
		wire.KeyBrokerHeartbeat:      blocking(brokerHeartbeat),
		wire.KeyAllocateProducerIds:  blocking(allocateProducerIDs),
		wire.KeyAlterPartition:       blocking(alterPartition),
		wire.KeyAssignReplicasToDirs: blocking(assignReplicasToDirs),
		wire.KeyEnvelope:             blocking(envelope),
		wire.KeyFetch:                blocking(fetchMetadata),
		wire.KeyFetchSnapshot:        blocking(fetchSnapshot),
		wire.KeyUpdateRaftVoter:      blocking(updateRaftVoter),
	})
	return handlers
}

// unsupportedAPIError says why a request ends its connection: a client may have come to the wrong listener, or for what no listener
// of this version answers.
func (t *Table) unsupportedAPIError(key wire.APIKey, listener string) error {
	if brokerHandlers()[key] == nil && controllerHandlers()[key] == nil {
		return kafka.UnsupportedVersion.Errorf("%s is not served in this version", key)
	}
	return kafka.UnsupportedVersion.Errorf("%s is not answered on the listener %s", key, listener)
}

// Handle implements listener.Handler.
func (t *Table) Handle(r *listener.Request) {
	key := r.Header.Key
	if key == wire.KeyQuorumFrames && !t.ofBroker {
		if t.later == nil {
			synchronous(quorumFrames)(t, r)
		} else {
			t.later.Handle(r)
		}
		return
	}
	if key == wire.KeyFoundQuorum && !t.ofBroker {
		blocking(foundQuorum)(t, r)
		return
	}
	if key < 0 || int(key) >= len(t.handlers) || t.handlers[key] == nil {
		if t.later != nil {
			t.later.Handle(r)
			return
		}
		err := t.unsupportedAPIError(key, r.Conn.Listener)
		if key < wire.FirstPrivate {
			r.Conn.Client().Refused(err.Error(), r.Received)
		}
		r.Fail(err)
		return
	}
	if t.turnsAway(r) {
		r.Fail(net.ErrClosed)
		return
	}
	if !r.Conn.Worked && !isBootstrapRequest(key) {
		t.reach.sawWork(r.Conn, r.Header.ClientID)
	}
	if destroysHere(key) && r.Abandoned() {
		r.Fail(errAbandoned)
		return
	}
	t.handlers[key](t, r)
}
