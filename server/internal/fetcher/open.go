package fetcher

import (
	"bytes"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logdir/backlog"
)

// A log that was idle, or has not been used since the broker started, is read from the disk before it can store a response. That can take
// seconds, and the fetcher's other partitions must not wait for it. So the fetcher leaves the partition out, while another goroutine opens
// the log and stores a copy of the response.
//
// After a restart every log is cold, so an opening must not cost a second transfer of any record:
//
//   - The copies of one fetcher may take replica.fetch.response.max.bytes. Only beyond that, when the disk is slower than the network, is
//     a response dropped and fetched again.
//   - An opened replica does not overtake the request under way, whose response may be large and half transferred. It waits for the next
//     request, and the leader may park requests only briefly while logs are being opened.
//
// A response that has to wait for a busy disk (package backlog) takes the same path, so the fetcher itself never waits for one.

const (
	// maxOpenings is how many logs of one directory are opened at a time. Each takes a thread and a few file descriptors.
	maxOpenings = 8
	// openingWaitMs is the longest wait that a request asks for while a log is being opened.
	openingWaitMs = 10
	// waitingReportInterval is well below the 3 s for which a leader tolerates a follower's silence.
	waitingReportInterval = 500 * time.Millisecond
)

// logOpening is the opening of one log for a response, or the wait for its reservation.
type logOpening struct {
	PartitionResponse
	// kept is true if the response is a copy. Otherwise it is valid only until the fetcher releases the response.
	kept  bool
	bytes int // of the response's records
}

// admit reserves the records of a response in the backlog of their directory. It reports whether the response must wait for that, or for
// the opening of its log. The caller holds mu.
func (f *fetcher) admit(x *following, response *wire.FetchResponsePartitions) (a PartitionResponse, mustWait bool) {
	a = x.partitionResponse(response)
	if x.dropped {
		x.dropped = false
		return a, false
	}
	if x.Replica.MustOpen(response) { // a reservation would make others wait for the opening
		return a, true
	}
	if len(response.Records) > 0 {
		writer := backlog.Producer
		if !f.pool.o.Consumer && x.Replica.InSync() {
			writer = backlog.InSyncFollower
		}
		a.reservation = x.Replica.Backlog().Reserve(writer, len(response.Records))
	}
	return a, a.reservation.Granted() != nil
}

// beginOpening takes a replica out of the requests, and reserves the memory for a copy of its response if it can. The caller holds mu.
func (f *fetcher) beginOpening(a PartitionResponse) logOpening {
	x, response := a.of, a.Response
	f.stick(x)
	f.openings++
	x.dropped = f.keptBytes > int(f.pool.o.Config.ResponseMaxBytes)
	if !x.dropped {
		f.keptBytes += len(response.Records)
	}
	return logOpening{PartitionResponse: a, kept: !x.dropped, bytes: len(response.Records)}
}

// startOpening copies or drops the response, and has the log opened in the background. The response is not released yet.
func (f *fetcher) startOpening(o logOpening) {
	if o.kept {
		response := *o.Response
		response.Records = bytes.Clone(response.Records)
		o.Response = &response
	} else {
		f.throttle(o.of, o.Response) // the bytes have crossed the network
		o.Response = nil
	}
	if f.pool.manual {
		f.pool.scheduleOpening(func() { f.open(o) })
		return
	}
	f.pool.running.Go(func() {
		if o.reservation.Granted() != nil {
			f.awaitGrant(o)
			return
		}
		turns := f.pool.openingsOf(o.of.Directory)
		select {
		case turns <- struct{}{}:
			f.open(o)
			<-turns
		case <-f.pool.ctx.Done():
		}
	})
}

// awaitGrant stores a response when its directory admits it. Meanwhile an in-sync replica reports its position now and then, because its
// leader would otherwise take it for silent, and remove it from the ISR.
func (f *fetcher) awaitGrant(o logOpening) {
	report := time.NewTicker(waitingReportInterval)
	defer report.Stop()
	for {
		select {
		case <-o.reservation.Granted():
			f.open(o)
			return
		case <-f.pool.ctx.Done():
			o.reservation.Release(0)
			return
		case <-report.C:
		}
		if !f.pool.o.Consumer && o.Replica.InSync() {
			f.mu.Lock()
			o.of.reportDue = true
			f.markDue(o.of)
			f.mu.Unlock()
			signal(f.wake)
		}
	}
}

// open opens the log of a replica, stores the response if it was kept, and puts the replica back into the requests.
func (f *fetcher) open(o logOpening) {
	x, keptBytes := o.of, 0
	x.Replica.Open()
	if o.kept {
		keptBytes = o.bytes
		f.storeKept(o.PartitionResponse)
	} else {
		o.reservation.Release(o.bytes) // the next response has these records again, and is stored without a reservation
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.openings--
	f.keptBytes -= keptBytes
	f.unstick(x)
	signal(f.wake)
}

// storeKept stores a response that has waited for its log, unless the replica has left this fetcher or has a new leader epoch. Another
// fetcher may have waited for the same log, and would store at the same moment.
func (f *fetcher) storeKept(a PartitionResponse) {
	x := a.of
	f.mu.Lock()
	stale := x.over || x.epoch != a.Epoch
	f.mu.Unlock()
	if stale {
		a.reservation.Release(0)
		f.throttle(x, a.Response)
		return
	}
	f.store(&delivery{dir: x.Directory, responses: []PartitionResponse{a}})
}

func (p *Pool) openingsOf(dir Directory) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.openings[dir] == nil {
		p.openings[dir] = make(chan struct{}, maxOpenings)
	}
	return p.openings[dir]
}
