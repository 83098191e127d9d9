package reporter

import (
	"cmp"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/metrics"
)

// Group is the reporters of one process. A mirror has one for each flow.
type Group []*Reporter

// Metrics writes the gauge millrace_findings. It omits the findings that a cluster has accepted, since their alerts would otherwise fire twice
// and ignore mutes.
func (g Group) Metrics(w io.Writer) {
	own := slices.DeleteFunc(slices.Clone(g), func(r *Reporter) bool { return r.taken.Load() })
	if len(own) == 0 {
		return
	}
	counts := finding.Tally(own.list())
	gauge := metrics.Gauge("millrace_findings", "Resources that have a finding in this service, while no cluster accepts its reports.")
	for _, s := range slices.SortedFunc(maps.Keys(counts), compareSeries) {
		if !s.Muted {
			gauge.Add(float64(counts[s]), "code", string(s.Code), "muted", "false", "severity", s.Severity.String())
		}
	}
	metrics.Write(w, gauge)
}

func compareSeries(a, b finding.Series) int {
	return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Severity, b.Severity))
}

func (g Group) list() []finding.Finding {
	list := []finding.Finding{}
	for _, r := range g {
		list = append(list, r.Board.All()...)
	}
	return finding.Shorten(list)
}

// ServeHTTP answers GET /findings.
func (g Group) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = httpserver.WriteJSON(w, http.StatusOK, struct { // it fails only if the client has left
		Findings []finding.Finding `json:"findings"`
	}{g.list()})
}

// WithEndpoints adds GET /findings and GET /metrics to the API of a service that has no metrics of its own.
func (g Group) WithEndpoints(log *slog.Logger, api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.URL.Path != "/findings" && r.URL.Path != "/metrics" {
			api.ServeHTTP(w, r)
			return
		}
		if refusal, refused := errors.AsType[*tenancy.Error](tenancy.RequireMonitoring(r)); refused {
			httpserver.Audit(log, r, "monitoring", "cluster", refusal.Status)
			httpserver.WriteError(w, refusal.Status, refusal.Status, refusal.Message)
			return
		}
		if r.URL.Path == "/findings" {
			g.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", metrics.ContentType)
		g.Metrics(w)
	})
}
