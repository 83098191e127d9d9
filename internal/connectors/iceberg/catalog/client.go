package catalog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/system/redact"
)

const (
	requestTimeout   = time.Minute
	maxResponseBytes = 256 << 20
	// statusTokenExpired is the REST specification's own status for an expired token.
	statusTokenExpired = 419
)

// client sends the requests of a REST catalog.
type client struct {
	http    *http.Client
	headers http.Header
	secrets []string // the values of the user's headers, which may be keys
	auth    *authentication
}

func newClient(properties map[string]string) (*client, error) {
	auth, err := newAuthentication(properties)
	if err != nil {
		return nil, err
	}
	c := &client{auth: auth, headers: http.Header{}, http: &http.Client{
		Transport: http.DefaultTransport.(*http.Transport).Clone(), Timeout: requestTimeout,
		// Redirects are not followed, because the secrets must reach only this address.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	c.headers.Set("X-Iceberg-Access-Delegation", "vended-credentials")
	for key, value := range properties {
		if name, is := strings.CutPrefix(key, headerPrefix); is {
			c.headers.Set(name, value)
			c.secrets = append(c.secrets, value[strings.LastIndexByte(value, ' ')+1:]) // without a scheme such as "Bearer"
		}
	}
	return c, nil
}

// statusError is a response that is no success.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }

// Is counts only the statuses that a catalog sends before it changes anything. A timeout or an error of the server leaves the outcome open.
func (e *statusError) Is(target error) bool {
	return target == ErrRefused && e.status/100 == 4 && e.status != http.StatusRequestTimeout && e.status != 499 // a proxy's "client closed"
}

// statusOf returns the HTTP status that caused an error, or 0.
func statusOf(err error) int {
	if e, is := errors.AsType[*statusError](err); is {
		return e.status
	}
	return 0
}

// call sends a request, and decodes the response. request is nil for a GET. It sends the request again only with a new token, after
// the catalog has refused the old one.
func call[Response any](ctx context.Context, c *client, url string, request any) (response Response, err error) {
	method, body := http.MethodGet, []byte(nil)
	if request != nil {
		method = http.MethodPost
		if body, err = json.Marshal(request, json.Deterministic(true)); err != nil {
			return response, err
		}
	}
	content, err := c.send(ctx, method, url, body)
	if status := statusOf(err); c.auth.tokens != nil && (status == http.StatusUnauthorized || status == statusTokenExpired) {
		content, err = c.send(ctx, method, url, body)
	}
	if err != nil {
		return response, err
	}
	if json.Unmarshal(content, &response) != nil { // the error could quote credentials
		return response, errors.New("the response is not that of an Iceberg REST catalog; check the catalog property uri")
	}
	return response, nil
}

func (c *client) send(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("the address of the catalog is not a URL")
	}
	r.Header = c.headers.Clone()
	r.Header.Set("Accept", "application/json")
	if body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	token, session, err := c.auth.authorize(r, body)
	if err != nil {
		return nil, err
	}
	response, err := c.http.Do(r)
	if err != nil {
		return nil, storage.MarkTemporary(fmt.Errorf("the catalog does not respond: %w", err))
	}
	defer response.Body.Close()
	content, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes+1))
	switch status := response.StatusCode; {
	case err != nil:
		return nil, storage.MarkTemporary(fmt.Errorf("the response of the catalog is incomplete: %w", err))
	case len(content) > maxResponseBytes:
		return nil, fmt.Errorf("the response of the catalog has more than %d bytes; expire the table's snapshots", maxResponseBytes)
	case status/100 == 2:
		return content, nil
	case c.auth.tokens != nil && (status == http.StatusUnauthorized || status == statusTokenExpired):
		c.auth.tokens.Discard(token)
	}
	return nil, c.errorOf(r, response.StatusCode, content, token, session)
}

// errorOf describes a response that is no success, without the secrets of the request.
func (c *client) errorOf(r *http.Request, status int, content []byte, secrets ...string) error {
	var body struct {
		Error struct {
			Message string `json:"message"`
		} `json:"error"`
		Message string `json:"message"` // of AWS's gateways
	}
	_ = json.Unmarshal(content, &body) // a proxy sends HTML, and then the status is all that is known
	var known []redact.Secret
	for _, secret := range append(secrets, c.secrets...) {
		if len(secret) >= 8 { // a shorter one may be a word of the message
			for _, form := range redact.Forms(secret) {
				known = append(known, redact.Secret{Value: form, Shown: redact.Hidden})
			}
		}
	}
	why := redact.Replace(strings.TrimSpace(http.StatusText(status)+" "+cmp.Or(body.Error.Message, body.Message)), known)
	err := &statusError{status, fmt.Sprintf("the catalog responded to %s %s with %d %.500s", r.Method, r.URL.Redacted(), status, why)}
	switch {
	case status == http.StatusConflict, status == http.StatusRequestTimeout, status == http.StatusTooManyRequests,
		status >= 500 && status != http.StatusNotImplemented:
		return storage.MarkTemporary(err)
	}
	return err
}
