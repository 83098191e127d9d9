package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

const (
	// linger is how long a record waits for others to share its batch.
	linger = 10 * time.Millisecond
	// heartbeatPeriod is how often an idle server sends a heartbeat event with its position.
	heartbeatPeriod = 500 * time.Millisecond
)

// follow reads the log until that fails.
func (s *session) follow() error {
	o := s.options(s.stream.at)
	o.ServerID, o.Heartbeat, o.After = replicaID(s.Config, s.link.server), heartbeatPeriod, s.stream.resumeAfter()
	log, stop, err := s.link.dump(s.ctx, o)
	if err != nil {
		return err
	}
	defer stop()
	s.log, s.logEndReader = log, &logEndReader{link: s.link.another(), sender: s.link.sender}
	defer s.logEndReader.link.close()
	lagMonitor, stopMonitor := s.MonitorLag(s.ctx, s.logEndReader, s.streamProgress(), statusInterval.Get(s.Config))
	s.lagMonitor = lagMonitor
	defer stopMonitor()
	defer s.lister.background.Take()
	periodic := capture.PeriodicTasks{
		{Interval: min(time.Second, statusInterval.Get(s.Config)), Do: s.advanceListing},
		{Interval: min(time.Second, statusInterval.Get(s.Config)), Do: s.status},
		{Interval: statusInterval.Get(s.Config), Do: s.store},
		{Interval: time.Second, Do: s.planForCopies},
		{Interval: statusInterval.Get(s.Config), Do: func() error { return s.stream.endCorrected(s.stream.ExposedTables()) }},
	}
	if interval := capture.HeartbeatInterval.Get(s.Config); interval > 0 {
		heartbeatLink := s.link.another()
		defer heartbeatLink.close()
		defer func() { _ = s.heartbeatQuery.Take() }()
		periodic = append(periodic, capture.PeriodicTask{Interval: interval, Do: func() error { return s.heartbeat(heartbeatLink) }})
	}
	for err == nil {
		err = s.turn(periodic)
	}
	if errorNumber(err) == badLog && strings.Contains(err.Error(), "GTID_MODE") {
		return fmt.Errorf("%w Set gtid_mode to ON_PERMISSIVE or OFF_PERMISSIVE until the connector has caught up", err)
	}
	if o.After != nil && errorNumber(err) == badLog && strings.Contains(err.Error(), "GTID") {
		s.rejected = map[string]string{s.link.host: err.Error()}
	}
	return err
}

func (s *session) store() error {
	s.Host.RequestCommit()
	return nil
}

// turn is one iteration of follow. It runs the periodic tasks that are due, advances the snapshot, and reads a batch and passes it to Poll.
func (s *session) turn(periodic capture.PeriodicTasks) error {
	wake, err := periodic.Do()
	if err != nil {
		return err
	}
	if err := s.advanceCopy(s.log.Wake); err != nil {
		return err
	}
	if err := s.receive(wake); err != nil || len(s.stream.records) == 0 {
		return err
	}
	return s.sendBatch()
}

// receive takes events until a time, until the first record has lingered, or until the copy can go on.
func (s *session) receive(until time.Time) error {
	const clockEvery = 64 // events
	p := s.stream
	p.now = time.Now()
	for n := 1; ; n++ {
		if n%clockEvery == 0 || !s.log.Wait(0) {
			if len(p.records) > 0 && until.Sub(p.now) > linger {
				until = p.now.Add(linger)
			}
			if left := time.Until(until); s.copyCanGoOn() || left <= 0 || !s.log.Wait(left) {
				return nil
			}
			p.now = time.Now()
		}
		if err := s.take(); err != nil || p.open.phase == between && s.copyCanGoOn() {
			return err
		}
	}
}

func (s *session) take() error {
	e, err := next(s.log)
	if err != nil {
		return err
	}
	if e.Kind != binlog.Heartbeat {
		s.steps++
	}
	file := s.stream.Log
	if err := s.stream.step(e); err != nil {
		if _, placed := errors.AsType[gapError](err); !placed {
			err = fmt.Errorf("at %s of the log: %w", e.At, err)
		}
		return err
	}
	if e.Kind == binlog.FileStart && file != s.stream.Log { // the former file may be purged soon
		defer s.Host.RequestCommit()
		return s.sendBatch()
	}
	return s.flush()
}

// status hands over a position that has moved without records, and tells the user where the task is.
func (s *session) status() error {
	if !maps.Equal(s.stream.offset(), s.Handed) {
		if err := s.sendBatch(); err != nil {
			return err
		}
	}
	s.report()
	if s.stream.read.Compare(s.stream.horizon) >= 0 {
		s.Succeeded()
	}
	return s.logEndReader.reasonToLeave(&s.stream.position)
}

func (s *session) heartbeat(heartbeatLink *link) error {
	if s.heartbeatQuery.Ready() {
		passes := func(err error) bool { return temporary(err) || errorNumber(err) == readOnlyServer } // as during a switchover
		if err := capture.ClassifyError(&s.heartbeatFinding, "heartbeat.action.query", s.heartbeatQuery.Take(), passes); err != nil {
			return err
		}
	}
	if query := capture.HeartbeatQuery.Get(s.Config); query != "" && !s.heartbeatQuery.Busy() {
		s.heartbeatQuery.Start(s.ctx, s.Task, "running heartbeat.action.query", func(ctx context.Context) error {
			_, err := runQuery(ctx, heartbeatLink, queryTimeout.Get(s.Config), func(ctx context.Context, k *mywire.Conn) (struct{}, error) {
				return struct{}{}, k.Exec(ctx, query)
			})
			return err
		}, func() {})
	}
	s.stream.records = s.format.frame.Heartbeat(s.stream.records, time.Now())
	return nil
}
