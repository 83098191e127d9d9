package signon

import "time"

// Pass makes all sessions older.
func (g *Gate) Pass(d time.Duration) {
	g.sessions.mu.Lock()
	defer g.sessions.mu.Unlock()
	for _, s := range g.sessions.all {
		s.until, s.renew, s.proof.Expiry = s.until.Add(-d), s.renew.Add(-d), s.proof.Expiry.Add(-d)
	}
}
