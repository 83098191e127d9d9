package fetcher

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// delivery is the part of a Fetch response for the replicas in one log directory. Each directory appends its own delivery, so that a hung disk
// does not stop replication to the other disks.
type delivery struct {
	dir       Directory
	responses []PartitionResponse

	// Guarded by fetcher.mu. over is true once the directory has finished with the delivery. left is true if the fetcher has continued without
	// waiting for that.
	over, left bool
	done       chan struct{}
}

// deliveries are those of one response.
type deliveries []*delivery

// partitionResponse pairs the leader's response for a replica with the position that was asked for. The caller holds fetcher.mu.
func (x *following) partitionResponse(response *wire.FetchResponsePartitions) PartitionResponse {
	a := PartitionResponse{Replica: x.Replica, Response: response, Epoch: x.epoch, FetchOffset: x.requested.End, of: x}
	if x.epoch != x.requestedEpoch {
		a.FetchOffset = -1
	}
	return a
}

// add adds the response for a replica. The caller holds fetcher.mu.
func (all *deliveries) add(a PartitionResponse) {
	x := a.of
	for _, d := range *all {
		if d.dir == x.Directory {
			d.responses = append(d.responses, a)
			return
		}
	}
	*all = append(*all, &delivery{dir: x.Directory, responses: []PartitionResponse{a}, done: make(chan struct{})})
}

// storeTimeout is how long the fetcher waits for a directory before it continues without it.
const storeTimeout = 500 * time.Millisecond

// storeAll has every directory store its responses. The last one that finishes calls release.
func (f *fetcher) storeAll(all deliveries, release func()) {
	if f.pool.o.Directories == 1 || len(all) == 0 {
		for _, d := range all {
			f.store(d)
		}
		release()
		return
	}
	var stored atomic.Int32
	for _, d := range all {
		f.pool.running.Go(func() {
			if f.storeAsync(d); int(stored.Add(1)) == len(all) {
				release()
			}
		})
	}
	timer := time.NewTimer(storeTimeout)
	defer timer.Stop()
	late := false
	for _, d := range all {
		if !late {
			select {
			case <-d.done:
			case <-timer.C:
				late = true
			}
		}
		if late {
			f.leave(d)
		}
	}
}

func (f *fetcher) store(d *delivery) {
	d.dir.Store(d.responses)
	for i := range d.responses {
		if a := &d.responses[i]; a.Later {
			a.reservation.Release(0)
			f.leaveOut(a.of)
		} else {
			a.reservation.Release(len(a.Response.Records))
			a.of.lateFor = 0
			f.throttle(a.of, a.Response)
		}
	}
}

// storeAsync is store on a goroutine of its own. If the fetcher has continued meanwhile, it puts the replicas back into the requests.
func (f *fetcher) storeAsync(d *delivery) {
	defer close(d.done)
	f.store(d)
	f.mu.Lock()
	defer f.mu.Unlock()
	d.over = true
	if !d.left {
		return
	}
	for _, a := range d.responses {
		f.unstick(a.of)
	}
	signal(f.joined)
}

// leave takes the replicas of a delivery out of the requests until it is stored.
func (f *fetcher) leave(d *delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if d.over {
		return
	}
	d.left = true
	for i := range d.responses {
		f.stick(d.responses[i].of) // the directory still writes the other fields
	}
}

// stick takes a replica out of the requests while it waits for its disk, and unstick puts it back. The caller holds mu.
func (f *fetcher) stick(x *following) {
	x.stuck, x.inSession, x.sentIn = true, false, 0
	f.gone = append(f.gone, x.Key)
}

func (f *fetcher) unstick(x *following) {
	x.stuck, x.reportDue = false, false
	f.markDue(x)
}

// throttleRecheck is how often a throttled replica checks whether the throttle has changed.
const throttleRecheck = 500 * time.Millisecond

// throttle counts the bytes that a replica has received, for each throttle that applies to it. If they exceed a rate, the replica waits for
// the longer delay. A follower that has reached the high watermark does not: its next fetch lets it join the ISR. Its leader may be waiting
// for it already, before any image says so.
func (f *fetcher) throttle(x *following, a *wire.FetchResponsePartitions) {
	o := &f.pool.o
	var named, arriving time.Duration
	if x.Replica.Throttled() {
		if named = o.Throttle.Count(len(a.Records), time.Now()); x.Replica.InSync() {
			named = 0
		}
	}
	if x.Replica.Arriving() {
		arriving = o.Arrivals.Count(len(a.Records), time.Now())
	}
	switch {
	case named == 0 && arriving == 0:
	case !o.Consumer && x.Replica.Position().End >= a.HighWatermark:
	case arriving > named:
		f.hold(x, arriving, o.Arrivals, x.Replica.Arriving)
	default:
		f.hold(x, named, o.Throttle, x.Replica.Throttled)
	}
}

// hold leaves a replica out of the requests until the delay is over, the rate changes, or the throttle no longer applies to it.
func (f *fetcher) hold(x *following, wait time.Duration, throttle *quota.Throttle, applies func() bool) {
	o := &f.pool.o
	rate, until := throttle.Rate(), o.Now()+wait
	var recheck func()
	recheck = func() {
		f.mu.Lock()
		over := x.over
		f.mu.Unlock()
		left := until - o.Now()
		if left <= 0 || over || throttle.Rate() != rate || !applies() || f.pool.ctx.Err() != nil {
			f.include(x)
			return
		}
		o.After(min(left, throttleRecheck), recheck)
	}
	f.exclude(x)
	f.mu.Lock()
	f.releases = append(f.releases, until)
	f.mu.Unlock()
	o.After(min(wait, throttleRecheck), recheck)
}

// untilRelease shortens the wait of a request, so that it is answered when the next throttled replica comes back. That replica would
// otherwise overtake the request, and Apache Kafka keeps an overtaken request parked on its connection. The caller holds mu.
func (f *fetcher) untilRelease(waitMs int32) int32 {
	if len(f.releases) == 0 {
		return waitMs
	}
	now := f.pool.o.Now()
	f.releases = slices.DeleteFunc(f.releases, func(at time.Duration) bool { return at <= now })
	for _, at := range f.releases {
		waitMs = int32(min(int64(waitMs), (at-now).Milliseconds()+1))
	}
	return waitMs
}
