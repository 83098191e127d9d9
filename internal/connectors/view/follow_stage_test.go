package view_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func (s *stage) stored(name, statement string, columns ...string) view.Spec {
	spec := s.spec(name, statement, columns...)
	spec.Stored = true
	return spec
}

// send writes values without keys to partition 0.
func (s *stage) send(topic string, values ...string) {
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(value)})
	}
	s.sendTo(records...)
}

// sendTo writes records to the partitions that they name.
func (s *stage) sendTo(records ...*kgo.Record) {
	client := s.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	defer client.Close()
	must(0, client.ProduceSync(s.Context(), records...).FirstErr())
}

func (s *stage) get(_ context.Context, path string, into any) error {
	status, answer := s.call("GET", path, "")
	if status >= 300 {
		return errors.New(answer)
	}
	return json.Unmarshal([]byte(answer), into)
}

// awaitStatus returns the first status of which a condition holds.
func (s *stage) awaitStatus(spec view.Spec, what string, holds func(view.Status) bool) (status view.Status) {
	s.Helper()
	v, met := must(view.Parse(spec.Props())), false
	defer func() {
		if !met {
			s.Logf("got %+v", status)
		}
	}()
	testrun.Await(s, time.Minute, what, func() bool {
		var err error
		status, err = v.Status(s.Context(), s.get)
		met = err == nil && holds(status)
		return met
	})
	return status
}

func (s *stage) awaitCurrent(spec view.Spec) view.Status {
	s.Helper()
	return s.awaitStatus(spec, "a current view", func(status view.Status) bool { return status.Current && status.State == "running" })
}

func (s *stage) awaitBlocked(spec view.Spec, reason string) view.Status {
	s.Helper()
	return s.awaitStatus(spec, reason, func(status view.Status) bool {
		return status.State == "blocked" && strings.Contains(strings.Join(status.Problems, " "), reason)
	})
}

func (s *stage) stop(name string) {
	s.Helper()
	s.call("PUT", "/connectors/"+name+"/stop", "")
	s.await(`"tasks":[]`, func() string { return fmt.Sprint(s.call("GET", "/connectors/"+name+"/status", "")) })
}

func (s *stage) resume(name string) { s.call("PUT", "/connectors/"+name+"/resume", "") }

// rebuild makes a request, and applies the definition while that is pending.
func (s *stage) rebuild(spec view.Spec, request view.Rebuild) (at int64) {
	s.Helper()
	s.stop(spec.Name)
	now := time.Now()
	s.await("200 ", func() string {
		status, answer := s.call("PATCH", "/connectors/"+spec.Name+"/offsets", string(request.Offsets(now)))
		return fmt.Sprint(status, " ", answer)
	})
	s.put(spec)
	s.resume(spec.Name)
	return now.UnixMilli()
}

func (s *stage) rebuilt(spec view.Spec, request view.Rebuild) view.Status {
	s.Helper()
	at := s.rebuild(spec, request)
	return s.awaitStatus(spec, "the rebuild", func(status view.Status) bool { return status.Current && status.Refresh.Rebuilt == at })
}

func (s *stage) expect(statement, rows string) {
	s.Helper()
	if got := s.answer(statement); got != rows {
		s.Fatalf("%s: got %s, want %s", statement, got, rows)
	}
}

func (s *stage) records(topic string, isolation scan.Isolation) (all []*kgo.Record) {
	tail := scan.Tail{Client: s.cfg.Client, Topic: topic, Isolation: isolation}
	must(0, tail.ReadNew(s.Context(), nil, func(r *kgo.Record) { all = append(all, r) }))
	return all
}

// trimRead deletes the records of a stream that the checkpoints of a view have.
func (s *stage) trimRead(spec view.Spec, topic string) {
	for _, checkpoint := range must(spec.Checkpoints(s.Context(), s.cfg.Client)) {
		if checkpoint == nil {
			continue
		}
		for partition, p := range checkpoint.Sources[topic].Partitions {
			s.trimPartition(topic, partition, p.Next)
		}
	}
}

// fuse cuts a worker off from its brokers, as a crash does. The request that blows it still arrives, but its response does not.
type fuse struct {
	left  atomic.Int64 // requests that write; 0 or less while it is not armed
	blown chan struct{}
	blow  func()
}

type fusedConn struct {
	net.Conn
	*fuse
}

func (f *fuse) isBlown() bool {
	select {
	case <-f.blown:
		return true
	default:
		return false
	}
}

func (c fusedConn) Write(request []byte) (int, error) {
	if c.isBlown() {
		return 0, net.ErrClosed
	}
	if key := kmsg.Key(binary.BigEndian.Uint16(request[4:])); (key == kmsg.Produce || key == kmsg.EndTxn) && c.left.Add(-1) == 0 {
		c.blow()
	}
	return c.Conn.Write(request)
}

func (c fusedConn) Read(into []byte) (int, error) {
	n, err := c.Conn.Read(into)
	if c.isBlown() {
		return 0, net.ErrClosed
	}
	return n, err
}

// replaceWorker starts a worker without source offsets, and does not wait for the former one to end.
func (s *stage) replaceWorker() *fuse {
	former, closed := s.worker, make(chan struct{})
	go func() {
		defer close(closed)
		former.Close()
	}()
	s.Cleanup(func() { <-closed })
	f, dial := &fuse{blown: make(chan struct{})}, s.cluster.Dialer()
	f.blow = sync.OnceFunc(func() { close(f.blown) })
	props := maps.Clone(s.props)
	props["offset.storage.file.filename"] = filepath.Join(s.TempDir(), "offsets")
	s.worker = must(worker.New(worker.Config{Properties: props, Address: "localhost:8083",
		Kafka: []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return fusedConn{conn, f}, nil
		})}}))
	must(0, s.worker.Start(s.Context()))
	last := s.worker
	s.Cleanup(func() { last.Close() })
	return f
}

// crashAfter runs a view on a new worker until that has sent some requests which write. feed is called while it waits.
func (s *stage) crashAfter(spec view.Spec, requests int, feed func()) {
	s.Helper()
	f := s.replaceWorker()
	f.left.Store(int64(requests))
	s.put(spec)
	testrun.Await(s, time.Minute, "a crash", func() bool {
		feed()
		select {
		case <-f.blown:
		case <-time.After(50 * time.Millisecond):
		}
		return f.isBlown()
	})
}
