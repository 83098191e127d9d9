package fetcher

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// sender sends the Fetch requests of one connection (a lane) from a separate goroutine, so that the fetcher can stop waiting for a response. The
// goroutine is reused for all requests, because a new one would have to grow its stack again.
type sender struct {
	// Closing requests ends the goroutine.
	requests chan *wire.FetchRequest
	results  chan fetchResult
}

func (f *fetcher) newSender(ctx context.Context) sender {
	s, lane := sender{make(chan *wire.FetchRequest, 1), make(chan fetchResult, 1)}, f.lane
	go func() {
		for request := range s.requests {
			s.results <- f.send(ctx, lane, request)
		}
		select {
		case r := <-s.results: // the fetcher has abandoned this response
			r.discard()
		default:
		}
	}()
	return s
}

func (f *fetcher) send(ctx context.Context, lane int, request *wire.FetchRequest) fetchResult {
	o := &f.pool.o
	timeout := o.Config.Timeout
	if o.Consumer {
		timeout = max(timeout, minConsumerTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(request.MaxWaitMs)*time.Millisecond+timeout)
	defer cancel()
	begun := time.Now()
	response, release, err := o.Peers.Fetch(ctx, f.leader, f.number, lane, request)
	return fetchResult{response, release, err, time.Since(begun)}
}
