package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/finding"
	"github.com/millrace-io/millrace/internal/front"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Server is one node.
type Server struct {
	cfg     *Config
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
	contract  *contract    // see Managed
	// board collects the findings of the node. It runs from the beginning of Start to the end of Close.
	board  *finding.Board
	around surroundings

	mu      sync.Mutex
	phase   phase
	loading string // what a start is at work on, in words for /readyz
	failure error
	failed  chan struct{} // closed with failure set

	clusterID string
	sockets   []*socket
	bound     atomic.Pointer[[]*socket]   // sockets, for Dial: other nodes of the process call it while this one starts
	electing  atomic.Pointer[quorum.Node] // for Unready, while the node starts
	observer  *observer
	node      *node
	// closers undo what Start has done so far, in reverse.
	closers []closer
}

// phase is where a server is between New and Close.
type phase uint8

const (
	fresh phase = iota
	starting
	serving
	stopping
	stopped
)

type closer struct {
	what  string
	close func(context.Context) error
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
	faults *breakable // over fs; nil unless newBreakableDisk made the disk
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

// New makes a server of a configuration. It touches neither disk nor network; Start does.
func New(cfg *Config, options ...Option) (*Server, error) {
	if cfg == nil {
		return nil, errors.New("a server needs a configuration")
	}
	s := &Server{cfg: cfg, version: Version(), log: slog.New(slog.DiscardHandler), fs: vfs.OS, failed: make(chan struct{}), board: finding.NewBoard()}
	for _, o := range options {
		o(s)
	}
	s.log = slog.New(errorWatch{s.log.Handler(), s.board, cfg.NodeID})
	return s, nil
}

// Start brings the node up and returns when it serves: its logs are recovered, the quorum has a leader, and the
// controller sends clients here. When it fails, or ctx ends first, nothing is left of it. A server starts once.
func (s *Server) Start(ctx context.Context) error {
	s.mu.Lock()
	if s.phase != fresh {
		s.mu.Unlock()
		return errors.New("the server has been started already")
	}
	s.phase = starting
	s.mu.Unlock()

	begun := time.Now()
	s.log.Info("starting", "version", s.version, "kafka", KafkaLevel, "node", s.cfg.NodeID)
	if len(s.cfg.Inert) > 0 {
		s.log.Warn(inertWarning(s.cfg.values.table, s.cfg.Inert))
	}
	s.background("the board of findings", s.board.Run)
	if err := s.bringUp(ctx); err != nil {
		if ctx.Err() == nil {
			if cause := s.Err(); cause != nil {
				err = cause // a room failed while others were still waiting for it
			}
		}
		s.contract.failedStart(err)
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		s.takeDown(closing)
		s.setPhase(stopped)
		return err
	}
	s.watchWork(s.node)
	s.onClose("the notice of the stop", s.node.findings.noticeStop)
	s.setPhase(serving)
	s.log.Info("serving", "node", s.cfg.NodeID, "cluster", s.clusterID, "after", time.Since(begun).Round(time.Microsecond))
	return nil
}

// Close stops the node in good order: the controller moves leaderships away, clients are answered and let go,
// logs are flushed and marked clean. It returns when nothing of the node is left. ctx bounds the politeness, not
// the stop itself.
func (s *Server) Close(ctx context.Context) error {
	s.mu.Lock()
	if s.phase != serving {
		defer s.mu.Unlock()
		if s.phase == fresh {
			s.phase = stopped
		}
		return nil
	}
	s.phase = stopping
	s.mu.Unlock()
	begun := time.Now()
	err := s.takeDown(ctx)
	s.setPhase(stopped)
	s.log.Info("stopped", "after", time.Since(begun).Round(time.Microsecond))
	return err
}

// takeDown undoes what bringUp has done.
func (s *Server) takeDown(ctx context.Context) error {
	var all []error
	for len(s.closers) > 0 {
		c := s.closers[len(s.closers)-1]
		s.closers = s.closers[:len(s.closers)-1]
		if err := c.close(ctx); err != nil {
			s.log.Warn("not closed cleanly", "what", c.what, "err", err)
			all = append(all, fmt.Errorf("close %s: %w", c.what, err))
		}
	}
	return errors.Join(all...)
}

// onClose has something undone, before everything that was registered earlier.
func (s *Server) onClose(what string, close func(context.Context) error) {
	s.closers = append(s.closers, closer{what, close})
}

// background runs a loop until the stop of the node has undone all that is started after it.
func (s *Server) background(what string, loop func(context.Context)) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { loop(ctx) })
	s.onClose(what, func(context.Context) error {
		stop()
		running.Wait()
		return nil
	})
}

// closing adapts a Close without a context.
func closing(c io.Closer) func(context.Context) error {
	return func(context.Context) error { return c.Close() }
}

func (s *Server) setPhase(p phase) {
	s.mu.Lock()
	s.phase = p
	s.mu.Unlock()
}

// at says what the start is at work on.
func (s *Server) at(format string, args ...any) {
	s.mu.Lock()
	s.loading = fmt.Sprintf(format, args...)
	s.mu.Unlock()
}

// fail records the first reason why the node cannot continue. The node's owner then closes it.
func (s *Server) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil && s.phase != stopping && s.phase != stopped {
		s.failure = err
		close(s.failed)
	}
}

// Failed is closed when the node cannot continue. Err says why, and only Close is left to call.
func (s *Server) Failed() <-chan struct{} { return s.failed }

// Err returns why the node cannot continue, or nil.
func (s *Server) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// Unready returns why clients should not be sent here, in sentences; none when all is well.
func (s *Server) Unready() []string {
	s.mu.Lock()
	phase, loading, failure := s.phase, s.loading, s.failure
	s.mu.Unlock()
	switch {
	case failure != nil:
		return []string{failure.Error()}
	case phase == stopping || phase == stopped:
		return []string{"the node is stopping"}
	case phase != serving:
		return s.withObstacle([]string{"the node is starting: " + loading})
	}
	return s.withObstacle(s.node.unready())
}

// withObstacle adds why the node has no leader of the metadata quorum, where it knows more than that a majority is missing.
func (s *Server) withObstacle(why []string) []string {
	if q := s.electing.Load(); q != nil {
		if obstacle := q.Obstacle(); obstacle != "" {
			return append(why, obstacle)
		}
	}
	return why
}

// ClusterID returns the id of the node's cluster, once Start has returned.
func (s *Server) ClusterID() string { return s.clusterID }

// Addr returns the address that a listener is bound to, or nil for an unknown name.
func (s *Server) Addr(listener string) net.Addr {
	if bound := s.bound.Load(); bound != nil {
		for _, k := range *bound {
			if k.cfg.Name == listener {
				return k.tcp.Addr()
			}
		}
	}
	return nil
}

// HTTPAddr returns the address of metrics and health, nil when they are off.
func (s *Server) HTTPAddr() net.Addr {
	if s.observer == nil {
		return nil
	}
	return s.observer.address
}

// Rest frees the memory that an idle node keeps for its next requests, and returns how many bytes it was: none while the
// node is busy. The process calls it now and then, between Start and Close.
func (s *Server) Rest() int64 { return s.node.budget.Rest() }

// GuestMemory returns what HTTP servers beside the node, in the same process, may take for their requests and answers: a quarter of the node's
// budget, and out of it.
func (s *Server) GuestMemory() *front.Memory {
	return front.NewMemory(s.cfg.MemoryBudget/4, s.node.budget)
}

// Dial connects to a listener inside this process: the same bytes, without a socket.
func (s *Server) Dial(ctx context.Context, listener string) (net.Conn, error) {
	if bound := s.bound.Load(); bound != nil {
		for _, k := range *bound {
			if k.cfg.Name == listener {
				return k.memory.Dial(ctx)
			}
		}
	}
	return nil, fmt.Errorf("the node has no listener %s", listener)
}

// socket is one listener of the configuration, bound.
type socket struct {
	cfg    Listener
	tcp    net.Listener
	memory *memoryListener
	tls    *login.TLS  // nil where connections are not encrypted
	sasl   *login.SASL // nil where clients do not log in

	founding *founding // nil unless the listener was open before there was metadata
}

// AddressError is the error of an address that the node cannot take.
type AddressError struct {
	Address string
	For     string // the name of the listener, or http.listeners
	Reason  error
}

func (e *AddressError) Error() string {
	return fmt.Sprintf("cannot listen on %s (%s): %v", e.Address, e.For, e.Reason)
}

func (e *AddressError) Unwrap() error { return e.Reason }

// bind takes an address. The error is a sentence about it.
func bind(what, address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		err = errors.New("the address is in use by another process")
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		err = errors.New("this machine has no such address")
	case errors.Is(err, syscall.EACCES):
		err = errors.New("this user may not take the port")
	}
	if err != nil {
		return nil, &AddressError{address, what, err}
	}
	return l, nil
}
