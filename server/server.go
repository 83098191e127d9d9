package server

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Server is one node.
type Server struct {
	options
	impl implementation
}

// implementation is always an *instance. The interface hides the types of a node from the packages that import this one. Otherwise the
// compiler would instantiate the node's generic types again in each of them, which takes seconds.
type implementation interface {
	Start(ctx context.Context) error
	Close(ctx context.Context) error
	Failed() <-chan struct{}
	Err() error
	Unready() []string
	ClusterID() string
	Addr(listener string) net.Addr
	HTTPAddr() net.Addr
	Dial(ctx context.Context, listener string) (net.Conn, error)
	Rest() int64
	GuestMemory() *httpserver.Memory
	Awaited(ctx context.Context) (string, error)
	Drain(ctx context.Context) error
	CancelDrain(ctx context.Context) error
	Replicas() (n int)
	Retire(ctx context.Context) error
	ContainerPasswords() login.Passwords
}

// New makes a server of a configuration. It touches neither disk nor network; Start does.
func New(cfg *Config, options ...Option) (*Server, error) {
	if cfg == nil {
		return nil, errors.New("a server needs a configuration")
	}
	s := &Server{options: defaultOptions()}
	for _, o := range options {
		o(s)
	}
	if s.fs == vfs.OS {
		cfg = cfg.withAbsoluteDirs()
	}
	s.impl = newInstance(cfg, s.options)
	return s, nil
}

// Start starts the node and returns when it serves: its logs are recovered, the quorum has a leader, and the broker is unfenced. If it
// fails, or ctx ends first, all its resources are released. A server can be started only once.
func (s *Server) Start(ctx context.Context) error { return s.impl.Start(ctx) }

// Close shuts the node down gracefully: the controller moves leaderships away, clients get their responses and are disconnected, and logs
// are flushed and marked clean. It returns when all resources of the node are released. ctx bounds only the graceful steps, not the stop
// itself.
func (s *Server) Close(ctx context.Context) error { return s.impl.Close(ctx) }

// Failed is closed when the node cannot continue. Err says why, and only Close is left to call.
func (s *Server) Failed() <-chan struct{} { return s.impl.Failed() }

// Err returns why the node cannot continue, or nil.
func (s *Server) Err() error { return s.impl.Err() }

// Unready returns why clients should not be sent here, in sentences; none when all is well.
func (s *Server) Unready() []string { return s.impl.Unready() }

// ClusterID returns the id of the node's cluster, once Start has returned.
func (s *Server) ClusterID() string { return s.impl.ClusterID() }

// Addr returns the address that a listener is bound to, or nil for an unknown name.
func (s *Server) Addr(listener string) net.Addr { return s.impl.Addr(listener) }

// HTTPAddr returns the address of metrics and health, nil when they are off.
func (s *Server) HTTPAddr() net.Addr { return s.impl.HTTPAddr() }

// Dial connects to a listener inside this process: the same bytes, without a socket.
func (s *Server) Dial(ctx context.Context, listener string) (net.Conn, error) {
	return s.impl.Dial(ctx, listener)
}

// Rest frees the memory that an idle node keeps for its next requests, and returns how many bytes it was: none while the
// node is busy. The process calls it now and then, between Start and Close.
func (s *Server) Rest() int64 { return s.impl.Rest() }

// GuestMemory returns what HTTP servers in the node's process may take for their requests and answers: a quarter of the node's
// budget, and out of it.
func (s *Server) GuestMemory() *httpserver.Memory { return s.impl.GuestMemory() }

// Awaited says for which other nodes a planned restart of this one should wait, or returns "". These are the brokers that are out of
// sync in partitions that this node has in sync, and the voters without which its stop would cost the quorum its majority. An error
// means that the quorum has no leader that answers. Call it after Start.
func (s *Server) Awaited(ctx context.Context) (string, error) { return s.impl.Awaited(ctx) }

// Drain has the cluster move all replicas away from this broker, and returns when that has begun. The error says why it cannot: too few
// brokers would remain, or the active controller is of a release without a balancer.
func (s *Server) Drain(ctx context.Context) error { return s.impl.Drain(ctx) }

// CancelDrain ends a drain. The broker gets its share again, unless balance.mode is off.
func (s *Server) CancelDrain(ctx context.Context) error { return s.impl.CancelDrain(ctx) }

// Replicas returns how many replicas the metadata assigns to this node, those that are arriving or leaving included. Call it after Start.
func (s *Server) Replicas() (n int) { return s.impl.Replicas() }

// Retire is Close for a node that does not come back. A voter first gives up its vote, if at least three others remain. A broker without
// replicas unregisters with its last request. What cannot be done is logged, and the node stops all the same.
func (s *Server) Retire(ctx context.Context) error { return s.impl.Retire(ctx) }

// ContainerPasswords is for `millrace container`, which has no login for its own node. Other programs use a Kafka client.
func (s *Server) ContainerPasswords() login.Passwords { return s.impl.ContainerPasswords() }

// options are what an Option can set.
type options struct {
	version string // of the software
	log     *slog.Logger
	fs      vfs.FS
	// autoFormat formats directories that are not, rather than refuse them.
	autoFormat bool
	// noSockets has the listeners take connections of Dial alone.
	noSockets bool
	network   peer.Network // to the other nodes; nil for TCP
	formatFor string       // the cluster that autoFormat formats for; empty for a new one
	founds    bool         // see OfCluster
	spare     int          // see SpareDescriptors
	managed   bool         // see Managed
	around    surroundings
}

func defaultOptions() options {
	return options{version: Version(), log: slog.New(slog.DiscardHandler), fs: vfs.OS}
}

// Option changes how a server is made.
type Option func(*Server)

// WithLogger sets where the server logs; without it nothing is logged.
func WithLogger(log *slog.Logger) Option { return func(s *Server) { s.log = log } }

// AutoFormat lets the server format directories that are not formatted yet, with a random cluster id, where
// otherwise it refuses them with the command that does.
func AutoFormat() Option { return func(s *Server) { s.autoFormat = true } }

// WithoutSockets has the server open no socket for its listeners: they are reached by Dial alone.
func WithoutSockets() Option { return func(s *Server) { s.noSockets = true } }

// WithDisk has the server keep its data on another disk than the machine's.
func WithDisk(d *Disk) Option { return func(s *Server) { s.fs = d.files() } }

// Disk is a disk in memory. It outlives the servers on it.
type Disk struct {
	fs     *vfs.Mem
	faults *breakableFS // over fs; nil unless newBreakableDisk made the disk
}

// NewMemoryDisk returns an empty disk.
func NewMemoryDisk() *Disk { return &Disk{fs: vfs.NewMem()} }

// Crash returns what the disk could hold if the power failed now: what was synced, and of the rest what the seed decides. The original is
// not affected.
func (d *Disk) Crash(seed uint64) *Disk {
	return d.remains(d.fs.CrashClone(vfs.CrashOptions{Rand: rand.New(rand.NewPCG(seed, seed))}))
}

// PowerOff is Crash, after which the disk itself has no power: a node that still uses it acknowledges nothing more.
func (d *Disk) PowerOff(seed uint64) *Disk {
	return d.remains(d.fs.PowerOff(vfs.CrashOptions{Rand: rand.New(rand.NewPCG(seed, seed))}))
}

// Killed returns the disk as a process leaves it that is killed now: with all that was written, synced or not. A node that still uses the
// disk itself acknowledges nothing more.
func (d *Disk) Killed() *Disk { return d.remains(d.fs.Kill()) }
