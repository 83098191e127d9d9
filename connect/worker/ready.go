package worker

import (
	"net/http"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// afterStart holds requests back until the worker has read its topics and joined its group. Start scripts poll any route and then
// create a connector at once, and an earlier list of connectors would be incomplete. The routes that diagnose a start answer at once.
func (w *Worker) afterStart(next http.Handler) http.Handler {
	return http.HandlerFunc(func(writer http.ResponseWriter, r *http.Request) {
		switch first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/"); first {
		case "", "connectors", "connector-plugins":
			if !w.awaitStart(r) {
				writer.Header().Set("Retry-After", "1")
				httpserver.WriteError(writer, http.StatusServiceUnavailable, http.StatusServiceUnavailable, "Worker is still starting up.")
				return
			}
		}
		next.ServeHTTP(writer, r)
	})
}

// startTimeout is how long a request waits for the start. It covers a first rebalance, and is shorter than the timeouts of usual clients.
const startTimeout = 10 * time.Second

func (w *Worker) awaitStart(r *http.Request) (started bool) {
	select {
	case <-w.ready:
	case <-w.ctx.Done():
	case <-r.Context().Done():
	case <-time.After(startTimeout):
	}
	return (&api{w}).Ready()
}
