package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// Load is the part of replica.Manager that measures for the balancer.
type Load interface {
	// Report measures the disks and the replicas. It may wait a moment for a disk.
	Report(ctx context.Context) *wire.ReportLoadRequest
	// Pressure changes when a disk becomes nearly full, refuses writes, or has free space again. It reads memory only.
	Pressure() int
}

// reporter sends a load report when the controller asks for one in its response to a heartbeat. It has no timer.
type reporter struct {
	load    Load
	sending atomic.Bool

	// Only the goroutine of the heartbeats touches what follows.
	lastRequested time.Time // when a controller last asked
	pressure      int       // as of the last report
}

const (
	// reportLane keeps a long report from delaying the changes of ISRs.
	reportLane peer.Lane = 52
	// reportTimeout bounds a report. The controller asks again for one that has failed.
	reportTimeout = 10 * time.Second
	// reportDemandTimeout is how long after its last request a controller is assumed to want reports.
	reportDemandTimeout = 5 * time.Minute
)

// reportIfDue starts a report if the controller wants one, or if a disk is filling up: its replicas and leaders should move at once.
func (b *Broker) reportIfDue(wanted bool) {
	r := &b.reporter
	if r.load == nil || b.Image() == nil {
		return
	}
	if wanted {
		r.lastRequested = time.Now()
	}
	pressure := r.load.Pressure()
	if (wanted || pressure != r.pressure && time.Since(r.lastRequested) < reportDemandTimeout) && r.sending.CompareAndSwap(false, true) {
		r.pressure = pressure
		b.run(b.report)
	}
}

func (b *Broker) report(ctx context.Context) {
	defer b.reporter.sending.Store(false)
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	request := b.reporter.load.Report(ctx)
	request.BrokerEpoch, request.InternalTopics = b.Epoch(), b.o.InternalTopics
	if b.o.Settings != nil {
		request.Settings = b.o.Settings(b.Image())
	}
	if _, _, err := b.o.Controller.Decide(ctx, b.self(), request, request.Info().MaxVersion); err != nil {
		b.log.Debug("the controller did not take the load report", "err", err)
	}
}
