package worker_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// ticker is a source that always has a record.
type ticker struct {
	from *connect.Partition
	n    int64
}

func (s *ticker) Poll(context.Context) ([]connect.SourceRecord, error) {
	s.n++
	return []connect.SourceRecord{{From: s.from, At: connect.Fields{"n": s.n}}}, nil
}

// severed is a connection to a cluster that goes away when a certain record is written: the worker cannot know whether it has arrived.
type severed struct {
	net.Conn
	key  string // a part of the record's key
	away *atomic.Bool
}

func (c severed) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.key)) {
		c.away.Store(true)
	}
	if c.away.Load() {
		return len(b), c.Close()
	}
	return c.Conn.Write(b)
}

func TestAWorkerStopsWhileItsClusterIsAway(t *testing.T) {
	t.Parallel()
	t.Run("after a position", func(t *testing.T) { stopWhileAway(t, `["ticks",`, "disabled") })
	t.Run("after the leader's transactional write", func(t *testing.T) { stopWhileAway(t, "connector-ticks", "enabled") })
}

func stopWhileAway(t *testing.T, key, exactlyOnce string) {
	c := kafkatest.Start(t)
	var away atomic.Bool
	source := connect.Source{Class: "com.example.Ticker", Version: "1", Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
		return &ticker{from: t.Partition(connect.Fields{"of": "ticks"})}, nil
	}}
	n := start(t, c, map[string]string{"group.id": "g", "config.storage.topic": "configs", "offset.storage.topic": "offsets", "status.storage.topic": "statuses",
		"config.storage.replication.factor": "1", "offset.storage.replication.factor": "1", "status.storage.replication.factor": "1",
		"task.shutdown.graceful.timeout.ms": "100", "offset.flush.timeout.ms": "100", "exactly.once.source.support": exactlyOnce}, source, func(w *worker.Config) {
		w.Kafka = []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			if away.Load() {
				return nil, errors.New("the cluster is away")
			}
			conn, err := c.Dialer()(ctx, network, address)
			return severed{conn, key, &away}, err
		})}
	})
	put := httptest.NewRequestWithContext(t.Context(), "PUT", n.url+"/connectors/ticks/config", strings.NewReader(`{"connector.class": "Ticker"}`))
	put.Header.Set("Content-Type", "application/json")
	go n.Handler().ServeHTTP(httptest.NewRecorder(), put) // it may get no response
	await(t, "the record", away.Load)
	ended := make(chan struct{})
	go func() { n.Close(); close(ended) }()
	select {
	case <-ended:
	case <-time.After(testTimeout):
		testrun.TimedOut(t, "the worker does not stop")
	}
}
