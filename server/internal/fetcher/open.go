package fetcher

import (
	"bytes"

	"github.com/millrace-io/millrace/internal/kafka/wire"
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

const (
	// maxOpenings is how many logs of one directory are opened at a time. Each takes a thread and a few file descriptors.
	maxOpenings = 8
	// openingWaitMs is the longest wait that a request asks for while a log is being opened.
	openingWaitMs = 10
)

// logOpening is the opening of one log, for a response.
type logOpening struct {
	PartitionResponse
	// kept is true if the response is a copy. Otherwise it is valid only until the fetcher releases the response.
	kept bool
}

// mustOpen reports whether a replica's log must be opened before the response is stored. The caller holds mu.
func (f *fetcher) mustOpen(x *following, response *wire.FetchResponsePartitions) bool {
	if x.dropped {
		x.dropped = false
		return false
	}
	return x.Replica.MustOpen(response)
}

// beginOpening takes a replica out of the requests, and reserves the memory for a copy of its response if it can. The caller holds mu.
func (f *fetcher) beginOpening(x *following, response *wire.FetchResponsePartitions) logOpening {
	f.stick(x)
	f.openings++
	x.dropped = f.keptBytes > int(f.pool.o.Config.ResponseMaxBytes)
	if !x.dropped {
		f.keptBytes += len(response.Records)
	}
	return logOpening{PartitionResponse: x.partitionResponse(response), kept: !x.dropped}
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
		turns := f.pool.openingsOf(o.of.Directory)
		select {
		case turns <- struct{}{}:
			f.open(o)
			<-turns
		case <-f.pool.ctx.Done():
		}
	})
}

// open opens the log of a replica, stores the response if it was kept, and puts the replica back into the requests.
func (f *fetcher) open(o logOpening) {
	x, keptBytes := o.of, 0
	x.Replica.Open()
	if o.kept {
		keptBytes = len(o.Response.Records)
		f.storeKept(o.PartitionResponse)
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
