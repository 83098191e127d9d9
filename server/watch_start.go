package server

import (
	"context"
	"fmt"
	"hash/crc32"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/finding"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// startWatch names what a start waits for. The start hands it each part once that exists.
type startWatch struct {
	replicas    atomic.Pointer[replica.Manager]
	registering atomic.Bool // the broker has been started
}

// watchStart watches the start until the function that it returns is called.
func (s *Server) watchStart(n *node) (end func()) {
	return s.board.Add(finding.Source{Name: "the start", Look: func(_ context.Context, r *finding.Round) error {
		step, position := s.startWait(n)
		r.Due(finding.NodeStartStalled, finding.NodeSubject(s.cfg.NodeID), position, fmt.Sprintf("the start of node %d stands still: %s", s.cfg.NodeID, step))
		return nil
	}})
}

// startWait describes the present step. position changes with each step, and while one advances.
func (s *Server) startWait(n *node) (step string, position int64) {
	s.mu.Lock()
	step = s.loading
	s.mu.Unlock()
	position = int64(crc32.ChecksumIEEE([]byte(step)))
	if replicas := n.starting.replicas.Load(); replicas != nil {
		for _, d := range replicas.WatchDirs() {
			logs, scanned := d.Recovering()
			created, _ := d.Jobs()
			position += scanned + created
			if len(logs) > 0 {
				step += fmt.Sprintf("; it reads %s", d.File(logs[0].String()))
			}
		}
	}
	if n.starting.registering.Load() && !isClosed(n.broker.Ready()) {
		what, reached := n.broker.StartWait(n.loader.Image().Offset())
		step = "the broker waits for " + what
		position += reached
	}
	if q := s.electing.Load(); q != nil {
		if obstacle := q.Obstacle(); obstacle != "" {
			step += "; " + obstacle
		}
	}
	return step, position
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
