package console

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
)

// A page makes a change that deletes, resets, moves or overwrites in two requests:
//
//	DELETE /api/preview/groups/billing              answers with the current state and its version, and changes nothing
//	DELETE /api/groups/billing, If-Match: VERSION   makes the change, or fails with CHANGED if the state has another version
//
// A page that creates something sends If-None-Match: * instead. A request without either header is unconditional.
//
// The previews have a path of their own, because a console that did not know a parameter or a header would make the change.
// Kafka has no conditional requests, so a change by another client between the check and the change is not detected.

var (
	errChanged = fault{http.StatusPreconditionFailed, "CHANGED"}
	errExists  = fault{http.StatusPreconditionFailed, "ALREADY_EXISTS"}
)

// basis is the state of a resource on which a user bases the decision for a change. The preview shows it, and the change checks it again.
type basis struct {
	what   string // names the resource in a sentence, such as "The topic orders"
	shown  any    // the state that the preview shows, as JSON
	fixed  any    // the state that must not change after the preview; the version is its hash
	absent bool   // the change would create the resource
}

// basisReader reads the current basis of a request, without a cache.
type basisReader func(*call) (basis, error)

// on makes a route conditional on a basis, and gives it a preview.
func (to route) on(read basisReader) route {
	to.basis = read
	return to
}

func (b basis) version() (string, error) {
	text, err := json.Marshal(b.fixed)
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16]), err
}

const previewPath = "/api/preview/"

// previewView is the response to a preview.
type previewView struct {
	State   any    `json:"state"`
	Version string `json:"version"`
}

// preview returns the route of the preview of a conditional route. It needs the same permission as the change.
func (to route) preview() route {
	return jsonRoute(strings.Replace(to.pattern, "/api/", previewPath, 1), to.need, func(r *call) (any, error) {
		b, err := to.basis(r)
		if err != nil {
			return nil, err
		}
		version, err := b.version()
		return previewView{b.shown, version}, err
	})
}

// creates reports whether a request must not replace anything.
func (r *call) creates() bool { return r.Header.Get("If-None-Match") != "" }

// apply runs the operation of a route if the conditions of the request hold.
func (c *Console) apply(r *call, to route) (any, error) {
	expected := strings.Trim(r.Header.Get("If-Match"), `"`)
	switch {
	case r.Method == http.MethodGet, r.Method == http.MethodHead, expected == "" && !r.creates():
		return to.do(r)
	case to.basis == nil:
		return nil, errInvalid.with("This request has no preview, so it takes neither If-Match nor If-None-Match.")
	}
	unlock, err := c.site.changing.lock(r.ctx, resourceKey{c.id, wildcard(to.need.kind), r.PathValue(wildcard(to.need.kind))})
	if err != nil {
		return nil, errBusy.with("Another change of this resource is in progress; try again soon.")
	}
	defer unlock()
	b, err := to.basis(r)
	if err != nil {
		return nil, err
	}
	version, err := b.version()
	switch {
	case err != nil:
		return nil, err
	case r.creates() && !b.absent:
		return nil, errExists.with("%s exists already, and was not changed.", b.what)
	case expected != "" && expected != version:
		return nil, errChanged.with("%s has changed since the preview, so nothing was done.", b.what)
	}
	return to.do(r)
}

// resourceKey names what a change locks. All changes of the cluster itself share one key.
type resourceKey struct{ cluster, kind, name string }

// resourceLocks keep two conditional changes of one resource apart. Otherwise both could pass their checks before either is made.
type resourceLocks struct {
	mu   sync.Mutex
	held map[resourceKey]chan struct{} // closed at the release
}

func (l *resourceLocks) lock(ctx context.Context, key resourceKey) (unlock func(), err error) {
	for {
		l.mu.Lock()
		released, taken := l.held[key]
		if !taken {
			released = make(chan struct{})
			l.held[key] = released
		}
		l.mu.Unlock()
		if !taken {
			return func() {
				l.mu.Lock()
				defer l.mu.Unlock()
				delete(l.held, key)
				close(released)
			}, nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
