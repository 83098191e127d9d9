package kafkaerr

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// Starting reports whether an error is typical of a cluster that is starting or unavailable: no broker answers, or there are fewer brokers
// than a new topic needs. A failed authentication or a rejected certificate is not such an error.
func Starting(err error) bool {
	if code, fromBroker := errors.AsType[*kerr.Error](err); fromBroker {
		return code.Retriable || code == kerr.InvalidReplicationFactor
	}
	if _, distrusted := errors.AsType[*tls.CertificateVerificationError](err); distrusted {
		return false
	}
	if network, is := errors.AsType[*net.OpError](err); is {
		return network.Op != "remote error" // an alert of TLS
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || BrokerGone(err)
}

// awaitPause is the longest time between two attempts of Await.
const awaitPause = 5 * time.Second

// Await calls start until its error is not one of [Starting], or until ctx ends. It is for servers that may start before their cluster, as
// under Kubernetes. The log has the reason at the first failure and then once a minute.
func Await(ctx context.Context, log *slog.Logger, start func() error) error {
	var logged time.Time
	for backoff := retry.Between(100*time.Millisecond, awaitPause); ; {
		err := start()
		if err == nil || ctx.Err() != nil || !Starting(err) {
			return err
		}
		if time.Since(logged) > time.Minute {
			logged = time.Now()
			// Verdict: harmless.
			log.Warn("this service is waiting for the cluster, because a Kafka request that it needs at startup failed; will retry",
				"err", err) // Explain would drop the names of the topic and the setting
		}
		if backoff.Wait(ctx) != nil {
			return ctx.Err()
		}
	}
}
