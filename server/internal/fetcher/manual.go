package fetcher

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Manual keeps the pool from starting goroutines: the simulator carries the requests, with the methods below. It supports one
// fetcher for each leader. Call it before Follow. schedule receives each opening of a log (open.go), and must run it later.
func (p *Pool) Manual(schedule func(open func())) {
	p.manual = true
	p.scheduleOpening = schedule
}

// Leaders returns the nodes from which replicas fetch, in order.
func (p *Pool) Leaders() (leaders []int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, f := range p.fetchers {
		f.mu.Lock()
		if len(f.parts) > 0 {
			leaders = append(leaders, key.leader)
		}
		f.mu.Unlock()
	}
	slices.Sort(leaders)
	return slices.Compact(leaders)
}

func (p *Pool) first(leader int32) *fetcher {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fetchers[fetcherKey{leader, 0}]
}

// Next returns the next request to a leader, or nil if no replica follows it.
func (p *Pool) Next(leader int32) *wire.FetchRequest { return p.first(leader).request() }

// Take handles the response to that request, or its failure.
func (p *Pool) Take(leader int32, response *wire.FetchResponse, release func(), err error) {
	p.first(leader).take(fetchResult{response: response, release: release, err: err})
}

// Abandon gives up that response: the next request is sent before it has come.
func (p *Pool) Abandon(leader int32) { p.first(leader).abandon() }
