package server

import (
	"context"
	"net"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// WithNetwork makes the node connect to the other nodes with dial instead of TCP. dial gets host:port, and its error for a node that is not
// running must wrap syscall.ECONNREFUSED.
func WithNetwork(dial func(ctx context.Context, address string) (net.Conn, error)) Option {
	return func(s *Server) { s.network = network(dial) }
}

// ForCluster makes AutoFormat use the given cluster id instead of a new one.
func ForCluster(id string) Option { return func(s *Server) { s.formatFor = id } }

// network is a peer.Network.
type network func(ctx context.Context, address string) (net.Conn, error)

func (n network) Dial(ctx context.Context, e peer.Endpoint) (net.Conn, error) {
	return n(ctx, e.String())
}

// connect creates the connection pools for the other nodes: one for controller listeners, and one for inter-broker listeners.
func (s *instance) connect(n *node) error {
	toControllers, err := s.entry(n, s.cfg.ControllerListener, login.ControllerMechanism)
	if err != nil {
		return err
	}
	toBrokers, err := s.entry(n, s.cfg.InterBroker, login.InterBrokerMechanism)
	if err != nil {
		return err
	}
	n.remotes = &broker.Peers{Timeout: s.cfg.values.millis("request.timeout.ms"), Image: func() *metadata.Image { return n.loader.Image() }}
	s.onClose("the requests to other brokers", func(context.Context) error { // after the connections
		n.remotes.Wait()
		return nil
	})
	pool := func(o peer.Options) *peer.Pool {
		o.NodeID, o.ClusterID, o.Lend, o.Log = s.cfg.NodeID, s.clusterID, n.budget.Lend, s.log
		p := peer.New(o)
		s.onClose("the connections to other nodes", func(context.Context) error {
			p.Close()
			return nil
		})
		return p
	}
	n.others = newControllers(s)
	n.controllers = pool(peer.Options{Network: s.network, Enter: toControllers, Admit: controller.AdmitController,
		DialTimeout: s.controllerTimeout(), Locate: n.others.at})
	n.brokers = pool(peer.Options{Network: s.brokerNetwork(n), Enter: toBrokers, Locate: func(id int32) (peer.Endpoint, bool) {
		b := n.loader.Image().Broker(id)
		if b == nil {
			return peer.Endpoint{}, false
		}
		e, ok := b.Endpoint(s.cfg.InterBroker)
		if !ok && s.cfg.InterBroker == "" { // a controller-only node has no inter-broker listener name
			e, ok = openEndpoint(b)
		}
		return peer.Endpoint{Host: e.Host, Port: int(e.Port)}, ok
	}})
	n.remotes.Call = n.brokers.Call
	return nil
}

// ownAddressTimeout is how long the only broker of a cluster tries to connect to its own advertised address.
const ownAddressTimeout = time.Second

// brokerNetwork reaches the brokers, this one included: it writes dead letters and decisions as a client. It reaches itself inside the
// process if it has no sockets, or if it is the only broker and its advertised address does not answer, as behind a container's mapped port.
func (s *instance) brokerNetwork(n *node) peer.Network {
	if s.network != nil || !s.cfg.Broker {
		return s.network
	}
	return network(func(ctx context.Context, address string) (net.Conn, error) {
		image := n.loader.Image()
		own := false
		if b := image.Broker(s.cfg.NodeID); b != nil {
			e, ok := b.Endpoint(s.cfg.InterBroker)
			own = ok && address == peer.Endpoint{Host: e.Host, Port: int(e.Port)}.String()
		}
		var tcp net.Dialer
		if !own || !s.noSockets && image.NumBrokers() > 1 {
			return tcp.DialContext(ctx, "tcp", address)
		}
		if !s.noSockets {
			tcp.Timeout = ownAddressTimeout
			if conn, err := tcp.DialContext(ctx, "tcp", address); err == nil {
				return conn, nil
			}
		}
		return s.Dial(ctx, s.cfg.InterBroker)
	})
}

// reach is controller.Options.ProbeBroker.
func (n *node) reach(broker int32) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, err := n.brokers.Call(ctx, broker, peer.Requests, &wire.ApiVersionsRequest{ClientSoftwareName: "millrace", ClientSoftwareVersion: "1"})
	return err
}

// leaders is replica.Peers: each fetcher has two connections of its own to each leader, and the probes have another.
type leaders struct{ *peer.Pool }

func (l leaders) Fetch(ctx context.Context, node int32, number, lane int, request *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	connection := peer.Probes
	if number != fetcher.Probes {
		connection = peer.Fetching + peer.Lane(2*number+lane)
	}
	response, release, err := l.Borrow(ctx, node, connection, request)
	if err != nil {
		return nil, nil, err
	}
	return response.(*wire.FetchResponse), release, nil
}

// sendFrames sends Raft messages to another voter, or drops them.
func (s *instance) sendFrames(n *node, from quorum.Sender, to int32, messages []quorum.Message) {
	frame, err := quorum.Frames(s.clusterID, from, to, messages)
	if err != nil {
		// Verdict: harmless.
		s.log.Error("cannot encode Raft messages for another voter of the metadata quorum; they are dropped. Report this as a bug",
			logged.RaftMessagesNotEncoded, "to", to, "err", err)
		return
	}
	frame.ToDirectory = n.quorum.DirectoryOf(to)
	n.controllers.Send(to, frame)
}

// active is the active controller, as the broker sees it.
func (s *instance) active(n *node) *broker.Active {
	return &broker.Active{
		NodeID: s.cfg.NodeID, Controllers: n.controllers,
		Leader: func() (int32, int32) {
			if n.quorum == nil { // it is being opened
				return kafka.NoNode, kafka.NoEpoch
			}
			return n.quorum.Leader()
		},
		NewestEpoch: func() int32 { return n.quorum.NewestEpoch() },
		Local:       func() broker.Controller { return localController{n.controller, n.quorum, n.findings} },
	}
}

// callBroker is a replica.VerifyTransport. The request waits for its job, so it has a connection to itself.
func (n *node) callBroker(ctx context.Context, to int32, payload []byte) ([]byte, error) {
	// With an empty list of topics, an earlier release answers with little.
	request := &wire.DescribeLogDirsRequest{Topics: []wire.DescribeLogDirsRequestTopics{}, Verify: payload}
	response, err := n.brokers.CallExclusive(ctx, to, request)
	if err != nil {
		return nil, err
	}
	return response.(*wire.DescribeLogDirsResponse).Verify, nil
}
