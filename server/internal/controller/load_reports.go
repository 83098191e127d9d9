package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// loadReports holds the brokers' measurements of disk usage and traffic, which are the input of the balancer. The controller requests
// them in its heartbeat responses, so a broker sends none while there is nothing to
// balance. The reports exist only in memory, and are guarded by Controller.mu.
type loadReports struct {
	newest map[int32]*loadReport
	// requestedAt is when the controller last began to request reports from all brokers, or zero while it requests none. The next
	// decision of the balancer needs reports that arrived at neededSince or later.
	requestedAt, neededSince time.Time
	// overdueSince holds, for each unfenced broker whose report is missing, the time since which the balancer has waited for it.
	overdueSince map[int32]time.Time
}

// loadReport is one broker's report and its time of arrival. It is immutable once stored.
type loadReport struct {
	*wire.ReportLoadRequest
	at time.Time
}

// reportTimeout is how long the balancer waits for the report of an unfenced broker.
const reportTimeout = 2 * time.Minute

// of returns the newest report of a broker. It returns nil if the broker is fenced, or has sent none in its current broker epoch.
func (r *loadReports) of(b *metadata.Broker) *loadReport {
	if last := r.newest[b.ID]; last != nil && last.BrokerEpoch == b.Epoch && !b.Fenced {
		return last
	}
	return nil
}

// lacks reports whether a broker is unfenced and has sent no load report since the given time.
func (r *loadReports) lacks(b *metadata.Broker, since time.Time) bool {
	last := r.of(b)
	return !b.Fenced && (last == nil || last.at.Before(since))
}

// wants reports whether the next heartbeat response should request a load report from a broker.
func (r *loadReports) wants(b *metadata.Broker) bool {
	return !r.requestedAt.IsZero() && b != nil && r.lacks(b, r.requestedAt)
}

// missing returns the brokers whose reports the next decision lacks, and whether any of them is still within reportTimeout.
func (r *loadReports) missing(image *metadata.Image, now time.Time) (brokers []int32, waits bool) {
	silent := make(map[int32]time.Time)
	for b := range image.Brokers() {
		if !r.lacks(b, r.neededSince) {
			continue
		}
		since, known := r.overdueSince[b.ID]
		if !known {
			since = now
		}
		silent[b.ID], brokers = since, append(brokers, b.ID)
		waits = waits || now.Sub(since) < reportTimeout
	}
	r.overdueSince = silent
	return brokers, waits
}

// storeLoadReport handles ReportLoad. When the last requested report has arrived, it schedules a round of the balancer. The caller
// holds c.mu.
func (c *Controller) storeLoadReport(request *wire.ReportLoadRequest, now time.Time) *wire.ReportLoadResponse {
	v, s := c.view(now), &c.active.balancer
	if err := v.checkEpoch(request.BrokerID, request.BrokerEpoch); err != nil || s.reports.requestedAt.IsZero() {
		return &wire.ReportLoadResponse{ErrorCode: kafka.CodeOf(err)}
	}
	if s.reports.newest == nil {
		s.reports.newest = make(map[int32]*loadReport)
	}
	s.reports.newest[request.BrokerID] = &loadReport{request, now}
	delete(s.reports.overdueSince, request.BrokerID)
	for b := range v.image.Brokers() {
		if s.reports.wants(b) {
			return &wire.ReportLoadResponse{}
		}
	}
	c.scheduleRound(s)
	return &wire.ReportLoadResponse{}
}
