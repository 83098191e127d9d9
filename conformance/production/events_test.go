package production

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/client"
)

// event returns when something may have changed since its last return, or when the context ends.
type event func(context.Context)

// until evaluates a condition now and after each event, and reports whether it held within the timeout, and before ctx ended.
func (next event) until(ctx context.Context, holds func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !holds() {
		if ctx.Err() != nil {
			return false
		}
		next(ctx)
	}
	return true
}

// commits is the event of committed records in a topic. It connects when it is first awaited, and is for one call of until.
func (s *site) commits(topic string) event {
	var consumer *kgo.Client
	return func(ctx context.Context) {
		if consumer == nil {
			consumer = s.connect("admin", kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
			context.AfterFunc(ctx, consumer.Close)
		}
		consumer.PollFetches(ctx)
	}
}

func (s *site) connect(user string, more ...kgo.Opt) *kgo.Client {
	options := append(must(client.Options(s.clientProperties(user))), kgo.SeedBrokers(s.brokers()...))
	return must(kgo.NewClient(append(options, more...)...))
}

// serve starts an HTTP server, and returns the event of its handled requests.
func serve(t *testing.T, handle http.HandlerFunc) (url string, requests event) {
	handled := make(chan struct{}, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handle(w, r)
		select {
		case handled <- struct{}{}:
		default:
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, func(ctx context.Context) {
		select {
		case <-handled:
		case <-ctx.Done():
		}
	}
}
