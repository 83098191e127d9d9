package listener

import (
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// statKeys is how many API keys are counted one by one; private ones share the last slot.
const statKeys = 128

type stats struct {
	accepted, refused, evicted, rejected atomic.Int64
	blocked                              atomic.Int64 // nanoseconds
	apis                                 [statKeys]apiStats
}

type apiStats struct{ requests, failed, bytesIn, bytesOut atomic.Int64 }

func (s *stats) api(key wire.APIKey) *apiStats {
	if key < 0 || key >= statKeys {
		key = statKeys - 1
	}
	return &s.apis[key]
}

// APIStats counts a listener's requests and bytes for one API key.
type APIStats struct {
	Key                                 wire.APIKey
	Requests, Failed, BytesIn, BytesOut int64
}

// Stats is what a listener counts.
type Stats struct {
	// Accepted are the connections that were served, Refused those that max.connections.per.ip closed at once, and Evicted those that
	// had to make space for others. Rejected are the clients whose authentication failed.
	Accepted, Refused, Evicted, Rejected int64
	Open                                 int
	// Blocked is for how long nothing was accepted because of a limit.
	Blocked time.Duration
	APIs    []APIStats // those that were used
}

// Stats returns the counts of this moment.
func (l *Listener) Stats() Stats {
	l.mu.Lock()
	s := Stats{Accepted: l.stats.accepted.Load(), Refused: l.stats.refused.Load(), Evicted: l.stats.evicted.Load(), Rejected: l.stats.rejected.Load(), Blocked: time.Duration(l.stats.blocked.Load()), Open: len(l.conns)}
	l.mu.Unlock()
	for key := range l.stats.apis {
		a := &l.stats.apis[key]
		if a.requests.Load() == 0 {
			continue
		}
		s.APIs = append(s.APIs, APIStats{Key: wire.APIKey(key), Requests: a.requests.Load(), Failed: a.failed.Load(), BytesIn: a.bytesIn.Load(), BytesOut: a.bytesOut.Load()})
	}
	return s
}
