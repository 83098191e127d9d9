package oauth

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// endpoint is the token endpoint of an identity provider (RFC 6749, 3.2).
type endpoint struct {
	url           string
	client        *http.Client
	pause, budget time.Duration // the first retry backoff, and the time limit for all retries
	readTimeout   time.Duration
}

// newEndpoint reads the connection settings. As in Kafka, TLS is configured by the ssl.* options of the login module, because the client's
// own ssl.* settings are for connections to brokers.
func newEndpoint(get Get, at *url.URL, options map[string]string) (*endpoint, error) {
	e := &endpoint{url: at.String()}
	var connect, read time.Duration
	for _, d := range []struct {
		key       string
		into      *time.Duration
		otherwise time.Duration
	}{
		{"sasl.login.connect.timeout.ms", &connect, 10 * time.Second}, {"sasl.login.read.timeout.ms", &read, 10 * time.Second},
		{"sasl.login.retry.backoff.ms", &e.pause, 100 * time.Millisecond}, {"sasl.login.retry.backoff.max.ms", &e.budget, 10 * time.Second},
	} {
		*d.into = d.otherwise
		if text := get.text(d.key); text != "" {
			ms, err := strconv.ParseInt(text, 10, 32)
			if err != nil || ms < 0 {
				return nil, fmt.Errorf("%s is %q; it is a number of milliseconds", d.key, text)
			}
			*d.into = time.Duration(ms) * time.Millisecond
		}
	}
	c, err := TLS(options)
	if err != nil {
		return nil, err
	}
	e.readTimeout = read
	e.client = &http.Client{
		Transport: c.Transport(&http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: connect}).DialContext,
			TLSHandshakeTimeout: cmp.Or(connect, 10*time.Second), ResponseHeaderTimeout: read,
			DisableKeepAlives: true, // tokens last long, so requests are rare
		}),
		// Redirects are not followed, because the secret must reach only this address.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return e, nil
}

// TLS returns the settings for connections to an identity provider, which are the ssl.* options of the login module. The host
// is always checked.
func TLS(options map[string]string) (*keystore.Client, error) {
	c, err := keystore.Reader{Get: func(key string) (string, bool) {
		value, set := options[key]
		return value, set && key != "ssl.endpoint.identification.algorithm"
	}}.Client()
	if err != nil {
		return nil, fmt.Errorf("the login module: %w", err)
	}
	return c, nil
}

// final is an error that another try would not change.
type final struct{ error }

// requestToken sends a form, and returns the token of the answer. It tries again where that may help.
func (e *endpoint) requestToken(ctx context.Context, form func() (body, authorization string, err error)) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, max(e.budget, time.Millisecond)+e.readTimeout)
	defer cancel()
	deadline := time.Now().Add(e.budget)
	for pause := e.pause; ; pause = retry.Longer(pause, e.pause, e.budget) {
		body, authorization, err := form()
		if err != nil {
			return "", err
		}
		token, err := e.once(ctx, body, authorization)
		if _, over := errors.AsType[final](err); err == nil || over || time.Now().Add(pause).After(deadline) {
			return token, err
		}
		select { // poll: there is no event for a provider that is back
		case <-ctx.Done():
			return "", err
		case <-time.After(pause):
		}
	}
}

// maxResponseBytes is the longest answer that is read.
const maxResponseBytes = 1 << 20

func (e *endpoint) once(ctx context.Context, body, authorization string) (string, error) {
	response, err := e.post(ctx, body, authorization)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(cmp.Or(response.Access, response.ID))
	if token == "" {
		return "", final{fmt.Errorf("the answer of the identity provider at %s has neither access_token nor id_token", response.from)}
	}
	return token, nil
}

// tokens is the answer of an endpoint.
type tokens struct {
	Access      string          `json:"access_token"`
	ID          string          `json:"id_token"`
	Refresh     string          `json:"refresh_token"`
	ExpiresIn   json.RawMessage `json:"expires_in"` // seconds, which some providers quote
	Error       string          `json:"error"`
	Description string          `json:"error_description"`
	from        string          // the address, without a password
}

// post sends a form once.
func (e *endpoint) post(ctx context.Context, body, authorization string) (issued tokens, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, strings.NewReader(body))
	if err != nil {
		return issued, final{err}
	}
	request.Header.Set("Accept", "application/json")
	request.Header.Set("Cache-Control", "no-cache")
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if authorization != "" {
		request.Header.Set("Authorization", authorization)
	}
	response, err := e.client.Do(request)
	if err != nil {
		return issued, fmt.Errorf("the identity provider does not answer: %w", err)
	}
	defer response.Body.Close()
	issued.from = request.URL.Redacted()
	notJSON := json.NewDecoder(io.LimitReader(response.Body, maxResponseBytes)).Decode(&issued)
	switch status := response.StatusCode; {
	case status != http.StatusOK && status != http.StatusCreated:
		why := strings.TrimSpace(response.Status + " " + issued.Error + " " + issued.Description)
		why = redact.Replace(why, secretsOf(body, authorization))
		err := fmt.Errorf("the identity provider at %s gives no token: %.300s", issued.from, why)
		if status < 500 && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests {
			return issued, final{err}
		}
		return issued, err
	case notJSON != nil:
		return issued, final{fmt.Errorf("the answer of the identity provider at %s cannot be read: %w", issued.from, notJSON)}
	}
	return issued, nil
}

// secretsOf returns the secrets of a request for a token, as a refusal may repeat them. The console shows a refusal to a browser that has
// no session. Short ones are left out, since they are words of other messages, too.
func secretsOf(body, authorization string) (all []redact.Secret) {
	const shortest = 8
	form, _ := url.ParseQuery(body)
	encoded := strings.TrimPrefix(authorization, "Basic ")
	login, _ := base64.StdEncoding.DecodeString(encoded)
	_, password, _ := strings.Cut(string(login), ":")
	unescaped, _ := url.QueryUnescape(password)
	for _, value := range []string{strings.TrimRight(encoded, "="), password, unescaped,
		form.Get("client_secret"), form.Get("client_assertion"), form.Get("assertion"), form.Get("refresh_token")} {
		if len(value) >= shortest {
			for _, text := range redact.Forms(value) {
				all = append(all, redact.Secret{Value: text, Shown: redact.Hidden})
			}
		}
	}
	return all
}

// clientCredentials returns how a client gets tokens by its id and its secret, or by an assertion in place of the secret (KIP-768).
func clientCredentials(get Get, at *url.URL, options map[string]string) (func(context.Context) (string, error), error) {
	e, err := newEndpoint(get, at, options)
	if err != nil {
		return nil, err
	}
	// Since Kafka 4.1 these options of the login module are also properties.
	id := cmp.Or(get.text("sasl.oauthbearer.client.credentials.client.id"), strings.TrimSpace(options["clientId"]))
	secret := cmp.Or(get.text("sasl.oauthbearer.client.credentials.client.secret"), strings.TrimSpace(options["clientSecret"]))
	scope := cmp.Or(get.text("sasl.oauthbearer.scope"), strings.TrimSpace(options["scope"]))
	if get.text(assertionFileKey) != "" || get.text("sasl.oauthbearer.assertion.claim.iss") != "" {
		assert, err := assertion(get)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) (string, error) {
			return e.requestToken(ctx, func() (string, string, error) {
				text, err := assert()
				form := url.Values{"grant_type": {"client_credentials"}, "client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"}, "client_assertion": {text}}
				for key, value := range map[string]string{"client_id": id, "scope": scope} {
					if value != "" {
						form.Set(key, value)
					}
				}
				return form.Encode(), "", err
			})
		}, nil
	}
	if id == "" || secret == "" {
		return nil, errors.New("sasl.oauthbearer.client.credentials.client.id and sasl.oauthbearer.client.credentials.client.secret are not both set; by them this client gets its tokens")
	}
	encode := func(s string) string { return s }
	if get.text("sasl.oauthbearer.header.urlencode") == "true" {
		encode = url.QueryEscape
	}
	body := url.Values{"grant_type": {"client_credentials"}}
	if scope != "" {
		body.Set("scope", scope)
	}
	authorization := "Basic " + base64.StdEncoding.EncodeToString([]byte(encode(id)+":"+encode(secret)))
	return func(ctx context.Context) (string, error) {
		return e.requestToken(ctx, func() (string, string, error) { return body.Encode(), authorization, nil })
	}, nil
}

// jwtBearer returns how a client gets tokens by an assertion alone (RFC 7523, KIP-1139).
func jwtBearer(get Get, at *url.URL, options map[string]string) (func(context.Context) (string, error), error) {
	e, err := newEndpoint(get, at, options)
	if err != nil {
		return nil, err
	}
	assert, err := assertion(get)
	if err != nil {
		return nil, err
	}
	scope := get.text("sasl.oauthbearer.scope")
	return func(ctx context.Context) (string, error) {
		return e.requestToken(ctx, func() (string, string, error) {
			text, err := assert()
			form := url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"}, "assertion": {text}}
			if scope != "" {
				form.Set("scope", scope)
			}
			return form.Encode(), "", err
		})
	}, nil
}
