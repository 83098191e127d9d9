package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// distance turns a binlog file and offset into one increasing number, for the lag monitor.
func distance(at binlog.Position) uint64 {
	file, _ := strconv.ParseUint(at.File[strings.LastIndexByte(at.File, '.')+1:], 10, 64)
	return file*capture.FileStep + uint64(at.Offset)
}

// reviewEvery is the number of polls between two checks of what seldom changes.
const reviewEvery = 5

// logEndReader implements capture.Server.
type logEndReader struct {
	link    *link
	sender  uint32 // the id of the connection that streams the binlog
	polls   int
	behind  atomic.Int64           // the lag of the server itself, as a time.Duration
	stopped atomic.Pointer[string] // why a server that takes writes does not replicate, if it has a source
	leave   atomic.Pointer[error]  // why the session should end

	unlogged atomic.Bool // the server has replicated without logging
}

// LogEnd implements capture.Server.
func (s *logEndReader) LogEnd(ctx context.Context) (uint64, error) {
	end, err := s.link.logEnd(ctx)
	if errors.Is(err, errOtherServer) {
		s.leave.Store(&errOtherServer)
	}
	if err != nil {
		return 0, err
	}
	channels, err := s.link.server.channels(ctx, s.link.k)
	if err != nil {
		return 0, err
	}
	own := s.link.server
	s.polls++
	reviews := s.polls%reviewEvery == 0
	if len(channels) > 0 || reviews { // its role may change
		if own, err = describeServer(ctx, s.link.k); err != nil {
			return 0, err
		}
	}
	s.checkLog(own, channels)
	if reviews {
		s.checkRole(ctx, own, channels)
	}
	var behind time.Duration
	var stopped *string
	for _, c := range channels {
		behind = max(behind, c.behind)
		if !c.running {
			stopped = &c.problem
		}
	}
	if stopped != nil && own.replicates(channels) {
		return 0, fmt.Errorf("the server is a replica, and its replication does not run (%s)", *stopped)
	}
	s.stopped.Store(stopped)
	s.behind.Store(int64(behind))
	return distance(end), nil
}

// checkLog ends the session if the server has begun to apply changes that it does not log, as a primary can after a switchover.
func (s *logEndReader) checkLog(own server, channels []channel) {
	if !own.logsReplicated() && slices.ContainsFunc(channels, func(c channel) bool { return c.running }) {
		s.unlogged.Store(true)
	}
}

// reasonToLeave returns why the session should end, or nil. It marks the position if the log has stopped being complete, since the
// server may be a primary again when the next session begins.
func (s *logEndReader) reasonToLeave(p *position) error {
	if s.unlogged.Load() {
		p.Log.Interrupted = true
		return connect.Retry(errNoReplicaLog)
	}
	if reason := s.leave.Load(); reason != nil {
		return *reason
	}
	return nil
}

// checkRole ends the session if another server of database.hostname has become the primary, and this one does not follow it.
// Even the session's own address may lead to another server by now.
func (s *logEndReader) checkRole(ctx context.Context, own server, channels []channel) {
	if !own.readOnly || slices.ContainsFunc(channels, func(c channel) bool { return c.running }) {
		return
	}
	for _, host := range hosts(s.link.c) {
		if takesWrites(ctx, s.link.c, host) {
			s.leave.Store(new(connect.Retry(fmt.Errorf("the server is read-only and does not replicate, and that at %s takes writes", host))))
		}
	}
}

func takesWrites(ctx context.Context, c connect.Config, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	k, err := dial(ctx, c, host)
	if err != nil {
		return false
	}
	defer k.Close()
	s, err := describeServer(ctx, k)
	return err == nil && !s.readOnly
}

// SenderWait implements capture.Server. It also ends a session whose connection for the log is dead without an error.
func (s *logEndReader) SenderWait(ctx context.Context) string {
	row, err := runQuery(ctx, s.link, responseTimeout, func(ctx context.Context, k *mywire.Conn) ([]string, error) {
		return k.One(ctx, fmt.Sprintf("SELECT STATE FROM information_schema.PROCESSLIST WHERE ID = %d", s.sender))
	})
	if errors.Is(err, mywire.ErrNoRow) {
		s.leave.Store(new(connect.Retry(errors.New("the server has closed the binlog connection"))))
	}
	if err != nil { // the next question about the end of the log reports it
		return ""
	}
	return fmt.Sprintf("its sender has the state %q", row[0])
}
