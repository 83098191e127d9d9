package health_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/kafkatest"
)

// Without a majority, the metadata still lists the dead brokers.
func TestAnyBrokerFindsTheOneThatLives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.InMemory())
		c.KillNode(2)
		c.KillNode(3)
		defer c.KillNode(1)
		broker := health.AnyBroker{Client: c.Client(kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))}
		var wg sync.WaitGroup
		defer wg.Wait()
		for range 8 {
			wg.Go(func() {
				for range 50 {
					if _, err := health.Metadata(t.Context(), broker); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
	})
}
