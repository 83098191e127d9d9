package signon

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/network/oauth"
)

func TestOneUserCannotEndTheSessionsOfOthers(t *testing.T) {
	var all sessions
	until := time.Now().Add(time.Hour)
	ada, first := all.add(&session{name: "ada", until: until}), all.add(&session{name: "eve", until: until.Add(1)})
	for range 2 * sessionsOfUser {
		all.add(&session{name: "eve", until: until.Add(2)})
	}
	if all.find(ada) == nil || all.find(first) != nil || len(all.all) != sessionsOfUser+1 {
		t.Errorf("there are %d sessions; ada's is %v", len(all.all), all.find(ada))
	}
}

func TestAnAttemptRunsOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Gate{site: Site{URL: &url.URL{}}, cookie: "c"}
		ticket := newTicket("/topics")
		state := g.attempt(ticket).State
		r := httptest.NewRequest("GET", "/?state="+state, nil)
		r.AddCookie(&http.Cookie{Name: g.attemptCookie(state), Value: ticket})
		if _, then, err := g.takeAttempt(httptest.NewRecorder(), r); err != nil || then != "/topics" {
			t.Errorf("%q, %v", then, err)
		}
		<-time.After(attemptTime + time.Second)
		if _, _, err := g.takeAttempt(httptest.NewRecorder(), r); !errors.Is(err, oauth.ErrRefused) {
			t.Errorf("a late browser gets %v", err)
		}
	})
}
