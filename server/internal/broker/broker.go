package broker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Controller takes requests for the active controller: the one in this process, or a connection to another's.
type Controller interface {
	// Decide answers a request, and returns the metadata offset that the response depends on. The error has the code NOT_CONTROLLER if the
	// request should be retried later or at another controller.
	Decide(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (response wire.Message, offset int64, err error)
}

// Options has the identity, settings and dependencies of a broker.
type Options struct {
	NodeID      int32
	ClusterID   string
	Incarnation kafka.UUID // of this run of the process
	Rack        string     // empty for none
	Endpoints   []metadata.Endpoint
	Features    map[string]metadata.FeatureRange

	Controller Controller
	// Led reports whether an active controller is known; nil means always. A broker that stops does not wait for a controller while none is known.
	Led func() bool
	// MetadataDir is the directory of the metadata log: when it fails the node must stop.
	MetadataDir kafka.DirectoryID
	Config      Config
	Log         *slog.Logger
	// InternalTopics are the replication factors that this broker's settings ask for, for the balancer.
	InternalTopics []wire.ReportLoadRequestInternalTopics
	// Settings returns the settings that the balancer compares between brokers; nil for none.
	Settings func(*metadata.Image) []wire.ReportLoadRequestSettings
	// Failed is called once, with the reason, when the node must stop.
	Failed func(error)
}

// Replicas is the part of replica.Manager that the broker drives.
type Replicas interface {
	ApplyPromptly(image *metadata.Image, delta *metadata.Delta)
	AwaitCreated(ctx context.Context)
	SetBrokerEpoch(epoch int64)
}

// Coordinator is a component that follows the leadership of an internal topic's partitions, such as group.Coordinator.
type Coordinator interface {
	Publish(image *metadata.Image, delta *metadata.Delta)
}

// Broker runs the lifecycle of one broker. It implements api.Forwarder and replica.Cluster.
type Broker struct {
	requestFailures logthrottle.Streak // of heartbeats and registrations; only live touches it

	o   Options
	log *slog.Logger
	ids producerIDs

	replicas     Replicas // set by Loaded, with the coordinators
	coordinators []Coordinator

	ctx    context.Context // ends when Close is called
	cancel context.CancelFunc
	wg     sync.WaitGroup
	wake   chan struct{} // holds one token when the loop has something new to look at

	mu        sync.Mutex
	lifecycle *lifecycle
	lease     leased
	closed    bool
	// announced is the offset of the controller's metadata at the last heartbeat that it accepted.
	announced int64
	// unfenced is closed when the controller has said that this registration is unfenced, and an image that has been
	// handed to all components shows it. Either may come first.
	unfenced chan struct{}
	isReady  bool // unfenced is closed
	gone     chan struct{}
	isGone   bool          // gone is closed: the lifecycle has ended
	handed   chan struct{} // closed, and replaced, when the next image has been handed to all components
	stalls   map[kafka.DirectoryID]string
	assigns  assignments

	publisher publisher
	reporter  reporter
}

var (
	_ replica.Cluster = (*Broker)(nil)
	_ replica.Lease   = (*Broker)(nil)
	_ Replicas        = (*replica.Manager)(nil)
)

// New makes a broker. It may be given images at once; Start begins its lifecycle.
func New(o Options) *Broker {
	// The lease must count with the pace that the controller sees, or it would outlast the fencing after a closed connection.
	o.Config.HeartbeatInterval = min(o.Config.HeartbeatInterval, metadata.MaxHeartbeatInterval)
	registration := wire.BrokerRegistrationRequest{
		BrokerID:            o.NodeID,
		ClusterID:           o.ClusterID,
		IncarnationID:       o.Incarnation,
		PreviousBrokerEpoch: -1,
	}
	if o.Rack != "" {
		registration.Rack = &o.Rack
	}
	for _, e := range o.Endpoints {
		registration.Listeners = append(registration.Listeners, wire.BrokerRegistrationRequestListeners{
			Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.Protocol})
	}
	for _, name := range sortedKeys(o.Features) {
		r := o.Features[name]
		registration.Features = append(registration.Features, wire.BrokerRegistrationRequestFeatures{
			Name: name, MinSupportedVersion: r.Min, MaxSupportedVersion: r.Max})
	}
	b := &Broker{
		o:        o,
		log:      o.Log,
		wake:     make(chan struct{}, 1),
		unfenced: make(chan struct{}),
		gone:     make(chan struct{}),
		handed:   make(chan struct{}),
		stalls:   make(map[kafka.DirectoryID]string),
	}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.lifecycle = newLifecycle(registration, o.Config, time.Now())
	b.lease.made = time.Now()
	b.ids = producerIDs{fetch: b.fetchBlock, run: b.run}
	b.assigns.pending = make(map[kafka.TopicIDPartition]kafka.DirectoryID)
	return b
}

// Start begins to register with the controller. Loaded comes before.
func (b *Broker) Start() { b.run(b.live) }

// run starts a goroutine that Close waits for; false when the broker is closed.
func (b *Broker) run(f func(ctx context.Context)) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	b.wg.Go(func() { f(b.ctx) })
	return true
}

// live turns the crank of the lifecycle.
func (b *Broker) live(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		b.mu.Lock()
		now := time.Now()
		request, wake := b.lifecycle.next(now)
		heartbeat, isHeartbeat := request.(*wire.BrokerHeartbeatRequest)
		if isHeartbeat {
			b.beforeHeartbeat(heartbeat, now)
		}
		logs, reports := b.replicas.(Logs)
		b.mu.Unlock()
		if isHeartbeat && reports {
			logs.FillHeartbeat(heartbeat)
		}
		if image := b.Image(); isHeartbeat && image != nil && b.publisher.store != nil {
			heartbeat.ObjectStorage = b.publisher.store.Announce(image)
		}
		if request != nil {
			response, offset, err := b.sendToController(ctx, request)
			if ctx.Err() != nil {
				return
			}
			if isHeartbeat {
				b.afterHeartbeat(heartbeat, now, response, offset, err)
			}
			if r, ok := response.(*wire.BrokerHeartbeatResponse); ok && err == nil {
				b.handleHeartbeatResponse(heartbeat, r)
			}
			b.handleResponse(response, err)
			continue
		}
		if wake.IsZero() {
			wake = time.Now().Add(time.Hour)
		}
		timer.Reset(time.Until(wake))
		select {
		case <-ctx.Done():
			return
		case <-b.wake:
		case <-timer.C:
		}
		if late := time.Since(wake); late > longPause {
			b.log.Info("this process was paused, as by SIGSTOP, a suspended machine or a lack of CPU or memory, and sent no heartbeats",
				"for", late.Round(time.Second))
		}
	}
}

// longPause is the delay of a heartbeat that is logged. It is the default session timeout.
const longPause = 2 * time.Second

// sendToController sends one request to the controller, in this node's own name. A heartbeat that hangs is worth less than
// the next one, so its time is bounded.
func (b *Broker) sendToController(ctx context.Context, request wire.Message) (response wire.Message, offset int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, max(8*b.o.Config.HeartbeatInterval, b.o.Config.HeartbeatTimeout))
	defer cancel()
	return b.o.Controller.Decide(ctx, b.self(), request, request.Info().MaxVersion)
}

// self is the caller of requests that the broker sends in its own name.
func (b *Broker) self() controller.Caller {
	return controller.Caller{Principal: "User:ANONYMOUS", ClientID: fmt.Sprintf("broker-%d", b.o.NodeID)}
}

// handleResponse passes a response to the lifecycle, and acts on the resulting state.
func (b *Broker) handleResponse(response wire.Message, err error) {
	b.mu.Lock()
	before, epoch := b.lifecycle.state, b.lifecycle.epoch
	b.lifecycle.handleResponse(response, err, time.Now())
	state, failure := b.lifecycle.state, b.lifecycle.failure
	registered := b.lifecycle.epoch != epoch && b.lifecycle.epoch >= 0
	epoch = b.lifecycle.epoch
	if (state == Gone || failure != nil) && !b.isGone {
		b.isGone = true
		close(b.gone)
	}
	b.checkReady(b.Image())
	b.mu.Unlock()

	if err == nil {
		b.requestFailures.End(b.log, "heartbeats reach the active controller again")
	} else if before != Gone {
		b.requestFailures.Fail(b.log, logthrottle.GracePeriod, "the controller does not answer; retrying this broker's registration or heartbeat. "+
			"Check that a majority of the controllers is running and reachable", "state", state, "err", err)
	}
	if registered {
		b.replicas.SetBrokerEpoch(epoch)
		b.log.Info("registered with the controller", "epoch", epoch)
		b.publisher.mu.Lock()
		b.begin()
		b.publisher.mu.Unlock()
	}
	switch {
	case failure != nil:
		b.o.Failed(failure)
	case before == Running && (state == Recovering || state == Starting):
		// Verdict: harmless.
		b.log.Warn("fenced by the controller: this broker leads no partitions until its heartbeats succeed again; check its disks and "+
			"its network to the active controller", "epoch", epoch)
	}
}

// checkReady closes unfenced when it is time. Called with mu held, with the newest image that all components have.
func (b *Broker) checkReady(image *metadata.Image) {
	if b.isReady || image == nil || b.lifecycle.state != Running {
		return
	}
	if me := image.Broker(b.o.NodeID); me != nil && me.Epoch == b.lifecycle.epoch && !me.Fenced {
		b.isReady = true
		close(b.unfenced)
	}
}

// nudge makes the loop look at the lifecycle again.
func (b *Broker) nudge() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// Ready is closed when the broker has been unfenced for the first time and every component knows it.
func (b *Broker) Ready() <-chan struct{} { return b.unfenced }

// Cordon says which log directories take no new replicas. The next heartbeat, sent at once, tells the controller.
func (b *Broker) Cordon(dirs []kafka.DirectoryID) {
	b.mu.Lock()
	b.lifecycle.cordon(dirs, time.Now())
	b.mu.Unlock()
	b.nudge()
}

// Epoch returns the broker epoch of the current registration, -1 while the broker is not registered.
func (b *Broker) Epoch() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lifecycle.epoch
}

// State returns where the broker is in its lifecycle.
func (b *Broker) State() State {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lifecycle.state
}

// Unready returns why clients should not be sent here, in sentences; none when all is well.
func (b *Broker) Unready() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var why []string
	switch b.lifecycle.state {
	case Starting:
		why = append(why, "the broker has not registered with the controller")
	case Recovering:
		why = append(why, "the broker is fenced")
	case Leaving, Gone:
		why = append(why, "the broker is stopping")
	}
	for _, id := range sortedDirs(b.stalls) {
		why = append(why, "the disk of "+b.stalls[id]+" does not answer")
	}
	return why
}

// Leave asks the controller to move this broker's leaderships elsewhere. It returns when that is done, when there is no active controller, or
// with the context's error. Close comes next in any case.
func (b *Broker) Leave(ctx context.Context) error {
	if !b.o.Config.ControlledShutdown {
		return nil
	}
	b.awaitFollowers(ctx)
	b.mu.Lock()
	b.lifecycle.leave(time.Now())
	if b.lifecycle.state == Gone && !b.isGone {
		b.isGone = true
		close(b.gone)
	}
	b.mu.Unlock()
	b.nudge()
	ticker := time.NewTicker(noControllerFor / 10)
	defer ticker.Stop()
	for led := time.Now(); ; {
		select {
		case <-b.gone:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("the controller did not agree to the shutdown: %w", ctx.Err())
		case <-ticker.C:
			if b.o.Led == nil || b.o.Led() {
				led = time.Now()
			} else if time.Since(led) >= noControllerFor {
				return nil // the other nodes are stopping, too, or have stopped
			}
		}
	}
}

// Unregister has the controller forget this broker, after Leave. The broker sends no heartbeat any more, or it would register again.
func (b *Broker) Unregister(ctx context.Context) error {
	b.mu.Lock()
	b.lifecycle.retired = true
	b.mu.Unlock()
	request := &wire.UnregisterBrokerRequest{BrokerID: b.o.NodeID}
	response, err := b.carry(ctx, b.self(), request, request.Info().MaxVersion)
	if err != nil {
		return err
	}
	if code := response.(*wire.UnregisterBrokerResponse).ErrorCode; code != kafka.None && code != kafka.BrokerIDNotRegistered {
		return code
	}
	return nil
}

// noControllerFor is how long there may be no active controller before a broker stops without its consent.
const noControllerFor = time.Second

// Close ends the heartbeats, hands no image on any more, and waits for every goroutine of the broker.
func (b *Broker) Close() {
	b.publisher.mu.Lock()
	b.publisher.loaded = false // later images are not handed on
	b.publisher.mu.Unlock()
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.cancel()
	b.wg.Wait()
}

// fetchBlock asks the controller for a block of producer ids.
func (b *Broker) fetchBlock(ctx context.Context) (idBlock, error) {
	request := &wire.AllocateProducerIdsRequest{BrokerID: b.o.NodeID, BrokerEpoch: b.Epoch()}
	response, err := b.carry(ctx, b.self(), request, request.Info().MaxVersion)
	if err != nil {
		return idBlock{}, err
	}
	r := response.(*wire.AllocateProducerIdsResponse)
	if r.ErrorCode != kafka.None {
		return idBlock{}, r.ErrorCode
	}
	return idBlock{r.ProducerIDStart, r.ProducerIDStart + int64(r.ProducerIDLen)}, nil
}
