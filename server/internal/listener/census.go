package listener

import (
	"encoding/binary"
	"net"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/clientstats"
)

// censusEntry is a connection's entry in the census, which has the statistics of each client. Only the reader goroutine changes it.
type censusEntry struct {
	// admitted is set when the client has authenticated. On a listener that requires SASL, a connection is not counted before that.
	admitted bool
	// joined says that the connection is counted, as id. client is nil if the census had no space.
	joined bool
	id     clientstats.Identity
	client atomic.Pointer[clientstats.Client] // a request that completes on another goroutine reports its throttling
}

// Client returns the client of the request that is being handled; nil if it is not counted. It is called from within Handle only.
func (c *Conn) Client() *clientstats.Client { return c.attendance.client.Load() }

// handleCounted calls the handler, and records the request in the census. A request that identifies the client's software or user is recorded
// after the handler has run, and any other before.
func (c *Conn) handleCounted(r *Request) {
	key, version, received := r.Header.Key, r.Header.Version, r.Received // the request may be another's after its handler
	if key == wire.KeyApiVersions || key == wire.KeySaslAuthenticate {
		c.handle(r)
		c.attend(key, version, received)
		return
	}
	c.attend(key, version, received)
	c.handle(r)
}

// attend notes a request in the census. It takes a lock only when the identity of the client has changed.
func (c *Conn) attend(key wire.APIKey, version int16, now time.Time) {
	a, all := &c.attendance, c.l.cfg.Census
	if all == nil || c.l.cfg.LoginBytes > 0 && !a.admitted {
		return
	}
	same := a.id.ClientID == c.clientID && a.id.SoftwareName == c.SoftwareName && a.id.SoftwareVersion == c.SoftwareVersion
	if !a.joined || !same {
		c.depart()
		a.id = clientstats.Identity{Host: hostOf(c.Remote), Listener: c.Listener, Principal: c.Principal, ClientID: c.clientID,
			SoftwareName: c.SoftwareName, SoftwareVersion: c.SoftwareVersion}
		a.client.Store(all.Join(a.id, now))
		a.joined = true
	}
	a.client.Load().RecordRequest(key, version, now)
}

// attendRefused notes a request in a version that the broker does not have. Its connection ends, so the census is where an operator
// finds the client. The client id has the same position in the headers of all versions.
func (c *Conn) attendRefused(refusal *wire.UnsupportedError, frame []byte) {
	const idAt = 10
	h := refusal.Header
	if _, known := wire.Lookup(h.Key); !known || len(frame) < idAt {
		return
	}
	if n := int(int16(binary.BigEndian.Uint16(frame[idAt-2:]))); n >= 0 && idAt+n <= len(frame) {
		c.clientID = string(frame[idAt : idAt+n])
	}
	c.attend(h.Key, h.Version, time.Now())
	c.Client().Refused(refusal.Error(), time.Now())
}

// depart takes the connection out of the census.
func (c *Conn) depart() {
	if a := &c.attendance; a.joined {
		c.l.cfg.Census.Leave(a.client.Swap(nil))
		a.joined = false
	}
}

func hostOf(a net.Addr) string {
	if host, _, err := net.SplitHostPort(a.String()); err == nil {
		return host
	}
	return a.String()
}
