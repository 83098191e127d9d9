package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/memnet"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// socket is a configured listener whose address has been bound.
type socket struct {
	cfg    Listener
	tcp    net.Listener
	memory *memnet.Listener
	tls    *login.TLS  // nil where connections are not encrypted
	sasl   *login.SASL // nil where clients do not log in

	founding *bootstrapHandler // nil unless the listener was open before there was metadata
}

// AddressError is the error for an address that the node cannot bind.
type AddressError struct {
	Address string
	For     string // the name of the listener, or http.listeners
	Reason  error
}

func (e *AddressError) Error() string {
	return fmt.Sprintf("cannot listen on %s (%s): %v", e.Address, e.For, e.Reason)
}

func (e *AddressError) Unwrap() error { return e.Reason }

// bind listens on a TCP address. Its error is an AddressError.
func bind(what, address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		err = errors.New("the address is in use by another process")
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		err = errors.New("this machine has no such address")
	case errors.Is(err, syscall.EACCES):
		err = errors.New("this user has no permission to bind the port")
	}
	if err != nil {
		return nil, &AddressError{address, what, err}
	}
	return l, nil
}

// bindSockets binds the address of every listener. Nothing is served on them yet.
func (s *instance) bindSockets() error {
	for _, cfg := range s.cfg.Listeners {
		tcp, err := s.socketOf(cfg)
		if err != nil {
			return err
		}
		k := &socket{cfg: cfg, tcp: tcp, memory: memnet.Listen(tcp.Addr())}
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
func (s *instance) socketOf(cfg Listener) (net.Listener, error) {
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
	return memnet.Listen(&net.TCPAddr{IP: ip, Port: port}), nil
}

// serve starts accepting connections on the listeners of the controller, or on those of the broker.
func (s *instance) serve(n *node, controllers bool) {
	options := api.Options{NodeID: s.cfg.NodeID, ClusterID: s.clusterID, Image: n.loader.Image, Quorum: n.quorum, Features: metadata.ServedFeatures(),
		ControllerEndpoints: s.endpoints(true), TopicConfigs: n.topicKeys, BrokerConfigs: n.brokerKeys, LinkConfigs: n.linkKeys,
		GroupConfigs: config.NewTable(controller.GroupKeys()...), ClientMetricsConfigs: config.NewTable(controller.ClientMetricsKeys()...), Static: s.cfg.Static(), Log: s.log,
		AutoAdvertised: func(name string) bool { return s.autoAdvertised(name) }, Version: s.version, Started: n.started, Findings: n.findings}
	options.LogLevel = s.logLevel
	options.PlainPassword = func(user string) string { return s.plainPassword(n, user) }
	options.Metrics = n.metrics.WritePage
	if n.authorizer != nil {
		options.Authorizer = n.authorizer
	}
	ofController := options
	decider := localController{n.controller, n.quorum, n.findings}
	ofController.Founder = func(r *wire.FoundQuorumRequest) *wire.FoundQuorumResponse {
		return n.others.handleBootstrapRequest(n, r)
	}
	ofController.Forwarder = n.authorizer.Recording(s.cfg.NodeID, s.logLevel.Before(localForwarder{decider}))
	ofController.Decider, ofController.OpenEnvelope = decider, broker.OpenEnvelope
	n.lookUp(context.Background())
	for _, k := range s.sockets {
		if k.cfg.Controller != controllers {
			continue
		}
		var gate *api.Table
		if k.cfg.Controller {
			gate = api.NewController(ofController)
		} else {
			options.Forwarder = n.authorizer.Recording(s.cfg.NodeID, s.logLevel.Before(n.broker))
			options.Image, options.Replicas, options.ProducerID, options.Groups = n.broker.Image, n.replicas, n.broker.ProducerID, n.groups
			options.Txns, options.Transactions, options.ShareStates, options.Shares = n.txns, n.between, n.shareStates, n.shares
			options.Schemas, options.Links, options.Census = n.schemas, n.links, n.census
			options.Budget, options.Letters, options.RecordShareStarts = n.budget, n.letters, n.shareStarts.Record
			options.SendToController = n.callController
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
			// Verdict: exception: A listener keeps its address, because loopback would cut its clients off while local probes pass.
			s.log.Warn("the controller's listener has no authentication, so any client that reaches it can change the cluster's "+
				"metadata; restrict it to the cluster's nodes with a firewall, or use SASL_SSL", "listener", k.cfg.Name)
		}
	}
}

// listen takes the connections of a listener.
func (s *instance) listen(n *node, k *socket, handler listener.Handler) *listener.Listener {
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
		Quotas: quotas, Protected: s.cfg.protected(k.cfg), Budget: n.budget, Census: clients, Observe: n.metrics.ObserveRequest, Log: s.log}, handler)
	n.listeners = append(n.listeners, l)
	s.publishParts(n)
	s.onClose("the connections of "+k.cfg.Name, l.Close)
	for _, accept := range []net.Listener{k.tcp, k.memory} {
		go func() {
			if err := l.Serve(accept); err != nil {
				s.fail(fmt.Errorf("the listener %s has stopped: %w", k.cfg.Name, err))
			}
		}()
	}
	return l
}

// localForwarder is api.Forwarder on the controller itself.
type localForwarder struct{ localController }

func (d localForwarder) Forward(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, error) {
	return d.Handle(ctx, caller, request, version)
}

// autoAdvertised reports whether a listener advertises to each client the address that it connected to.
func (s *instance) autoAdvertised(name string) bool {
	for _, k := range s.sockets {
		if k.cfg.Name == name {
			return k.cfg.Advertise.Host == ""
		}
	}
	return false
}

// endpoints is what the broker registers: for each listener that is advertised the address to tell. An automatic
// one is the host that was bound, or the name of this machine where every interface was.
func (s *instance) endpoints(ofController bool) []metadata.Endpoint {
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
