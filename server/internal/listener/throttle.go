package listener

import (
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// A client that exceeds its quotas is answered at once, with the time that it has to wait, and the node does not read from it for that
// time (KIP-219). Only its own connection waits. Produce is charged when it arrives, since nothing more is read until the wait is
// over. Fetch is charged by the size of its response, and request time by the quota.WorkClock while the handler runs.

// user is the client's name in quotas.
func (c *Conn) user() string {
	_, name, _ := strings.Cut(c.Principal, ":")
	return name
}

// chargeArrival charges a request whose handler is called next, and starts to measure its request time.
func (c *Conn) chargeArrival(r *Request) {
	if rates := c.l.cfg.Quotas.Rates; rates.Limits(quota.RequestTime) {
		r.work = rates.Work.Begin()
	}
	if r.Header.Key != wire.KeyProduce || !c.l.cfg.Quotas.Rates.Limits(quota.Produce) {
		return
	}
	if r.Spend(quota.Produce, float64(r.frameLen)) > 0 {
		c.mu.Lock()
		c.mute(r.throttle)
		c.mu.Unlock()
	}
}

// ThrottleMs returns the throttle time for the response to a Produce request.
func (r *Request) ThrottleMs() int32 { return int32(r.throttle.Milliseconds()) }

// Exempt takes a request of another node out of the quotas. It is called before the request is complete.
func (r *Request) Exempt() { r.exempt = true }

// MaxFetchBytes returns the maximum size of the records in a response to Fetch or ShareFetch, if the client has a quota. It bounds the time for
// which the client is throttled afterwards.
func (r *Request) MaxFetchBytes() (int32, bool) {
	limit, limited := c32(r.Conn.l.cfg.Quotas.Rates.MaxBurst(quota.Fetch, r.Conn.user(), r.Header.ClientID))
	return limit, limited && !r.exempt
}

func c32(n float64, limited bool) (int32, bool) { return int32(min(max(n, 1), 1<<30)), limited }

// chargeResponse charges a request that is complete, and puts the throttle time into its response. The lock is held.
func (c *Conn) chargeResponse(r *Request) {
	r.work.End()
	rates := c.l.cfg.Quotas.Rates
	fetched, timed := (r.Header.Key == wire.KeyFetch || r.Header.Key == wire.KeyShareFetch) && rates.Limits(quota.Fetch), rates.Limits(quota.RequestTime)
	if !fetched && !timed && r.throttle == 0 || r.exempt || r.failure != nil || r.Header.Key >= wire.FirstPrivate || r.Header.Key == wire.KeyWriteTxnMarkers {
		return
	}
	now, wait := time.Now(), r.throttle
	if fetched {
		wait = max(wait, rates.Spend(quota.Fetch, c.user(), r.Header.ClientID, float64(r.size), now))
	}
	if timed {
		wait = max(wait, rates.Spend(quota.RequestTime, c.user(), r.Header.ClientID, 100*r.work.Took().Seconds(), now))
	}
	if wait <= 0 {
		return
	}
	if r.Header.Key != wire.KeyProduce && len(r.response.Parts) > 0 {
		wire.SetThrottle(r.response.Parts[0].Bytes, r.Header.Key, r.Header.Version, int32(wait.Milliseconds()))
	}
	c.mute(wait)
}

// leaves stops the time of a request whose handler has returned. A request that is complete may be another's by now, so it goes by
// number. The time of Metadata runs on, because another goroutine builds its response.
func (c *Conn) leaves(number uint64) {
	if !c.l.cfg.Quotas.Rates.Limits(quota.RequestTime) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if last := len(c.queue) - 1; last >= 0 && c.queue[last].number == number && c.queue[last].Header.Key != wire.KeyMetadata {
		c.queue[last].work.End()
	}
}

// mute makes the reader wait. The lock is held.
func (c *Conn) mute(d time.Duration) {
	now := time.Now()
	if until := now.Add(d); until.After(c.muted) {
		c.attendance.client.Load().Throttled(min(d, until.Sub(c.muted)), now) // delays that overlap count once
		c.muted = until
		time.AfterFunc(d, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.idle.Broadcast()
		})
	}
}

// sitOut waits while the client is muted; finished responses are written meanwhile. Only the reader calls it.
func (c *Conn) sitOut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for ; !c.muted.IsZero() && !c.closed && !c.failed; c.idle.Wait() {
		if !time.Now().Before(c.muted) {
			c.muted = time.Time{}
			return
		}
		if c.ready() && !c.writing {
			c.startWriter()
		}
	}
}

// tooSoon returns how long an address must wait because it exceeds its connection rate; 0 admits it.
func (l *Listener) tooSoon(ip string) time.Duration {
	if !l.cfg.Quotas.Rates.Limits(quota.Connections) {
		return 0
	}
	return l.cfg.Quotas.Rates.Take(quota.Connections, ip, "", 1, time.Now())
}

// Limited reports whether there are quotas of a kind.
func (r *Request) Limited(kind quota.Kind) bool { return r.Conn.l.cfg.Quotas.Rates.Limits(kind) }

// Take charges an amount to the client's quota. If the quota is used up it charges nothing, throttles the client, and returns for how
// long.
func (r *Request) Take(kind quota.Kind, amount float64) time.Duration {
	return r.wait(r.Conn.l.cfg.Quotas.Rates.Take(kind, r.Conn.user(), r.Header.ClientID, amount, time.Now()))
}

// Spend charges an amount that a request has used, and throttles the client if that exceeds its quota.
func (r *Request) Spend(kind quota.Kind, amount float64) time.Duration {
	return r.wait(r.Conn.l.cfg.Quotas.Rates.Spend(kind, r.Conn.user(), r.Header.ClientID, amount, time.Now()))
}

// wait has the answer say how long the client waits.
func (r *Request) wait(d time.Duration) time.Duration {
	if d > 0 {
		r.throttle = max(r.throttle, d)
	}
	return d
}
