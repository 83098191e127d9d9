package links

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/transport"
)

// connections gives each concurrent request a client of its own. A broker handles the requests of a connection one after the other,
// and each request about the link's source costs it round trips to that cluster. The callers' pools bound the number of clients.
type connections struct {
	first *kgo.Client // is not closed here

	mu   sync.Mutex
	idle []*kgo.Client
}

// Request implements kmsg.Requestor.
func (c *connections) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	client, err := c.take()
	if err != nil {
		return nil, err
	}
	response, err := client.Request(ctx, request)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = append(c.idle, client)
	return response, err
}

func (c *connections) take() (*kgo.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := len(c.idle) - 1
	if last < 0 {
		return transport.NewClient(c.first.Opts()...)
	}
	client := c.idle[last]
	c.idle = c.idle[:last]
	return client, nil
}

func (c *connections) close() {
	for _, client := range c.idle {
		if client != c.first {
			client.Close()
		}
	}
}

// concurrent returns a copy of the link that can send concurrent requests about the source. Call done when all have completed.
func (l *Link) concurrent() (_ *Link, done func()) {
	shared := *l
	shared.connections = &connections{first: l.client, idle: []*kgo.Client{l.client}}
	return &shared, shared.connections.close
}

// relay returns the client for a request about the source, which a broker of this cluster relays.
func (l *Link) relay() kmsg.Requestor {
	if l.connections == nil {
		return l.client
	}
	return l.connections
}
