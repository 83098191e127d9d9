package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/observe/endpoint"
	"github.com/millrace-io/millrace/server/internal/observe/watch"
)

// instance is the implementation of a Server. The methods of Server document those of the same name here.
type instance struct {
	options
	cfg      *Config
	contract *contract // see Managed
	// board collects the findings of the node. It runs from the beginning of Start to the end of Close.
	board *finding.Board

	mu      sync.Mutex
	phase   phase
	loading string // the current step of the startup, as text for /readyz
	failure error
	failed  chan struct{} // closed with failure set

	clusterID string
	sockets   []*socket
	bound     atomic.Pointer[[]*socket]     // sockets, for Dial: other nodes of the process call it while this one starts
	parts     atomic.Pointer[observe.Parts] // see publishParts
	endpoint  *endpoint.Server              // nil without an HTTP port
	node      *node
	logLevel  *api.LogLevel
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

func newInstance(cfg *Config, o options) *instance {
	s := &instance{options: o, cfg: cfg, failed: make(chan struct{}), board: finding.NewBoard()}
	s.logLevel = api.NewLogLevel(s.log, cfg.NodeID)
	s.log = watch.Logger(slog.New(s.logLevel), s.board, cfg.NodeID, o.fs)
	if o.managed {
		s.contract = &contract{s: s}
	}
	s.parts.Store(new(observe.Parts))
	return s
}

func (s *instance) Start(ctx context.Context) error {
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
		// Verdict: harmless.
		s.log.Warn(inertWarning(s.cfg.values.table, s.cfg.Inert))
	}
	s.background("the board of findings", s.board.Run)
	if err := s.bringUp(ctx); err != nil {
		if ctx.Err() == nil {
			if cause := s.Err(); cause != nil {
				err = cause // a component failed while others were still waiting for it
			}
		}
		s.contract.failedStart(err)
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		s.takeDown(closing)
		s.setPhase(stopped)
		return err
	}
	s.node.findings.WatchWork(s.onClose)
	s.onClose("the notice of the stop", s.node.findings.NoticeStop)
	s.setPhase(serving)
	s.log.Info("serving", "node", s.cfg.NodeID, "cluster", s.clusterID, "after", time.Since(begun).Round(time.Microsecond))
	return nil
}

func (s *instance) Close(ctx context.Context) error {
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
func (s *instance) takeDown(ctx context.Context) error {
	var all []error
	for len(s.closers) > 0 {
		c := s.closers[len(s.closers)-1]
		s.closers = s.closers[:len(s.closers)-1]
		if err := c.close(ctx); err != nil {
			// Verdict: harmless.
			s.log.Warn("a component of the node did not shut down cleanly; the next start may take longer for log recovery",
				"what", c.what, "err", err)
			all = append(all, fmt.Errorf("close %s: %w", c.what, err))
		}
	}
	return errors.Join(all...)
}

// onClose has something undone, before everything that was registered earlier.
func (s *instance) onClose(what string, close func(context.Context) error) {
	s.closers = append(s.closers, closer{what, close})
}

// background runs a loop until the stop of the node has undone all that is started after it.
func (s *instance) background(what string, loop func(context.Context)) {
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

func (s *instance) setPhase(p phase) {
	s.mu.Lock()
	s.phase = p
	s.mu.Unlock()
}

// at says what the start is at work on.
func (s *instance) at(format string, args ...any) {
	s.mu.Lock()
	s.loading = fmt.Sprintf(format, args...)
	s.mu.Unlock()
}

// fail records the first reason why the node cannot continue. The node's owner then closes it.
func (s *instance) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil && s.phase != stopping && s.phase != stopped {
		s.failure = err
		close(s.failed)
	}
}

func (s *instance) Failed() <-chan struct{} { return s.failed }

func (s *instance) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

func (s *instance) ClusterID() string { return s.clusterID }

func (s *instance) Addr(listener string) net.Addr {
	if bound := s.bound.Load(); bound != nil {
		for _, k := range *bound {
			if k.cfg.Name == listener {
				return k.tcp.Addr()
			}
		}
	}
	return nil
}

func (s *instance) HTTPAddr() net.Addr {
	if s.endpoint == nil {
		return nil
	}
	return s.endpoint.Addr()
}

func (s *instance) Rest() int64 { return s.node.budget.Rest() }

func (s *instance) GuestMemory() *httpserver.Memory {
	return httpserver.NewMemory(s.cfg.MemoryBudget/4, s.node.budget)
}

func (s *instance) Dial(ctx context.Context, listener string) (net.Conn, error) {
	if bound := s.bound.Load(); bound != nil {
		for _, k := range *bound {
			if k.cfg.Name == listener {
				return k.memory.Dial(ctx)
			}
		}
	}
	return nil, fmt.Errorf("the node has no listener %s", listener)
}

func (s *instance) phaseNow() phase {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.phase
}
