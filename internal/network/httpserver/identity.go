package httpserver

import (
	"context"
	"net/http"
)

// Identity is the user of a request, as a login has verified it.
type Identity struct {
	Name   string   // "" where the request needs no login
	Groups []string // the roles in a file of users, or the groups at an identity provider
	// Again repeats the authentication, for a long-running response. It returns false if the credentials are no longer valid. It may be nil.
	Again func() (Identity, bool)
	// Principal is set by an Authenticator, also for a request that needs no credentials.
	Principal Principal
}

// Principal is a caller whose permissions the cluster's ACLs define.
type Principal interface {
	// String returns a name such as User:ada.
	String() string
	// Administers reports whether the caller may inspect the process.
	Administers(context.Context) bool
}

type identityKey struct{}

// WithIdentity returns a request with its user.
func WithIdentity(r *http.Request, user Identity) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), identityKey{}, user))
}

// IdentityOf returns the user of a request, and false if the request has passed no login.
func IdentityOf(r *http.Request) (Identity, bool) {
	return IdentityIn(r.Context())
}

// IdentityIn is IdentityOf for a context that is derived from a request's.
func IdentityIn(ctx context.Context) (Identity, bool) {
	user, found := ctx.Value(identityKey{}).(Identity)
	return user, found
}
