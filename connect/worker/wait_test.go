package worker_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAWorkerWaitsForItsCluster(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	var up atomic.Bool
	var log logBuffer
	serve := func(ctx context.Context, key, value string, running func(net.Listener)) chan error {
		config := worker.Config{Properties: groupWorker(), Kafka: []kgo.Opt{kgo.RequestRetries(0), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			if !up.Load() {
				return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
			}
			return c.Dialer()(ctx, network, address)
		})}}
		log.attach(&config)
		for key, value := range map[string]string{"bootstrap.servers": c.Addrs()[0], "listeners": "http://127.0.0.1:0", "key.converter": "StringConverter", "value.converter": "StringConverter", key: value} {
			config.Properties[key] = value
		}
		ended := make(chan error, 1)
		go func() { ended <- worker.Serve(ctx, config, nil, running) }()
		return ended
	}
	end := func(ended chan error) error {
		select {
		case err := <-ended:
			return err
		case <-time.After(testTimeout):
			testrun.TimedOut(t, "the worker does not end")
			return nil
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := serve(ctx, "client.id", "first", func(net.Listener) { cancel() })
	await(t, "the line of the log", func() bool { return log.has("waiting for the cluster") })
	up.Store(true)
	if err := end(ended); err != nil {
		t.Errorf("after the cluster came: %v", err)
	}

	// Waiting does not mend a topic with the wrong settings.
	c.CreateTopic("plain", 1)
	if err := end(serve(t.Context(), "config.storage.topic", "plain", nil)); err == nil || !strings.Contains(err.Error(), "cleanup.policy") {
		t.Errorf("with a topic that is not compacted: %v", err)
	}
}
