package verify

import (
	"context"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

const (
	// maxAge bounds how outdated a reader's catalog is, and how long the connections of an abandoned verification stay open.
	maxAge  = time.Minute
	maxIdle = 16
)

// connections has the connections to the source's and the sink's database.
type connections struct {
	reader    capture.TableReader
	auditor   *jdbc.Auditor
	opened    time.Time
	interrupt func() // ends the reader's queries
	close     func()
	expiry    *time.Timer // runs while they are idle
}

// Pool keeps connections between the requests of one scan or one wait. Checks and repairs decide the result, so they always read the
// catalogs again. The zero Pool is ready.
type Pool struct {
	mu   sync.Mutex
	idle map[string]*connections
}

type stepFunc func(*connections) (rowdiff.Response, error)

// run calls step with idle connections if the request continues an earlier one. They may be broken or outdated, so after an error it
// tries new ones. Such steps only read.
func (p *Pool) run(ctx context.Context, key string, request rowdiff.Request,
	connect func(context.Context) (*connections, error), step stepFunc) (rowdiff.Response, error) {
	if request.After != nil || request.Barrier.Position != "" {
		if c := p.take(key); c != nil {
			if out, err := p.use(ctx, key, c, step); err == nil || ctx.Err() != nil {
				return out, err
			}
		}
	}
	c, err := connect(ctx)
	if err != nil {
		return rowdiff.Response{}, err
	}
	return p.use(ctx, key, c, step)
}

// use runs a step, and closes its connections unless the response asks for another request.
func (p *Pool) use(ctx context.Context, key string, c *connections, step stepFunc) (out rowdiff.Response, err error) {
	stop := context.AfterFunc(ctx, c.interrupt)
	defer func() {
		continues := out.After != nil || out.Barrier.Position != "" && !out.Barrier.Passed
		if !stop() || err != nil || !continues || !p.keep(key, c) {
			c.close()
		}
	}()
	return step(c)
}

func (p *Pool) take(key string) *connections {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.idle[key]
	if c != nil {
		c.expiry.Stop()
		delete(p.idle, key)
	}
	return c
}

func (p *Pool) keep(key string, c *connections) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle[key] != nil || len(p.idle) >= maxIdle {
		return false
	}
	if p.idle == nil {
		p.idle = map[string]*connections{}
	}
	p.idle[key] = c
	c.expiry = time.AfterFunc(maxAge-time.Since(c.opened), func() {
		if expired := p.take(key); expired != nil {
			expired.close()
		}
	})
	return true
}

// Close closes the idle connections.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle {
		c.expiry.Stop()
		c.close()
	}
	clear(p.idle)
}
