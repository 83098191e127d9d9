package signon

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/network/oauth"
)

const (
	attemptTime = 15 * time.Minute // how long a user may take to sign on at the identity provider
	// The cookies of attempts must fit the header limits of proxies, of which 8 KiB is common.
	maxPath         = 1500
	maxAttemptBytes = 4000
)

// newTicket returns the cookie of an attempt: RANDOM.DEADLINE.PATH, with the seconds since 1970 and the path in base64. The state is the
// MAC of the ticket, so a browser can change neither.
func newTicket(then string) string {
	if len(then) > maxPath || !strings.HasPrefix(then, "/") {
		then = "/"
	}
	return fmt.Sprintf("%s.%d.%s", rand.Text(), time.Now().Add(attemptTime).Unix(), base64.RawURLEncoding.EncodeToString([]byte(then)))
}

// attempt derives the secrets of a ticket.
func (g *Gate) attempt(ticket string) oauth.Attempt {
	derive := func(purpose string) string {
		mac := hmac.New(sha256.New, g.secret)
		mac.Write([]byte(purpose + " " + ticket))
		return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
	}
	return oauth.Attempt{State: derive("state"), Nonce: derive("nonce"), Verifier: derive("verifier")}
}

// attemptCookie names the cookie of an attempt. Each has its own, since several tabs may sign on at once.
func (g *Gate) attemptCookie(state string) string { return fmt.Sprintf("%s-%.8s", g.cookie, state) }

// dropOldAttempts deletes the oldest cookies of attempts that were not finished. Browsers send the oldest first.
func (g *Gate) dropOldAttempts(w http.ResponseWriter, r *http.Request) {
	cookies, size := r.Cookies(), 0
	for i := len(cookies) - 1; i >= 0; i-- {
		if c := cookies[i]; strings.HasPrefix(c.Name, g.cookie+"-") {
			if size += len(c.Name) + len(c.Value); size > maxAttemptBytes {
				g.setCookie(w, c.Name, "", -time.Second)
			}
		}
	}
}

// takeAttempt returns the attempt that a browser comes back from, and the path that it had asked for.
func (g *Gate) takeAttempt(w http.ResponseWriter, r *http.Request) (a oauth.Attempt, then string, err error) {
	state := r.URL.Query().Get("state")
	stale := fmt.Errorf("%w: it did not begin in this browser at %s, or it took too long", oauth.ErrRefused, g.site.URL)
	c, err := r.Cookie(g.attemptCookie(state))
	if err != nil {
		return a, "", stale
	}
	g.setCookie(w, c.Name, "", -time.Second)
	if a = g.attempt(c.Value); !hmac.Equal([]byte(a.State), []byte(state)) {
		return a, "", stale
	}
	parts := strings.Split(c.Value, ".") // newTicket has made it, as the state proves
	deadline, _ := strconv.ParseInt(parts[1], 10, 64)
	path, _ := base64.RawURLEncoding.DecodeString(parts[2])
	if time.Now().Unix() > deadline {
		return a, "", stale
	}
	return a, string(path), nil
}
