package schemacheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

const (
	// registryTimeout bounds one request to the registry, and how long a batch waits for the schemas of a contract.
	registryTimeout = 5 * time.Second
	// refreshEvery is how long a permanent deletion may go unnoticed.
	refreshEvery = 30 * time.Second
	// maxRequests is how many requests a broker sends to the registry at once.
	maxRequests = 16
	// maxResponseBytes has space for the largest schema.
	maxResponseBytes = 16 << 20
)

// registry is the broker's client of a schema registry.
type registry struct {
	urls     []string
	client   http.Client
	login    string        // NAME:PASSWORD; "" for none
	broken   error         // why no request can be sent
	requests chan struct{} // has a token for each request in progress
	// first is the index of the URL that has answered last. Otherwise each request would wait for an instance that hangs.
	first atomic.Int32
}

func newRegistry(setting func(key string) (value string, set bool)) *registry {
	r := &registry{requests: make(chan struct{}, maxRequests)}
	r.login, _ = setting(registryLoginKey)
	secure, err := keystore.Reader{Get: func(key string) (string, bool) {
		if !slices.ContainsFunc(BrokerKeys(), func(k config.Key) bool { return k.Name == registryTrust+key }) { // PEM text in place of a file
			return "", false
		}
		return setting(registryTrust + key)
	}}.Client()
	if err != nil {
		r.broken = fmt.Errorf("%s%w", registryTrust, err)
	}
	r.client = http.Client{Timeout: registryTimeout, Transport: secure.Transport(&http.Transport{IdleConnTimeout: time.Minute})}
	urls, _ := setting(registryKey)
	for _, u := range config.ParseList(urls) {
		if u != "" {
			r.urls = append(r.urls, strings.TrimSuffix(u, "/"))
		}
	}
	if !r.configured() {
		r.broken = errors.New("the broker has no " + registryKey)
	}
	return r
}

func (r *registry) configured() bool { return len(r.urls) > 0 }

// get asks one URL after the other, and decodes the first answer. It reports false if the registry says that it has no such thing.
func (r *registry) get[T any](ctx context.Context, path string) (answer T, found bool, _ error) {
	if r.broken != nil {
		return answer, false, r.broken
	}
	select {
	case r.requests <- struct{}{}:
		defer func() { <-r.requests }()
	case <-ctx.Done():
		return answer, false, ctx.Err()
	}
	var all []error
	first := int(r.first.Load())
	for i := range r.urls {
		index := (first + i) % len(r.urls)
		body, err := r.fetch(ctx, r.urls[index]+path)
		if err == nil && body != nil {
			err = json.Unmarshal(body, &answer)
		}
		if err == nil {
			r.first.Store(int32(index))
			return answer, body != nil, nil
		}
		all = append(all, err)
	}
	return answer, false, errors.Join(all...)
}

// fetch returns the body of a response, or nil for what the registry does not have. Its errors omit the URL, which may hold a password.
func (r *registry) fetch(ctx context.Context, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, fmt.Errorf("%s has an entry that is not a URL", registryKey)
	}
	if name, password, given := strings.Cut(r.login, ":"); given {
		request.SetBasicAuth(name, password)
	}
	response, err := r.client.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	switch {
	case err != nil:
		return nil, err
	case response.StatusCode == http.StatusOK:
		return body, nil
	case response.StatusCode == http.StatusNotFound && isNotFound(body):
		return nil, nil
	}
	return nil, fmt.Errorf("the registry answers %s", response.Status)
}

// isNotFound reports whether a 404 has one of the registry's codes for a missing subject, version or schema. A proxy answers 404 too while it
// has no route to the registry, and that is no deletion.
func isNotFound(body []byte) bool {
	var failure struct {
		Code int `json:"error_code"`
	}
	return json.Unmarshal(body, &failure) == nil && failure.Code/100 == http.StatusNotFound
}
