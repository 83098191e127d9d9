package fetcher

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// faulty is a stub whose responses are spoiled until it is healed.
type faulty struct {
	stub
	spoil  func(*wire.FetchResponse) error
	healed atomic.Bool
}

func (f *faulty) Fetch(ctx context.Context, node int32, n, lane int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	response, release, err := f.stub.Fetch(ctx, node, n, lane, r)
	if err == nil && !f.healed.Load() {
		err = f.spoil(response)
	}
	return response, release, err
}

func TestAFetchThatKeepsFailingIsLoggedOnce(t *testing.T) {
	for cause, spoil := range map[string]func(*wire.FetchResponse) error{
		"NETWORK_EXCEPTION": func(*wire.FetchResponse) error { return kafka.NetworkException },
		"CLUSTER_AUTHORIZATION_FAILED": func(r *wire.FetchResponse) error {
			r.ErrorCode = kafka.ClusterAuthorizationFailed
			return nil
		},
		"KAFKA_STORAGE_ERROR": func(r *wire.FetchResponse) error {
			r.Responses[0].Partitions[0].ErrorCode = kafka.KafkaStorageError
			return nil
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			leader := &faulty{spoil: spoil}
			p := newPool(leader, new(quota.Throttle))
			p.o.Log = slog.New(slog.NewTextHandler(&log, nil))
			p.Follow(new(Slot), Partition{Replica: leader, Directory: leader}, 1, 0)
			time.Sleep(20 * time.Second)
			leader.healed.Store(true)
			time.Sleep(2 * time.Second)
			p.Close()
			lines := strings.Split(strings.TrimSpace(log.String()), "\n")
			if len(lines) != 2 || !strings.Contains(lines[0], cause) || !strings.Contains(lines[1], " again") {
				t.Errorf("after %s the log has:\n%s", cause, log.String())
			}
		})
	}
}
