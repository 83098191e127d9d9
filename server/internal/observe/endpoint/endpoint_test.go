package endpoint

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

type disconnected struct{ http.ResponseWriter }

func (disconnected) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestAnInterruptedScrapeIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	var s Server
	s.Log = slog.New(slog.NewTextHandler(&log, nil))
	handler := s.scrapes(func(*http.Request) ([]*dto.MetricFamily, error) { return prometheus.DefaultGatherer.Gather() })
	handler.ServeHTTP(disconnected{httptest.NewRecorder()}, httptest.NewRequest("GET", "/metrics", nil))
	if strings.Count(log.String(), "\n") != 1 {
		t.Errorf("the log has:\n%s", &log)
	}
}
