package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// failedLogins collects the logins that HTTP servers of this process have refused.
type failedLogins struct{}

var httpFailedLogins = desc("millrace_http_failed_logins_total", "Failed authentication attempts at the HTTP servers of this process.", "server")

func (failedLogins) Describe(out chan<- *prometheus.Desc) { out <- httpFailedLogins }

func (failedLogins) Collect(out chan<- prometheus.Metric) {
	for server, n := range httpserver.FailedLogins() {
		out <- prometheus.MustNewConstMetric(httpFailedLogins, prometheus.CounterValue, float64(n), server)
	}
}

// AddFailedLogins adds the failed logins of the process's HTTP servers. A node with an HTTP port calls it once.
func (f *Collector) AddFailedLogins() { f.registry().MustRegister(failedLogins{}) }
