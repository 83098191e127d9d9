package reporter

import (
	"context"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/network/expiry"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// CertificateInterval is the time between two reads of a service's keystores.
const CertificateInterval = 30 * time.Second

// SetChecks adds results for the production checklist to the reports. They replace earlier results of the same checks.
func (r *Reporter) SetChecks(checks finding.Checks) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(r.checks, checks)
}

func (r *Reporter) currentChecks() finding.Checks {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.checks)
}

// WatchCertificates reports the expiry of the certificates that a service's settings name.
func (r *Reporter) WatchCertificates(settings map[string]string) {
	settings = maps.Clone(settings)
	loaded, unreadable := expiry.Read(r.config.Service, settings)
	r.SetChecks(finding.Checks{finding.CheckCertificates: unreadable})
	if len(loaded) == 0 {
		return
	}
	check := func(_ context.Context, round *finding.Round) error {
		inUse, _ := expiry.Read(r.config.Service, settings)
		expiry.Report(round, r.Subject(), inUse...)
		return nil
	}
	r.Board.Add(finding.Source{Name: "the certificates", Every: CertificateInterval, Check: check})
}

// WatchTimeouts reports the repeated timeouts of the clients that have these options, which are those of transport.LogTimeouts.
func (r *Reporter) WatchTimeouts(options []kgo.Opt) {
	check := func(_ context.Context, round *finding.Round) error {
		if repeated := transport.RepeatedTimeouts(options); len(repeated) > 0 {
			round.See(finding.ServiceRequestsTimeOut, r.Subject(), r.config.Service+": "+repeated[0])
		}
		return nil
	}
	r.Board.Add(finding.Source{Name: "the timeouts", Check: check})
}
