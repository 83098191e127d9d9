package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// loadReports are what the brokers have measured. The controller asks for them in its responses to heartbeats, so a broker sends none to a
// controller of an earlier release, and none while nothing is to be balanced. They are kept in memory only.
type loadReports struct {
	newest map[int32]*loadReport
	// requestedAt is when the controller last began to ask all brokers; zero while it asks none. A decision needs reports from needed or later.
	requestedAt, neededSince time.Time
	// overdueSince says since when a broker that is up has been asked in vain.
	overdueSince map[int32]time.Time
}

// loadReport is not changed once stored.
type loadReport struct {
	*wire.ReportLoadRequest
	at time.Time
}

// reportTimeout is how long a decision waits for the report of a broker that is up. One of an earlier release sends none.
const reportTimeout = 2 * time.Minute

// of returns the report of a broker that is up, nil if this registration has sent none.
func (r *loadReports) of(b *metadata.Broker) *loadReport {
	if last := r.newest[b.ID]; last != nil && last.BrokerEpoch == b.Epoch && !b.Fenced {
		return last
	}
	return nil
}

// lacks reports whether a broker is up and has not reported since a time.
func (r *loadReports) lacks(b *metadata.Broker, since time.Time) bool {
	last := r.of(b)
	return !b.Fenced && (last == nil || last.at.Before(since))
}

// wants reports whether a broker is to send a report.
func (r *loadReports) wants(b *metadata.Broker) bool {
	return !r.requestedAt.IsZero() && b != nil && r.lacks(b, r.requestedAt)
}

// missing returns the brokers whose reports a decision lacks, and whether it still waits for one of them.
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

// storeLoadReport answers a ReportLoad. The last report that was asked for makes a decision due. The lock is held.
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
