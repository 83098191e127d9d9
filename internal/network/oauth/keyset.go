package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// KeySet is a JSON Web Key Set, read when it is needed.
type KeySet struct {
	from    *url.URL
	refresh time.Duration
	client  *http.Client

	mu      sync.Mutex
	keys    webKeys
	read    time.Time // the time of the last attempt to read the set
	err     error
	reading chan struct{} // closed when the read in progress succeeds or fails; nil if there is none
	// waitUntil is the time until which logins with a known key wait for the read in progress. Without that wait, a revoked key could still
	// be accepted: if nobody logs in for a day, the set is not read, and the next login would use the outdated set.
	waitUntil time.Time
	file      smallfile.Version // of a set in a file, when it was last tried
}

// webKeys are the keys of a set. One of an unknown kind is ignored (RFC 7517, section 5).
type webKeys struct {
	jose.JSONWebKeySet
	ignored map[string]error // by key id: the error to return for a token that names the key
}

// NewKeySet returns the set at an address, which may be that of a file. It is read again after refresh.
func NewKeySet(from *url.URL, refresh time.Duration, client *http.Client) *KeySet {
	return &KeySet{from: from, refresh: refresh, client: client}
}

// signatures are the algorithms that a token may use. None needs a shared secret, because a key set has no such secret.
var signatures = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

// Verify checks the signature of a token, and reads its claims into each of the values. It checks no claim.
func (s *KeySet) Verify(ctx context.Context, token string, claims ...any) error {
	signed, err := jwt.ParseSigned(token, signatures)
	if err != nil {
		return fmt.Errorf("the token cannot be read: %w", err)
	}
	keys, err := s.Find(ctx, signed.Headers[0].KeyID)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(keys, func(k jose.JSONWebKey) bool { return signed.Claims(k.Key, claims...) == nil }) {
		return errors.New("the token was not signed with a key of the set")
	}
	return nil
}

// readAgain is how soon a set is read again for a key that it does not have.
const readAgain = 10 * time.Second

// overdueWait is how long logins with a known key wait for a set that is due to be read again.
const overdueWait = time.Second

// Find returns the keys with an id, or all keys for an empty id. The set is read in the background, so logins with a known key
// succeed while the identity provider is unreachable.
func (s *KeySet) Find(ctx context.Context, id string) ([]jose.JSONWebKey, error) {
	s.mu.Lock()
	found, age := s.of(id), time.Since(s.read)
	overdue := age >= s.refresh || s.from.Scheme == "file" && !s.file.Equal(smallfile.VersionOf(s.from.Path))
	if s.reading == nil && (overdue || age >= readAgain && (s.err != nil || len(found) == 0)) {
		s.reading = make(chan struct{})
		if overdue {
			s.waitUntil = time.Now().Add(overdueWait)
		}
		go s.renew(context.WithoutCancel(ctx)) // load bounds it
	}
	reading, wait := s.reading, time.Until(s.waitUntil)
	s.mu.Unlock()
	if reading != nil {
		var late <-chan time.Time
		if len(found) > 0 {
			late = time.After(wait)
		}
		select {
		case <-reading:
		case <-late:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch found = s.of(id); {
	case len(found) > 0:
		return found, nil
	case s.err != nil:
		return nil, s.err
	case s.keys.ignored[id] != nil:
		return nil, s.keys.ignored[id]
	}
	return nil, fmt.Errorf("the set of keys has none with the id %q", id)
}

// of returns the keys of an id that are known. mu is held.
func (s *KeySet) of(id string) []jose.JSONWebKey {
	if id == "" {
		return s.keys.Keys
	}
	return s.keys.Key(id)
}

// renew reads the set. One that cannot be read leaves the keys that are known.
func (s *KeySet) renew(ctx context.Context) {
	var file smallfile.Version
	if s.from.Scheme == "file" { // half a file is no JSON, and a later change differs from this version
		file = smallfile.VersionOf(s.from.Path)
	}
	next, err := s.load(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.file = file
	if s.read, s.err = time.Now(), err; err == nil {
		s.keys = next
	}
	close(s.reading)
	s.reading = nil
}

// keySetMax is how large a set may be.
const keySetMax = 1 << 20

func (s *KeySet) load(ctx context.Context) (keys webKeys, err error) {
	var from io.ReadCloser
	if s.from.Scheme == "file" {
		from, err = smallfile.Open(s.from.Path)
	} else {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		var request *http.Request
		if request, err = http.NewRequestWithContext(ctx, http.MethodGet, s.from.String(), nil); err != nil {
			return keys, err
		}
		var response *http.Response
		if response, err = s.client.Do(request); err == nil {
			from = response.Body
			if response.StatusCode != http.StatusOK {
				from.Close()
				err = fmt.Errorf("%s answers %s", s.from.Redacted(), response.Status)
			}
		}
	}
	if err != nil {
		return keys, fmt.Errorf("the keys of tokens cannot be read: %w", err)
	}
	defer from.Close()
	var set struct{ Keys []json.RawMessage }
	if err := json.NewDecoder(io.LimitReader(from, keySetMax)).Decode(&set); err != nil {
		return keys, fmt.Errorf("the keys of tokens cannot be read from %s: %w", s.from.Redacted(), err)
	}
	keys.ignored = make(map[string]error)
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if err = json.Unmarshal(text, &key); err == nil {
			keys.Keys = append(keys.Keys, key)
			continue
		}
		var named struct{ Kid string }
		_ = json.Unmarshal(text, &named) // without an id no token can name it
		err = fmt.Errorf("the key %q of the set cannot be used: %w", named.Kid, err)
		keys.ignored[named.Kid] = err
	}
	if len(keys.Keys) == 0 && err != nil {
		return keys, fmt.Errorf("%s has no usable key: %w", s.from.Redacted(), err)
	}
	return keys, nil
}
