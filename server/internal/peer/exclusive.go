package peer

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// exclusiveLanes is how many calls of CallExclusive may be under way. Their lanes are the negative ones.
const exclusiveLanes = 32

// CallExclusive is Call for a request that must not arrive after its caller has given up. The request has a connection to itself, which is
// reset when ctx ends before the response has come: the kernel drops what it has not delivered, and the other node cancels the request. No
// other call is affected.
func (p *Pool) CallExclusive(ctx context.Context, to int32, request wire.Message) (wire.Message, error) {
	select {
	case p.exclusive <- struct{}{}:
	case <-ctx.Done():
		return nil, kafka.NetworkException.Errorf("no connection to node %d in time: %v", to, context.Cause(ctx))
	}
	p.mu.Lock()
	free := 0
	for p.taken[free] { // the lowest one, so that few connections are made
		free++
	}
	p.taken[free] = true
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		p.taken[free] = false
		p.mu.Unlock()
		<-p.exclusive
	}()
	return p.Call(ctx, to, Lane(-1-free), request)
}

func (l Lane) exclusive() bool { return l < 0 }
