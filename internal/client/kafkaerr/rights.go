package kafkaerr

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// AwaitTopic is [Await] for a step that opens a service's own topic. It also waits while access to the topic is denied: ACLs need a
// running cluster, so they often come after the service has started.
func AwaitTopic(ctx context.Context, log *slog.Logger, topic string, open func() error) error {
	var logged time.Time
	for backoff := retry.Between(100*time.Millisecond, awaitPause); ; {
		err := Await(ctx, log, open)
		if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			return err
		}
		if time.Since(logged) > time.Minute {
			logged = time.Now()
			// Verdict: harmless.
			log.Warn("this service is waiting for ACLs, because Kafka denied it access to its internal topic. Its user " +
				"needs Create, DescribeConfigs, Read and Write on the topic " + topic)
		}
		if backoff.Wait(ctx) != nil {
			return ctx.Err()
		}
	}
}
