package signon

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/network/oauth"
)

const (
	sessionsOfUser = 32 // per user; one more ends the user's oldest session
	maxSessions    = 10_000
	minRenew       = 30 * time.Second // the minimum time between two token refreshes of a session
)

// session is a browser that has signed on.
type session struct {
	name  string
	until time.Time
	// authorization is the header with the name and the password of a session of Passwords.
	authorization string

	mu     sync.Mutex // held while the provider is asked: a refresh token may be good for one use only
	proof  oauth.Proof
	groups []string
	renew  time.Time // when the provider is asked again, if the proof is renewable
	ended  bool
}

func (s *session) confirm(proof oauth.Proof, groups []string) {
	s.proof, s.groups, s.renew = proof, groups, time.Now().Add(max(time.Until(proof.Expiry), minRenew))
}

// identify returns the user of a session, and false if there is none. It asks the provider again when the ID token has expired.
func (g *Gate) identify(id string) (httpserver.Identity, bool) {
	s := g.sessions.find(id)
	if s == nil {
		return httpserver.Identity{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended && s.proof.Renewable() && time.Now().After(s.renew) {
		g.renew(s)
	}
	if s.ended {
		g.sessions.take(id)
		return httpserver.Identity{}, false
	}
	return httpserver.Identity{Name: s.name, Groups: s.groups, Again: func() (httpserver.Identity, bool) { return g.identify(id) }}, true
}

// renew refreshes a session's token, and ends the session if the provider rejects it. While the provider is unreachable, the session continues.
// The refresh does not use the context of a browser's request, because the new refresh token would be lost if the browser disconnected.
func (g *Gate) renew(s *session) {
	proof, err := g.provider.Renew(context.Background(), s.proof)
	name, groups := s.name, s.groups
	if err == nil {
		name, groups, err = g.userOf(proof.Claims)
	}
	if s.ended = errors.Is(err, oauth.ErrRefused) || name != s.name; s.ended {
		g.site.Log.Info("the identity provider has ended a user's console session", "user", s.name, "err", err)
		return
	}
	if err != nil {
		// Verdict: harmless.
		g.site.Log.Warn("the identity provider cannot confirm a console session, so the user stays signed in; check that the provider "+
			"is reachable", "user", s.name, "err", err)
	}
	s.confirm(proof, groups)
}

// sessions are those of all browsers, by id.
type sessions struct {
	mu  sync.Mutex
	all map[string]*session
}

// add returns the id of a new session, and makes space for it.
func (t *sessions) add(s *session) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil {
		t.all = make(map[string]*session)
	}
	var oldest, oldestOwn string
	older := func(a, b string) string {
		if a == "" || t.all[b].until.Before(t.all[a].until) {
			return b
		}
		return a
	}
	own, now := 0, time.Now()
	for id, other := range t.all {
		if now.After(other.until) {
			delete(t.all, id)
			continue
		}
		if oldest = older(oldest, id); other.name == s.name {
			own, oldestOwn = own+1, older(oldestOwn, id)
		}
	}
	if own >= sessionsOfUser {
		delete(t.all, oldestOwn)
	} else if len(t.all) >= maxSessions {
		delete(t.all, oldest)
	}
	id := rand.Text()
	t.all[id] = s
	return id
}

// find returns a session that has not run out, or nil.
func (t *sessions) find(id string) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.all[id]; s != nil && time.Now().Before(s.until) {
		return s
	}
	return nil
}

// take removes a session, and returns it or nil.
func (t *sessions) take(id string) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.all[id]
	delete(t.all, id)
	return s
}
