package tenancy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// maxTenants bounds the principals that have clients at one time.
	maxTenants = 256
	// tenantIdle is how long unused clients are kept.
	tenantIdle = 15 * time.Minute
	// sweepInterval is how often the credentials behind open clients are checked.
	sweepInterval = 5 * time.Second
)

var errNeedsSecret = &Error{http.StatusUnauthorized, "This service connects to the cluster as its caller, which needs a password or a token."}

// Tenant is a principal for which a service keeps clients. They use its newest credentials, and so survive the renewal of a token.
type Tenant struct {
	mechanism string
	latest    atomic.Pointer[Caller]
}

// Options connect a client as the principal.
func (t *Tenant) Options() []kgo.Opt {
	return append(slices.Clone(t.Caller().gate.cfg.Listener), kgo.SASL(t))
}

// Caller returns the caller with the newest credentials.
func (t *Tenant) Caller() *Caller { return t.latest.Load() }

// Name implements sasl.Mechanism.
func (t *Tenant) Name() string { return t.mechanism }

// Authenticate implements sasl.Mechanism.
func (t *Tenant) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	return t.Caller().session.mechanism(t.mechanism).Authenticate(ctx, address)
}

// Pool keeps a service's clients for each principal. It closes them when their credentials are no longer valid, since a broker
// would keep the connections of a removed user.
type Pool[T any] struct {
	// Open makes the clients, and does not wait for the network.
	Open func(*Tenant) (T, error)
	// Busy reports whether they have work between requests.
	Busy func(T) bool
	// Discard closes them, possibly during a request.
	Discard func(T)

	mu      sync.Mutex
	entries map[tenantKey]*pooled[T]
	closed  bool
	running sync.WaitGroup
}

type tenantKey struct{ principal, mechanism string }

type pooled[T any] struct {
	Tenant
	value  T
	cancel context.CancelFunc

	// Under Pool.mu.
	verified time.Time // when a broker accepted the credentials of Tenant.latest
	requests int
	used     time.Time
}

// Acquire returns the clients of a caller, and a function to call at the end of the request.
func (p *Pool[T]) Acquire(ctx context.Context, c *Caller) (value T, release func(), err error) {
	if c.session == nil {
		return value, nil, errNeedsSecret
	}
	mechanism, age, err := c.session.check(ctx)
	if err != nil || age > sessionTTL.valid {
		return value, nil, errUnverified
	}
	key, verified := tenantKey{c.principal, mechanism}, time.Now().Add(-age)
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.entries[key]
	if e == nil {
		if e, err = p.add(key, c); err != nil {
			return value, nil, err
		}
	}
	// A cached old password or token does not replace its successor.
	if cmp.Or(c.session.expires.Compare(e.Caller().session.expires), verified.Compare(e.verified)) > 0 {
		e.latest.Store(c)
		e.verified = verified
	}
	e.requests++
	return e.value, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		e.requests--
		e.used = time.Now()
	}, nil
}

// add opens the clients of a principal. The caller holds mu.
func (p *Pool[T]) add(key tenantKey, c *Caller) (e *pooled[T], err error) {
	if p.closed {
		return nil, &Error{http.StatusServiceUnavailable, "The service is closing."}
	}
	if len(p.entries) >= maxTenants && !p.evict() {
		return nil, &Error{http.StatusServiceUnavailable, fmt.Sprintf("The service is working for %d users, which is its limit; try again soon.", maxTenants)}
	}
	e = &pooled[T]{Tenant: Tenant{mechanism: key.mechanism}}
	e.latest.Store(c)
	if e.value, err = p.Open(&e.Tenant); err != nil {
		return nil, err
	}
	if p.entries == nil {
		p.entries = map[tenantKey]*pooled[T]{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	e.cancel = cancel
	p.entries[key] = e
	p.running.Go(func() {
		for retry.Sleep(ctx, sweepInterval) == nil {
			p.sweep(ctx, key, e)
		}
		p.Discard(e.value)
	})
	return e, nil
}

// sweep removes an entry that is idle, or whose credentials the brokers refuse. An outage of the brokers removes none.
func (p *Pool[T]) sweep(ctx context.Context, key tenantKey, e *pooled[T]) {
	c := e.Caller()
	_, _, err := c.session.check(ctx)
	// A client may renew its token only with its next request, and the expired one opens no request meanwhile.
	renewing := c.session.isToken() && time.Since(c.session.expires) < sessionTTL.valid && time.Now().After(c.session.expires)
	p.mu.Lock()
	defer p.mu.Unlock()
	revoked := errors.Is(err, httpserver.ErrWrongCredentials) && e.Caller().session == c.session && !renewing
	if p.entries[key] == e && (revoked || p.idle(e) && time.Since(e.used) > tenantIdle) {
		p.remove(key)
	}
}

func (p *Pool[T]) idle(e *pooled[T]) bool { return e.requests == 0 && !p.Busy(e.value) }

// evict removes the entry that has been idle the longest, and reports whether there was one. The caller holds mu.
func (p *Pool[T]) evict() bool {
	idle := slices.DeleteFunc(slices.Collect(maps.Keys(p.entries)), func(key tenantKey) bool { return !p.idle(p.entries[key]) })
	if len(idle) > 0 {
		p.remove(slices.MinFunc(idle, func(a, b tenantKey) int { return p.entries[a].used.Compare(p.entries[b].used) }))
	}
	return len(idle) > 0
}

func (p *Pool[T]) remove(key tenantKey) {
	p.entries[key].cancel()
	delete(p.entries, key)
}

// All returns the clients of all principals.
func (p *Pool[T]) All() (all []T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.entries {
		all = append(all, e.value)
	}
	return all
}

// Close discards all clients, and waits for that.
func (p *Pool[T]) Close() {
	p.mu.Lock()
	p.closed = true
	for key := range p.entries {
		p.remove(key)
	}
	p.mu.Unlock()
	p.running.Wait()
}
